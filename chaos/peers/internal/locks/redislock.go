package locks

import (
	"context"
	"errors"
	"time"

	"github.com/bsm/redislock"
)

var redislockKind = Kind{
	Name:    "redislock",
	About:   "a key on one master, using " + Library("github.com/bsm/redislock"),
	Servers: "redis",
	Count:   1,
	MinTTL:  1,
	open:    openRedislock,
}

type redislockLock struct {
	Config
	client *redislock.Client
	held   *redislock.Lock
}

func openRedislock(ctx context.Context, c Config) (Lock, error) {
	clients, err := dial(ctx, c.Servers)
	if err != nil {
		return nil, err
	}
	return &redislockLock{Config: c, client: redislock.New(clients[0])}, nil
}

func (l *redislockLock) Acquire(ctx context.Context) (_ int64, err error) {
	l.held, err = l.client.Obtain(ctx, l.Name, l.TTL, nil)
	if errors.Is(err, redislock.ErrNotObtained) {
		err = ErrHeld
	}
	return 0, err
}

// Remaining queries the master, because the library does not track the expiry itself.
func (l *redislockLock) Remaining(ctx context.Context) (time.Duration, error) { return l.held.TTL(ctx) }

func (l *redislockLock) Extend(ctx context.Context) error {
	return l.held.Refresh(ctx, l.Config.TTL, nil)
}

func (l *redislockLock) Release(ctx context.Context) error { return l.held.Release(ctx) }
