package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
)

const (
	// long is the TTL of the locks on real masters, and twice the master timeout. No test lives to see the end of either: a key that is
	// gone has been deleted, and a call that waits for a silent master returns only when `go test` ends the test.
	long = 2 * time.Hour

	// lease is what is left of the default TTL after a drift of 1 % and 2 ms.
	lease = redlock.DefaultTTL - 100*time.Millisecond - 2*time.Millisecond
)

var (
	must        = testenv.NoError
	mustBe      = testenv.ErrorIs
	mustMention = testenv.ErrorContains
	bounded     = testenv.Bounded
	eventually  = testenv.Eventually
)

// errOwn is an error of the caller's.
var errOwn = errors.New("an error of the caller")

func TestMain(m *testing.M) { os.Exit(runTests(m)) }

// runTests runs all tests. It fails if goroutines that they started outlive them.
func runTests(m *testing.M) int {
	redis.SetLogger(noLog{})
	before := runtime.NumGoroutine()
	status := masterstest.Main(m)
	for start := time.Now(); status == 0 && runtime.NumGoroutine() > before; time.Sleep(time.Millisecond) {
		if time.Since(start) > time.Minute {
			stacks := make([]byte, 1<<20)
			fmt.Fprintf(os.Stderr, "goroutines outlive the tests:\n%s\n", stacks[:runtime.Stack(stacks, true)])
			return 1
		}
	}
	return status
}

// noLog keeps go-redis from logging each master that a test kills.
type noLog struct{}

func (noLog) Printf(context.Context, string, ...any) {}

// withDefaults returns the options of a client over real masters. Those that are given come last, and win.
func withDefaults(opts ...redlock.Option) []redlock.Option {
	return append([]redlock.Option{redlock.WithTTL(long), redlock.WithMasterTimeout(long / 2)}, opts...)
}

// newClient returns a client over real masters. It is closed when the test ends.
func newClient(t testing.TB, clients []redis.UniversalClient, opts ...redlock.Option) *redlock.Client {
	t.Helper()
	client, err := redlock.New(clients, withDefaults(opts...)...)
	must(t, err)
	closeAtEnd(t, client)
	return client
}

// closeAtEnd closes a client when the test ends. If the test has failed, a master may be stopped, and Close would wait for it.
func closeAtEnd(t testing.TB, client *redlock.Client) {
	t.Cleanup(func() {
		if !t.Failed() {
			must(t, client.Close())
		}
	})
}

// take acquires a lock.
func take(t testing.TB, client *redlock.Client, name string, opts ...redlock.Option) *redlock.Lock {
	t.Helper()
	l, err := client.Acquire(bounded(t), name, opts...)
	must(t, err)
	return l
}

// try acquires a lock at the first attempt.
func try(t testing.TB, ctx context.Context, client *redlock.Client, name string) *redlock.Lock {
	t.Helper()
	l, err := client.TryAcquire(ctx, name)
	must(t, err)
	return l
}

// mustFail checks that one attempt to acquire a lock fails with this kind of error.
func mustFail(t testing.TB, client *redlock.Client, name string, want error) {
	t.Helper()
	mustBeOnly(t, second(client.TryAcquire(bounded(t), name)), want)
}

// mustEqual checks one value.
func mustEqual[T comparable](t testing.TB, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// drop releases a lock.
func drop(t testing.TB, l *redlock.Lock) {
	t.Helper()
	must(t, l.Release(bounded(t)))
}

// cycle acquires a lock, extends it twice and releases it.
func cycle(t testing.TB, client *redlock.Client, name string) {
	t.Helper()
	l := take(t, client, name)
	must(t, l.Extend(bounded(t)))
	must(t, l.Extend(bounded(t)))
	drop(t, l)
}

// A result is what an Acquire returned.
type result struct {
	lock *redlock.Lock
	err  error
}

// acquiring calls Acquire or TryAcquire in a goroutine.
func acquiring(ctx context.Context, acquire acquireFunc, name string, opts ...redlock.Option) <-chan result {
	results := make(chan result, 1)
	go func() {
		l, err := acquire(ctx, name, opts...)
		results <- result{l, err}
	}()
	return results
}

type acquireFunc = func(context.Context, string, ...redlock.Option) (*redlock.Lock, error)

// granted waits for the lock that a goroutine acquires.
func granted(t testing.TB, results <-chan result) *redlock.Lock {
	t.Helper()
	r := <-results
	must(t, r.err)
	return r.lock
}

// A criticalSection is what one lock protects. It fails the test if two holders are inside, or if a token does not increase.
type criticalSection struct {
	inside, entered atomic.Int32
	last            redlock.Token // guarded by the lock
}

func (s *criticalSection) enter(t testing.TB, l *redlock.Lock) {
	if n := s.inside.Add(1); n != 1 {
		t.Errorf("%q: %d holders are inside", l.Name(), n)
	}
	if l.Token() <= s.last {
		t.Errorf("%q: token %d after %d", l.Name(), l.Token(), s.last)
	}
	s.last = l.Token()
	runtime.Gosched()
	s.entered.Add(1)
	s.inside.Add(-1)
}

// errorKinds are the sentinels. An error matches one of them, with few exceptions.
var errorKinds = []error{
	redlock.ErrHeld, redlock.ErrNoQuorum, redlock.ErrExpired, redlock.ErrLost, redlock.ErrReleased, redlock.ErrInvalid,
	context.DeadlineExceeded, context.Canceled,
}

// mustBeOnly ends the test unless err matches want, and no other sentinel.
func mustBeOnly(t testing.TB, err, want error) {
	t.Helper()
	mustBe(t, err, want)
	for _, kind := range errorKinds {
		if kind != want && errors.Is(err, kind) {
			t.Errorf("%v matches %q, and %q too", err, want, kind)
		}
	}
}
