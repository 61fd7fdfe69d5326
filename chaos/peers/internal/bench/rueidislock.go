package bench

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidislock"
)

func (c *closers) rueidislock(at endpoints) (locker, error) {
	var checked checkedClient
	client, err := rueidislock.NewLocker(rueidislock.LockerOption{
		ClientBuilder: func(option rueidis.ClientOption) (_ rueidis.Client, err error) {
			checked.Client, err = rueidis.NewClient(option)
			return &checked, err
		},
		ClientOption:   rueidis.ClientOption{InitAddress: at.single(), ForceSingleClient: true},
		KeyValidity:    ttl,
		KeyMajority:    1,
		TryNextAfter:   replyTimeout,
		NoLoopTracking: true,
	})
	if err != nil {
		return nil, err
	}
	c.add(func() error { client.Close(); return nil })
	return func(ctx context.Context, name string) (func() error, error) {
		_, release, err := client.WithContext(ctx, name)
		return func() error {
			release()
			return checked.err()
		}, err
	}, nil
}

// A checkedClient records the first failure of rueidislock's scripts, because the library discards
// the result of a release. It sends no requests of its own.
type checkedClient struct {
	rueidis.Client
	failure atomic.Pointer[error]
}

func (c *checkedClient) Do(ctx context.Context, cmd rueidis.Completed) rueidis.RedisResult {
	result := c.Client.Do(ctx, cmd)
	if err := scriptError(result); err != nil {
		c.failure.CompareAndSwap(nil, new(err))
	}
	return result
}

func (c *checkedClient) err() error {
	if failure := c.failure.Load(); failure != nil {
		return *failure
	}
	return nil
}

// scriptError returns an error if one of rueidislock's scripts failed or found its lock lost.
func scriptError(result rueidis.RedisResult) error {
	reply, err := result.ToMessage()
	refusal, refused := rueidis.IsRedisErr(err)
	switch {
	case rueidis.IsRedisNil(err): // another client holds the lock
		return nil
	case refused && refusal.IsNoScript(): // the library sends the script next
		return nil
	case errors.Is(err, context.Canceled): // a release interrupted an extension
		return nil
	case reply.IsInt64():
		if keys, _ := reply.ToInt64(); keys == 0 {
			return rueidislock.ErrNotLocked
		}
	}
	return err
}
