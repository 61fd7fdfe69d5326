package agent

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
)

// newRedisClient returns a go-redis client with default options, except that it keeps the deadlines of contexts.
func newRedisClient(url string) (*redis.Client, error) {
	options, err := redis.ParseURL(url)
	if err != nil {
		return nil, err
	}
	options.ContextTimeoutEnabled = true
	return redis.NewClient(options), nil
}

// rawRedis sends Redis commands to masters. It implements [chaos.RawRedis]. As with any go-redis client, a context's deadline ends a
// command at once, but its cancellation only ends the retries.
type rawRedis []redis.UniversalClient

func (r rawRedis) Do(ctx context.Context, master int, command ...string) (text string, ok bool, err error) {
	if master < 0 || master >= len(r) || len(command) == 0 {
		return "", false, fmt.Errorf("%q to master %d of %d: invalid command", command, master+1, len(r))
	}
	args := make([]any, len(command))
	for i, word := range command {
		args[i] = word
	}
	reply, err := r[master].Do(ctx, args...).Result()
	if err != nil && !errors.Is(err, redis.Nil) {
		return "", false, fmt.Errorf("%s to master %s: %w", command[0], masters.Name(master), err)
	}
	switch reply := reply.(type) {
	case nil:
		return "", false, nil
	case string:
		return reply, true, nil
	case int64:
		return strconv.FormatInt(reply, 10), true, nil
	}
	return "", false, fmt.Errorf("%s to master %s: unexpected reply %v", command[0], masters.Name(master), reply)
}
