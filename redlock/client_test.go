package redlock_test

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// losses are the ways in which a holder loses its lock, with the error that it gets.
var losses = map[error]func(m *memoryMasters, l *redlock.Lock){
	redlock.ErrExpired: func(m *memoryMasters, l *redlock.Lock) { m.clock.Advance(l.Remaining()) },
	redlock.ErrLost: func(m *memoryMasters, l *redlock.Lock) {
		m.clock.Advance(time.Second)
		m.put(l.Name(), "rival", 0, 1, 2)
		l.Extend(context.Background())
	},
}

func TestDoRunsTheFunctionUnderTheLock(t *testing.T) {
	m := newMemoryMasters(5)
	if err := m.client(t).Do(t.Context(), "lock", func(ctx context.Context, l *redlock.Lock) error {
		if m.held("lock") != 5 || l.Err() != nil || ctx.Err() != nil || l.Token() == 0 {
			t.Errorf("%d masters have it, %v, %v, token %d", m.held("lock"), l.Err(), ctx.Err(), l.Token())
		}
		return errOwn
	}); err != errOwn {
		t.Errorf("Do returned %v", err)
	}
	m.mustHave(t, "lock", 0)
}

func TestDoReleasesTheLockIfTheFunctionDoesNotReturn(t *testing.T) {
	for what, test := range map[string]struct {
		end       func()
		recovered any
	}{"panic": {func() { panic(errOwn) }, errOwn}, "Goexit": {runtime.Goexit, nil}} {
		m, client := clientInMemory(t)
		returned, recovered := false, make(chan any)
		go func() {
			defer func() { recovered <- recover() }()
			client.Do(context.Background(), "lock", func(context.Context, *redlock.Lock) error { test.end(); return nil })
			returned = true
		}()
		if got := <-recovered; got != test.recovered || returned || m.held("lock") != 0 {
			t.Errorf("%s: recovered %v, Do returned: %v, %d masters have the lock", what, got, returned, m.held("lock"))
		}
	}
}

func TestDoReturnsAnErrorIfTheLockWasLost(t *testing.T) {
	for want, lose := range losses {
		for _, own := range []error{nil, errOwn} {
			for _, opts := range [][]redlock.Option{nil, {redlock.WithBackgroundRelease()}} {
				m := newMemoryMasters(5)
				err := m.client(t, opts...).Do(t.Context(), "lock", func(ctx context.Context, l *redlock.Lock) error {
					lose(m, l)
					<-ctx.Done()
					mustBe(t, context.Cause(ctx), want)
					return own
				})
				mustBe(t, err, want)
				if own != nil {
					mustBe(t, err, own)
					mustHaveOutcome(t, err, nil)
				} else {
					mustHaveOutcome(t, err, redlock.ErrFinishedLate)
				}
			}
		}
	}
}

func TestDoCancelsItsContextWithTheCallers(t *testing.T) {
	type key struct{}
	m := newMemoryMasters(5)
	ctx, cancel := context.WithCancelCause(context.WithValue(t.Context(), key{}, "value"))
	mustBe(t, m.client(t).Do(ctx, "lock", func(ctx context.Context, l *redlock.Lock) error {
		mustEqual(t, "the caller's value", ctx.Value(key{}), "value")
		cancel(errOwn)
		<-ctx.Done()
		mustBe(t, context.Cause(ctx), errOwn)
		must(t, l.Err()) // the lock itself is valid
		return ctx.Err()
	}), context.Canceled)
	m.mustHave(t, "lock", 0)
}

// Unlike that of Do, the context of Acquire bounds the wait, and not the lock.
func TestAcquireReturnsALockThatOutlivesItsContext(t *testing.T) {
	m := newMemoryMasters(5)
	ctx, cancel := context.WithCancel(t.Context())
	l := mustTryAcquire(t, ctx, m.client(t), "lock")
	cancel()
	must(t, l.Context().Err())
	must(t, l.Err())
}

func TestDoRunsNothingWithoutTheLock(t *testing.T) {
	m := newMemoryMasters(5)
	m.put("lock", "rival", 0, 1, 2)
	ctx, cancel := context.WithCancel(t.Context())
	m.before = func(request) { cancel() }
	mustBe(t, m.client(t).Do(ctx, "lock", mustNotRun(t)), context.Canceled)
}

func TestDoIgnoresReleaseErrors(t *testing.T) {
	m, client := clientInMemory(t)
	must(t, client.Do(t.Context(), "lock", func(ctx context.Context, l *redlock.Lock) error { return l.Release(ctx) }))
	must(t, client.Do(t.Context(), "lock", func(context.Context, *redlock.Lock) error {
		m.fault = failOn(errReplyLost, 0, 1, 2)
		return nil
	}))
}

func TestDoOnlyTracesALossThatTheReleaseDiscovers(t *testing.T) {
	var released error
	trace := &redlock.Trace{Released: func(_ string, _ time.Duration, err error) { released = err }}
	m, client := clientInMemory(t, redlock.WithTrace(trace))
	must(t, client.Do(t.Context(), "lock", func(context.Context, *redlock.Lock) error {
		m.put("lock", "another holder", 0, 1, 2, 3, 4)
		return nil
	}))
	mustBe(t, released, redlock.ErrLost)
}

func TestDoReturnsBeforeABackgroundReleaseIsConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryMasters(5)
		m.delays = make([]time.Duration, 5)
		must(t, m.client(t, redlock.WithBackgroundRelease()).Do(t.Context(), "lock", func(context.Context, *redlock.Lock) error {
			for i := range m.delays {
				m.delays[i] = time.Millisecond // which does not pass: a caller that waited would hang
			}
			return nil
		}))
		mustHaveSent(t, m, transport.OpRelease, "lock")
	})
}

// The next request follows the background release on the same connections.
func TestDoIsGrantedAtOnceAfterABackgroundRelease(t *testing.T) {
	c := startMasters(t, 5)
	client := newClient(t, c.warm(c.clients()), redlock.WithBackgroundRelease(),
		redlock.WithTrace(&redlock.Trace{Refused: func(_ string, err error) { t.Errorf("an attempt was refused: %v", err) }}))
	var section criticalSection
	for range 100 {
		for _, end := range []func(context.Context, *redlock.Lock) error{
			func(context.Context, *redlock.Lock) error { return nil },
			func(ctx context.Context, l *redlock.Lock) error { return l.Extend(ctx) },
			func(ctx context.Context, l *redlock.Lock) error { return l.Release(ctx) },
			func(context.Context, *redlock.Lock) error { panic(errOwn) },
		} {
			func() {
				defer func() {
					if p := recover(); p != nil && p != errOwn {
						panic(p)
					}
				}()
				must(t, client.Do(bounded(t), "lock", func(ctx context.Context, l *redlock.Lock) error {
					section.enter(t, l)
					return end(ctx, l)
				}))
			}()
		}
	}
	must(t, client.Close())
	c.mustBeFree()
}

// mustHaveOutcome checks that err matches no other outcome than want, which is ErrNotRun, ErrFinishedLate or nil.
func mustHaveOutcome(t *testing.T, err, want error) {
	t.Helper()
	for _, outcome := range []error{redlock.ErrNotRun, redlock.ErrFinishedLate} {
		if is := errors.Is(err, outcome); is != (outcome == want) {
			t.Errorf("%v matches %q: %v", err, outcome, is)
		}
	}
}

func TestDoReturnsErrNotRunIfItCannotAcquireTheLock(t *testing.T) {
	for reason, prepare := range map[error]func(*memoryMasters, *redlock.Client, context.CancelFunc){
		redlock.ErrHeld: func(m *memoryMasters, _ *redlock.Client, _ context.CancelFunc) { m.put("lock", "rival", 0, 1, 2) },
		redlock.ErrNoQuorum: func(m *memoryMasters, _ *redlock.Client, _ context.CancelFunc) {
			m.fault = failOn(errRequestLost, 0, 1, 2)
		},
		redlock.ErrClosed: func(_ *memoryMasters, c *redlock.Client, _ context.CancelFunc) { c.Close() },
		context.Canceled:  func(_ *memoryMasters, _ *redlock.Client, cancel context.CancelFunc) { cancel() },
		redlock.ErrExpired: func(m *memoryMasters, _ *redlock.Client, _ context.CancelFunc) {
			m.before = func(request) { m.clock.Advance(100 * time.Millisecond) }
		},
	} {
		m := newMemoryMasters(5)
		client := m.client(t, redlock.WithMaxWait(0), redlock.WithDriftFactor(0.99))
		ctx, cancel := context.WithCancel(t.Context())
		prepare(m, client, cancel)
		err := client.Do(ctx, "lock", mustNotRun(t))
		mustBe(t, err, reason)
		mustHaveOutcome(t, err, redlock.ErrNotRun)
		cancel()
	}
}

// The outer function may have done a part of its work, whatever has become of the inner one.
func TestDoDoesNotInheritTheOutcomeOfAnotherCall(t *testing.T) {
	m := newMemoryMasters(5)
	client := m.client(t, redlock.WithMaxWait(0))
	m.put("taken", "rival", 0, 1, 2)
	notRun := client.Do(t.Context(), "taken", mustNotRun(t))
	late := client.Do(t.Context(), "slow", func(_ context.Context, l *redlock.Lock) error { m.clock.Advance(l.Remaining()); return nil })
	for inner, reason := range map[*error]error{&notRun: redlock.ErrHeld, &late: redlock.ErrExpired} {
		for _, call := range []func(context.Context, string, func(context.Context, *redlock.Lock) error, ...redlock.Option) error{client.Do, client.Lead} {
			err := call(t.Context(), "lock", func(context.Context, *redlock.Lock) error { return errors.Join(errOwn, *inner) })
			mustBe(t, err, errOwn, reason, *inner)
			mustHaveOutcome(t, err, nil)
			if _, ok := errors.AsType[*redlock.QuorumError](err); ok != (reason == redlock.ErrHeld) {
				t.Errorf("%v has a QuorumError: %v", err, ok)
			}

			group, cancel := context.WithCancelCause(t.Context()) // as errgroup does
			cancel(*inner)
			err = call(group, "lock", mustNotRun(t))
			mustBe(t, err, context.Canceled, reason)
			mustHaveOutcome(t, err, redlock.ErrNotRun)
		}
	}
}
