package locks

import (
	"context"
	"errors"
	"time"

	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidislock"
)

var rueidislockKind = Kind{
	Name:    "rueidislock",
	About:   "a key on one master that the client renews (with KeyMajority 1; the default spreads three keys over a Redis Cluster), using " + Library("github.com/redis/rueidis/rueidislock"),
	Servers: "redis",
	Count:   1,
	MinTTL:  100,
	open:    openRueidislock,
}

type rueidislockLock struct {
	selfRenewing
	Config
	locker  rueidislock.Locker
	held    context.Context // canceled when the library detects that the lock is lost
	release context.CancelFunc
}

func openRueidislock(_ context.Context, c Config) (Lock, error) {
	options, err := rueidis.ParseURL(c.Servers[0])
	if err != nil {
		return nil, err
	}
	locker, err := rueidislock.NewLocker(rueidislock.LockerOption{
		ClientOption:   options,
		KeyValidity:    c.TTL,
		KeyMajority:    1,
		TryNextAfter:   c.TTL, // reply timeout; the 20 ms default is too short on a busy machine
		NoLoopTracking: true,
	})
	if err != nil {
		return nil, err
	}
	return &rueidislockLock{Config: c, locker: locker}, nil
}

// Acquire passes a background context to the library, which would otherwise release the lock as
// soon as the caller's context is done. The caller's deadline therefore has no effect, and
// TryNextAfter limits the request instead.
func (l *rueidislockLock) Acquire(context.Context) (_ int64, err error) {
	l.held, l.release, err = l.locker.TryWithContext(context.Background(), l.Name)
	if errors.Is(err, rueidislock.ErrNotLocked) {
		err = ErrHeld
	}
	return 0, err
}

func (l *rueidislockLock) Remaining(context.Context) (time.Duration, error) {
	if l.held.Err() != nil {
		return 0, nil
	}
	return l.TTL, nil
}

func (l *rueidislockLock) Release(context.Context) error {
	l.release()
	return nil
}
