package bench

import (
	"context"
	"time"

	"github.com/bsm/redislock"
	"github.com/go-redsync/redsync/v4"
	redsyncredis "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/redlock"
)

// A contender is one way to take a lock and release it.
type contender struct {
	name    string
	pair    pair
	callers []int // how many callers use it at once; it is measured with each of these numbers

	rival    string   // the contender that it is compared with, if any
	compared []metric // what is compared

	stopped *masters.Master // does not run meanwhile; nil if all masters run
	proxied bool            // through proxies in this process, so only its times are its own
}

// A pair takes a lock, calls work, and releases the lock.
type pair func(lock string, work func()) error

const (
	ttl       = 10 * time.Second
	roundTrip = 10 * time.Millisecond // of the contenders that are "10 ms away"

	oneRoundTrip = "one round trip (PING), 10 ms away"
)

var (
	one        = []int{1}
	many       = []int{128}
	oneAndMany = []int{1, 128}
	all        = []int{1, 16, 128}
)

// newContenders returns all contenders, in the order in which they run and are printed. Contenders
// that are compared run soon after each other.
func newContenders(cancelable context.Context, f *fleet) ([]contender, error) {
	distant, err := f.delay(roundTrip / 2)
	if err != nil {
		return nil, err
	}
	near, far := f.open(f.addrs()), f.open(distant)
	withStopped := f.open(f.addrs()) // of its own: the stopped master leaves broken connections behind
	var clients []*redlock.Client
	for _, masters := range [][]redis.UniversalClient{near, near[:1], withStopped, far} {
		// The master timeout keeps a busy machine from failing the run. It has no effect on the speed.
		client, err := redlock.New(masters, redlock.WithMasterTimeout(5*time.Second))
		if err != nil {
			return nil, err
		}
		f.closers, clients = append(f.closers, client), append(clients, client)
	}
	five, single, four, away := clients[0], clients[1], clients[2], clients[3]

	speed, latency := []metric{pairsPerSecond}, []metric{p50}
	return []contender{
		{name: "redsync, WithFailFast", pair: redsyncPair(near, redsync.WithFailFast(true)), callers: all,
			rival: "redsync", compared: speed},
		{name: "redsync", pair: redsyncPair(near), callers: all},
		{name: "quorumlock", pair: acquire(five), callers: all,
			rival: "redsync", compared: []metric{pairsPerSecond, cpu, allocs, allocated}},
		{name: "quorumlock, Do", pair: do(five), callers: all, rival: "redsync", compared: speed},
		{name: "quorumlock, Do WithBackgroundRelease", pair: do(five, redlock.WithBackgroundRelease()), callers: all,
			rival: "redsync", compared: speed},
		{name: "quorumlock, WithTTL", pair: acquire(five, redlock.WithTTL(2*ttl)), callers: many,
			rival: "quorumlock", compared: speed},
		{name: "quorumlock, WithTrace", pair: acquire(five, redlock.WithTrace(emptyTrace())), callers: many,
			rival: "quorumlock", compared: speed},
		{name: "quorumlock, WithAutoExtend", pair: acquire(five, redlock.WithAutoExtend(time.Minute)), callers: many,
			rival: "quorumlock", compared: speed},
		{name: "quorumlock, cancelable context", pair: acquireUnder(cancelable, five), callers: many,
			rival: "quorumlock", compared: speed},
		{name: "quorumlock, one of five masters stopped", pair: acquire(four), callers: oneAndMany, stopped: f.masters[4],
			rival: "quorumlock", compared: latency},

		{name: "quorumlock on one master", pair: acquire(single), callers: all,
			rival: "redislock on one master", compared: speed},
		{name: "redislock on one master", pair: redislockPair(near[0]), callers: all},

		{name: "quorumlock, 10 ms away", pair: acquire(away), callers: one, proxied: true, rival: oneRoundTrip, compared: latency},
		{name: "quorumlock, Do, 10 ms away", pair: do(away), callers: one, proxied: true, rival: oneRoundTrip, compared: latency},
		{name: "quorumlock, Do WithBackgroundRelease, 10 ms away", pair: do(away, redlock.WithBackgroundRelease()), callers: one, proxied: true,
			rival: oneRoundTrip, compared: latency},
		{name: "redsync, 10 ms away", pair: redsyncPair(far), callers: one, proxied: true, rival: oneRoundTrip, compared: latency},
		{name: oneRoundTrip, pair: ping(far[0]), callers: one, proxied: true},
	}, nil
}

func acquire(client *redlock.Client, opts ...redlock.Option) pair {
	return acquireUnder(context.Background(), client, opts...)
}

func acquireUnder(ctx context.Context, client *redlock.Client, opts ...redlock.Option) pair {
	return func(lock string, work func()) error {
		l, err := client.Acquire(ctx, lock, opts...)
		if err != nil {
			return err
		}
		work()
		return l.Release(ctx)
	}
}

func do(client *redlock.Client, opts ...redlock.Option) pair {
	return func(lock string, work func()) error {
		return client.Do(context.Background(), lock, func(context.Context, *redlock.Lock) error {
			work()
			return nil
		}, opts...)
	}
}

// emptyTrace returns a trace that sets every callback of an acquisition and a release.
func emptyTrace() *redlock.Trace {
	return &redlock.Trace{
		Acquiring: func(context.Context, string) func(redlock.Token, error) {
			return func(redlock.Token, error) {}
		},
		RoundStarted:   func(redlock.Op, string) {},
		MasterAnswered: func(redlock.Op, string, int, time.Duration, error) {},
		Granted:        func(string, redlock.Token, time.Duration) {},
		Released:       func(string, time.Duration, error) {},
		CleanedUp:      func(string, int) {},
	}
}

func newRedsync(masters []redis.UniversalClient) *redsync.Redsync {
	var pools []redsyncredis.Pool
	for _, master := range masters {
		pools = append(pools, goredis.NewPool(master))
	}
	return redsync.New(pools...)
}

func redsyncPair(masters []redis.UniversalClient, opts ...redsync.Option) pair {
	client := newRedsync(masters)
	opts = append(opts, redsync.WithExpiry(ttl))
	return func(lock string, work func()) error {
		mutex := client.NewMutex(lock, opts...)
		if err := mutex.Lock(); err != nil {
			return err
		}
		work()
		_, err := mutex.Unlock()
		return err
	}
}

func redislockPair(master redis.UniversalClient) pair {
	client := redislock.New(master)
	return func(lock string, work func()) error {
		l, err := client.Obtain(context.Background(), lock, ttl, nil)
		if err != nil {
			return err
		}
		work()
		return l.Release(context.Background())
	}
}

// ping takes no lock. It measures one round trip.
func ping(master redis.UniversalClient) pair {
	return func(_ string, work func()) error {
		work()
		return master.Ping(context.Background()).Err()
	}
}
