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
)

// NewClient returns a go-redis client for the harness itself: it sends every command once, and keeps the deadline of each
// context.
func NewClient(url string) (*redis.Client, error) {
	o, err := clientOptions(url)
	if err != nil {
		return nil, err
	}
	return redis.NewClient(o), nil
}

func clientOptions(url string) (*redis.Options, error) {
	o, err := redis.ParseURL(url)
	if err != nil {
		return nil, errors.New("the URL of a master is invalid") // the error of ParseURL may contain a password
	}
	o.MaxRetries, o.DialerRetries = -1, 1
	o.ContextTimeoutEnabled = true
	o.Protocol, o.DisableIdentity = 2, true
	o.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
	// After PoolSize failed dials go-redis fails without dialing, for up to a second. Masters that start refuse many dials.
	o.PoolSize = 1000
	return o, nil
}

// AwaitReply waits until a master replies to PING. It gives up after a minute, when ctx ends, or when ended returns an error.
func AwaitReply(ctx context.Context, client *redis.Client, ended func() error) error {
	const interval = 2 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for start := time.Now(); ; {
		// Another process may have the port, and never reply. The timeout grows, because a busy machine replies late.
		attempt, cancel := context.WithTimeout(ctx, time.Second+time.Since(start)/2)
		err := client.Ping(attempt).Err()
		cancel()
		if err == nil {
			return nil
		}
		if err := ended(); err != nil {
			return err
		}
		if late := await.Sleep(ctx, interval); late != nil {
			return fmt.Errorf("%w; last: %w", late, err)
		}
	}
}

// ProveSilence returns an error unless a PING gets no reply within a time. Any other failure is not a proof.
func ProveSilence(ctx context.Context, client *redis.Client, wait time.Duration) error {
	short, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	err := client.Ping(short).Err()
	if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() && ctx.Err() == nil {
		return nil
	}
	return NoEffect("PING got a reply, or the error: %v", err)
}

// info returns one field of a section of INFO, or "" if there is no such field.
func info(ctx context.Context, client *redis.Client, section, field string) (value string, err error) {
	sections, err := client.InfoMap(ctx, section).Result()
	for _, fields := range sections {
		value = fields[field]
	}
	return value, err
}

// infoNumber returns a field of INFO that is a number.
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
