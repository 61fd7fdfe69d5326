package bench

import (
	"context"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/bsm/redislock"
	"github.com/go-redsync/redsync/v4"
	redsyncredis "github.com/go-redsync/redsync/v4/redis"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/quorumlock/quorumlock/internal/speed"
	"github.com/quorumlock/quorumlock/redlock"
)

const (
	ttl          = 10 * time.Second
	replyTimeout = 5 * time.Second // long enough that a busy machine does not fail the run
)

// A contender is a lock library in a particular configuration.
type contender struct {
	name    string
	connect connector
}

// A group is a quorumlock configuration and the peers that it is compared with.
type group struct {
	title string
	ours  *contender
	peers []*contender
}

var (
	onFive = &contender{
		name:    "quorumlock",
		connect: func(c *closers, at endpoints) (locker, error) { return c.quorumlock(at.masters, at.options...) },
	}
	onOne = &contender{
		name:    "quorumlock on one Redis",
		connect: func(c *closers, at endpoints) (locker, error) { return c.quorumlock(at.single(), at.options...) },
	}
	onEtcd       = &contender{name: "etcd, three members", connect: (*closers).etcdMutex}
	plainRedsync = &contender{name: "redsync, plain go-redis", connect: redsyncOn(plain.pool)}

	batchedRedsync   = &contender{name: "redsync, fail fast, `AutoPipeline`", connect: redsyncOn(halfDuplex.pool, failFast)}
	batchedRedislock = &contender{name: "redislock, `AutoPipeline`", connect: redislockOn(halfDuplex)}

	// forExcess lists the contenders for more calls than a client can serve. The two peers are the fastest
	// with 128 callers on loopback. Without batching, a peer would need minutes.
	forExcess = []*contender{onFive, batchedRedsync, onOne, batchedRedislock}

	failFast = redsync.WithFailFast(true)

	groups = []group{
		{title: "Five masters", ours: onFive, peers: []*contender{
			plainRedsync,
			{"redsync, fail fast, plain go-redis", redsyncOn(plain.pool, failFast)},
			batchedRedsync,
			{"redsync, fail fast, full-duplex `AutoPipeline`", redsyncOn(fullDuplex.pool, failFast)},
			// With fail fast, Unlock can fail on this driver.
			{"redsync, rueidis", redsyncOn(rueidisPool)},
			onEtcd,
		}},
		{title: "One Redis", ours: onOne, peers: []*contender{
			{"redislock, plain go-redis", redislockOn(plain)},
			batchedRedislock,
			{"redislock, full-duplex `AutoPipeline`", redislockOn(fullDuplex)},
			{"rueidislock", (*closers).rueidislock},
		}},
	}
)

// contenders returns the members of all groups.
func contenders() (all []*contender) {
	for _, g := range groups {
		all = append(all, g.members()...)
	}
	return all
}

func (g group) members() []*contender { return append([]*contender{g.ours}, g.peers...) }

// A connector opens one of a contender's clients.
type connector func(*closers, endpoints) (locker, error)

// A locker acquires locks through a single client. It blocks until the lock is acquired or ctx is
// done. The caller must not use release if err is not nil.
type locker func(ctx context.Context, name string) (release func() error, err error)

// pair returns a function that acquires and releases a lock, using a new name on each call.
func (acquire locker) pair(ctx context.Context) speed.Pair {
	return func(_ int, held func()) error {
		release, err := acquire(ctx, newName())
		if err != nil {
			return err
		}
		held()
		return release()
	}
}

var namesUsed atomic.Int64

// newName returns an unused lock name. All names have the same length.
func newName() string { return fmt.Sprintf("bench:%010d", namesUsed.Add(1)) }

func (c *closers) client(addrs []string, opts ...redlock.Option) (*redlock.Client, error) {
	quiet := redlock.WithTrace(&redlock.Trace{Outage: func(string, error) {}}) // one benchmark pauses a master
	defaults := []redlock.Option{redlock.WithTTL(ttl), redlock.WithMasterTimeout(replyTimeout), quiet}
	client, err := redlock.New(c.open(addrs), append(defaults, opts...)...)
	if err == nil {
		c.add(client.Close)
	}
	return client, err
}

func (c *closers) quorumlock(addrs []string, opts ...redlock.Option) (locker, error) {
	client, err := c.client(addrs, opts...)
	return func(ctx context.Context, name string) (func() error, error) {
		lock, err := client.Acquire(ctx, name)
		return func() error { return lock.Release(context.Background()) }, err
	}, err
}

func redsyncOn(openPool func(*closers, string) (redsyncredis.Pool, error), opts ...redsync.Option) connector {
	return func(c *closers, at endpoints) (locker, error) {
		var pools []redsyncredis.Pool
		for _, addr := range at.masters {
			pool, err := openPool(c, addr)
			if err != nil {
				return nil, err
			}
			pools = append(pools, pool)
		}
		return redsyncLocker(redsync.New(pools...), opts), nil
	}
}

func redsyncLocker(client *redsync.Redsync, opts []redsync.Option) locker {
	opts = append(opts,
		redsync.WithExpiry(ttl),
		redsync.WithTries(math.MaxInt),
		redsync.WithTimeoutFactor(replyTimeout.Seconds()/ttl.Seconds()))
	return func(ctx context.Context, name string) (func() error, error) {
		mutex := client.NewMutex(name, opts...)
		return func() error {
			if released, err := mutex.Unlock(); !released {
				return err
			}
			return nil
		}, mutex.LockContext(ctx)
	}
}

func redislockOn(mode goRedisMode) connector {
	return func(c *closers, at endpoints) (locker, error) {
		master, err := mode.open(c, at.single()[0])
		if err != nil {
			return nil, err
		}
		return redislockLocker(redislock.New(master)), nil
	}
}

func redislockLocker(client *redislock.Client) locker {
	// By default, redislock does not wait for a held lock.
	options := &redislock.Options{RetryStrategy: redislock.LinearBackoff(100 * time.Millisecond)}
	return func(ctx context.Context, name string) (func() error, error) {
		lock, err := client.Obtain(ctx, name, ttl, options)
		return func() error { return lock.Release(context.Background()) }, err
	}
}

func (c *closers) etcdMutex(at endpoints) (locker, error) {
	client, err := c.openEtcd(at.etcd)
	if err != nil {
		return nil, err
	}
	// Without a deadline, the library would wait forever on a failed cluster.
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	lease, err := client.Grant(ctx, int64(ttl.Seconds()))
	if err != nil {
		return nil, err
	}
	session, err := concurrency.NewSession(client, concurrency.WithLease(lease.ID))
	return func(ctx context.Context, name string) (func() error, error) {
		mutex := concurrency.NewMutex(session, name)
		return func() error { return mutex.Unlock(ctx) }, mutex.Lock(ctx)
	}, err
}
