package redlock_test

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/redis/go-redis/v9"
)

// A redisLog forwards go-redis log messages to a slog logger.
type redisLog struct{ *slog.Logger }

func (l redisLog) Printf(ctx context.Context, format string, args ...any) {
	l.WarnContext(ctx, "go-redis", "err", fmt.Sprintf(format, args...))
}

// By default, go-redis prints a line to standard error for each failed connection. To redirect
// these messages, call SetLogger once, before Connect or New.
func Example_log() {
	redis.SetLogger(redisLog{slog.Default()})
}
