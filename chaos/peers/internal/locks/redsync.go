package locks

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/go-redsync/redsync/v4"
	redsyncredis "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
)

var redsyncKind = Kind{
	Name:    "redsync",
	About:   "Redlock on five masters (without WithFailFast, so each call waits for all five), using " + Library("github.com/go-redsync/redsync"),
	Servers: "redis",
	Count:   5,
	MinTTL:  100,
	open:    openRedsync,
}

type redsyncLock struct{ mutex *redsync.Mutex }

func openRedsync(ctx context.Context, c Config) (Lock, error) {
	clients, err := dial(ctx, c.Servers)
	if err != nil {
		return nil, err
	}
	var pools []redsyncredis.Pool
	for _, client := range clients {
		pools = append(pools, goredis.NewPool(client))
	}
	return redsyncLock{redsync.New(pools...).NewMutex(c.Name, redsync.WithExpiry(c.TTL))}, nil
}

func (l redsyncLock) Acquire(ctx context.Context) (int64, error) {
	err := l.mutex.TryLockContext(ctx)
	if taken := (*redsync.ErrTaken)(nil); errors.As(err, &taken) {
		err = fmt.Errorf("%w: %w", ErrHeld, err)
	}
	return 0, err
}

func (l redsyncLock) Remaining(context.Context) (time.Duration, error) {
	return time.Until(l.mutex.Until()), nil
}

func (l redsyncLock) Extend(ctx context.Context) error {
	_, err := l.mutex.ExtendContext(ctx)
	return err
}

func (l redsyncLock) Release(ctx context.Context) error {
	_, err := l.mutex.UnlockContext(ctx)
	return err
}
