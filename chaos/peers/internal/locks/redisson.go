package locks

import (
	"context"
	"crypto/rand"
	"time"

	"github.com/redis/go-redis/v9"
)

// This file implements the algorithm of Redisson's RLock in Go. The lock is a hash with a single
// field that counts how many times the holder has acquired it. A watchdog renews the lease while
// the lock is held. Releasing the lock publishes a message for waiters, although the harness has
// none, because each of its requests makes a single attempt.

var redissonKind = Kind{
	Name: "redisson",
	About: "a Go model of Redisson's RLock: a hash on one master, with a watchdog that renews the lease " +
		"(unlike the model, Redisson by default refuses a lock that no connected replica has received, which makes " +
		"a loss in a failover rarer, but not impossible; its RFencedLock also issues tokens)",
	Servers: "redis",
	Count:   1,
	MinTTL:  100,
	open:    openRedisson,
}

// In each script, KEYS[1] is the lock and ARGV[1] is the holder. ARGV[2] is either the lease in
// milliseconds or the lock's pub/sub channel.
var (
	redissonAcquire = redis.NewScript(`
if redis.call('EXISTS', KEYS[1]) == 1 and redis.call('HEXISTS', KEYS[1], ARGV[1]) == 0 then return 0 end
redis.call('HINCRBY', KEYS[1], ARGV[1], 1)
return redis.call('PEXPIRE', KEYS[1], ARGV[2])`)

	redissonRenew = redis.NewScript(`
if redis.call('HEXISTS', KEYS[1], ARGV[1]) == 0 then return 0 end
return redis.call('PEXPIRE', KEYS[1], ARGV[2])`)

	redissonRemaining = redis.NewScript(`
if redis.call('HEXISTS', KEYS[1], ARGV[1]) == 0 then return 0 end
return redis.call('PTTL', KEYS[1])`)

	redissonRelease = redis.NewScript(`
if redis.call('HEXISTS', KEYS[1], ARGV[1]) == 0 then return 0 end
if redis.call('HINCRBY', KEYS[1], ARGV[1], -1) == 0 then
	redis.call('DEL', KEYS[1])
	redis.call('PUBLISH', ARGV[2], 'released')
end
return 1`)
)

type redissonLock struct {
	selfRenewing
	Config
	client       redis.UniversalClient
	holder       string
	stopWatchdog context.CancelFunc
}

func openRedisson(ctx context.Context, c Config) (Lock, error) {
	clients, err := dial(ctx, c.Servers)
	if err != nil {
		return nil, err
	}
	return &redissonLock{Config: c, client: clients[0], holder: rand.Text()}, nil
}

// run runs a script for this lock and its holder.
func (l *redissonLock) run(ctx context.Context, script *redis.Script, arg any) (int64, error) {
	return script.Run(ctx, l.client, []string{l.Name}, l.holder, arg).Int64()
}

func (l *redissonLock) Acquire(ctx context.Context) (int64, error) {
	granted, err := l.run(ctx, redissonAcquire, l.TTL.Milliseconds())
	if err != nil {
		return 0, err
	}
	if granted == 0 {
		return 0, ErrHeld
	}
	watched, stop := context.WithCancel(context.Background())
	l.stopWatchdog = stop
	go l.watchdog(watched)
	return 0, nil
}

// watchdog renews the lease every TTL/3 until the lock is released or lost. If a request fails, it
// tries again at the next tick.
func (l *redissonLock) watchdog(ctx context.Context) {
	tick := time.NewTicker(l.TTL / 3)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		if renewed, err := l.run(ctx, redissonRenew, l.TTL.Milliseconds()); err == nil && renewed == 0 {
			return
		}
	}
}

// Remaining queries the master, like Redisson's isHeldByCurrentThread and remainTimeToLive.
func (l *redissonLock) Remaining(ctx context.Context) (time.Duration, error) {
	ms, err := l.run(ctx, redissonRemaining, nil)
	return time.Duration(ms) * time.Millisecond, err
}

func (l *redissonLock) Release(ctx context.Context) error {
	l.stopWatchdog()
	held, err := l.run(ctx, redissonRelease, "redisson_lock__channel:{"+l.Name+"}")
	if err == nil && held == 0 {
		err = ErrLost
	}
	return err
}
