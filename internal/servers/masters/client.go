package masters

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/quorumlock/quorumlock/internal/await"
	"github.com/quorumlock/quorumlock/internal/dial"
)

// NewClient returns a go-redis client for the harness's own use. The client never retries a command
// and honors context deadlines.
func NewClient(url string) (*redis.Client, error) {
	o, err := clientOptions(url)
	if err != nil {
		return nil, err
	}
	return redis.NewClient(o), nil
}

func clientOptions(url string) (*redis.Options, error) {
	o, err := redis.ParseURL(dial.WithRedisScheme(url))
	if err != nil {
		return nil, errors.New("a master's URL is invalid") // err may contain a password
	}
	o.MaxRetries, o.DialerRetries = -1, 1 // one attempt each; 0 would select the defaults
	o.ContextTimeoutEnabled = true
	o.Protocol, o.DisableIdentity = 2, true
	o.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
	// After PoolSize failed dials, go-redis fails fast without dialing for up to a second, and a
	// master refuses many connections while it starts up.
	o.PoolSize = 1000
	return o, nil
}

// AwaitReply waits until a master replies to PING. It gives up after a minute, when ctx is done, or
// when ended returns an error.
func AwaitReply(ctx context.Context, client *redis.Client, ended func() error) error {
	const interval = 2 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for start := time.Now(); ; {
		// Limit each attempt, since the port may belong to another process that never replies. The
		// timeout grows to allow for slow replies on a busy machine.
		attempt, cancel := context.WithTimeout(ctx, time.Second+time.Since(start)/2)
		err := client.Ping(attempt).Err()
		cancel()
		if err == nil {
			return nil
		}
		if err := ended(); err != nil {
			return err
		}
		if waitErr := await.Sleep(ctx, interval); waitErr != nil {
			return fmt.Errorf("%w; last error: %w", waitErr, err)
		}
	}
}

// ProveSilence verifies that a PING goes unanswered for the duration wait. It returns an error if
// the PING succeeds or fails with anything but a timeout.
func ProveSilence(ctx context.Context, client *redis.Client, wait time.Duration) error {
	short, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	err := client.Ping(short).Err()
	if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() && ctx.Err() == nil {
		return nil
	}
	return NoEffect("PING did not time out (error: %v)", err)
}

// info returns a field from an INFO section, or "" if there is no such field.
func info(ctx context.Context, client *redis.Client, section, field string) (value string, err error) {
	sections, err := client.InfoMap(ctx, section).Result()
	for _, fields := range sections {
		value = fields[field]
	}
	return value, err
}

// infoNumber is like info but parses the field as an integer.
func infoNumber(ctx context.Context, client *redis.Client, section, field string) (int, error) {
	text, err := info(ctx, client, section, field)
	if err != nil {
		return 0, err
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		return 0, fmt.Errorf("INFO %s: %s: %w", section, field, err)
	}
	return n, nil
}
