package redlock_test

import (
	"context"
	"io"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/carried"
)

type binder interface {
	Bind(context.Context) (context.Context, context.CancelFunc)
	Release(context.Context) error
}

// onLockAndSet runs a test with the lock b, alone and in a set.
func onLockAndSet(t *testing.T, test func(*testing.T, *memoryMasters, *redlock.Client, binder)) {
	t.Run("lock", inBubble(func(t *testing.T) {
		m, client := clientInMemory(t)
		test(t, m, client, mustAcquire(t, client, "b"))
	}))
	t.Run("set", inBubble(func(t *testing.T) {
		m, client := clientInMemory(t)
		all, err := client.AcquireAll(t.Context(), []string{"a", "b"})
		must(t, err)
		test(t, m, client, all)
	}))
}

func TestBindEndsWithTheCauseOfTheCallerOrTheLock(t *testing.T) {
	onLockAndSet(t, func(t *testing.T, m *memoryMasters, _ *redlock.Client, held binder) {
		request, end := context.WithCancelCause(t.Context())
		first, _ := held.Bind(request)
		second, _ := held.Bind(t.Context())
		end(io.EOF)
		mustBe(t, context.Cause(first), io.EOF)
		must(t, second.Err())

		m.clock.Advance(redlock.DefaultTTL)
		late, _ := held.Bind(t.Context())
		mustBe(t, context.Cause(second), redlock.ErrExpired)
		mustBe(t, context.Cause(late), redlock.ErrExpired)
	})
}

func TestBindCarriesItsLockAndThoseOfTheCaller(t *testing.T) {
	onLockAndSet(t, func(t *testing.T, _ *memoryMasters, client *redlock.Client, held binder) {
		ctx, _ := held.Bind(mustAcquire(t, client, "outer").Context())
		for _, name := range []string{"outer", "b"} {
			mustBe(t, second(client.Acquire(ctx, name)), redlock.ErrInvalid)
			if !slices.ContainsFunc(carried.Locks(ctx), func(l carried.Lock) bool { return l.Name == name }) {
				t.Errorf("a guard would skip the lock %s", name)
			}
		}
		derived, cancel := context.WithCancel(ctx)
		defer cancel()
		must(t, held.Release(ctx))
		mustBe(t, context.Cause(derived), redlock.ErrReleased)
	})
}

func TestBindShowsEachKindOfLockToTheGuards(t *testing.T) {
	for kind, option := range map[string]redlock.Option{
		"exclusive": redlock.WithExclusive(), "slot": redlock.WithSlots(2), "shared": redlock.WithShared(),
	} {
		t.Run(kind, inBubble(func(t *testing.T) {
			_, client := clientInMemory(t, option)
			if kind == "slot" {
				mustAcquire(t, client, "alone") // so that the next holder has slot 1
			}
			alone := mustAcquire(t, client, "alone")
			handle, err := client.Acquire(alone.Context(), "alone", redlock.WithReentrant())
			must(t, err)
			set, err := client.AcquireAll(t.Context(), []string{"in a set"})
			must(t, err)
			for held, l := range map[binder]*redlock.Lock{alone: alone, handle: alone, set: set.Lock("in a set")} {
				ctx, _ := held.Bind(t.Context())
				want := []carried.Lock{{Name: l.Name(), Slot: l.Slot(), Token: l.Token()}}
				if got := carried.Locks(ctx); !slices.Equal(got, want) {
					t.Errorf("%s: a guard sees %v, want %v", l.Name(), got, want)
				}
				if reads := ctx.Value(carried.SharedToken(l.Token())) != nil; reads != (kind == "shared") {
					t.Errorf("%s: a guard takes the holder for a reader: %t", l.Name(), reads)
				}
			}
		}))
	}
}

func TestBindKeepsNothingOfAFinishedRequest(t *testing.T) {
	onLockAndSet(t, func(t *testing.T, m *memoryMasters, _ *redlock.Client, held binder) {
		type key struct{}
		serve := func() weak.Pointer[[64]byte] {
			value := new([64]byte)
			_, cancel := held.Bind(context.WithValue(context.Background(), key{}, value))
			cancel()
			return weak.Make(value)
		}
		for _, state := range []string{"valid", "expired"} {
			value := serve()
			synctest.Wait()
			runtime.GC()
			if value.Value() != nil {
				t.Errorf("the %s lock keeps a request's value", state)
			}
			m.clock.Advance(redlock.DefaultTTL)
		}
		runtime.KeepAlive(held)
	})
}

func TestReleaseOfAHandleCancelsItsContextsOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, client := clientInMemory(t, redlock.WithReentrant())
		outer := mustAcquire(t, client, "lock")
		handle, err := client.Acquire(outer.Context(), "lock")
		must(t, err)
		early, _ := handle.Bind(t.Context())
		must(t, handle.Release(t.Context()))
		late, _ := handle.Bind(t.Context())
		mustBe(t, context.Cause(early), redlock.ErrReleased)
		mustBe(t, context.Cause(late), redlock.ErrReleased)
		must(t, outer.Context().Err())
		if n := handle.Contexts(); n != 0 {
			t.Errorf("each call of Err cancels %d contexts again", n)
		}
	})
}

func TestBindInheritsFromTheCallerAndCancelKeepsTheLock(t *testing.T) {
	onLockAndSet(t, func(t *testing.T, m *memoryMasters, _ *redlock.Client, held binder) {
		type key struct{}
		request, end := context.WithTimeout(context.WithValue(t.Context(), key{}, "value"), time.Second)
		defer end()
		running, _ := held.Bind(t.Context())
		running = derive(t, running)
		ctx, cancel := held.Bind(request)
		deadline, _ := ctx.Deadline()
		mustEqual(t, "the time until the deadline", time.Until(deadline), time.Second)
		mustEqual(t, "the caller's value", ctx.Value(key{}), "value")
		cancel()
		synctest.Wait()
		requireOnlyError(t, context.Cause(ctx), context.Canceled)
		m.mustHave(t, "b", 5)
		must(t, running.Err())
		m.clock.Advance(lease)
		mustBe(t, running.Err(), context.Canceled)
	})
}

func TestBindNoticesAnExpiredLeaseBeforeTimersRun(t *testing.T) {
	for name, pick := range map[string]func(*redlock.Locks) binder{
		"lock": func(ls *redlock.Locks) binder { return ls.Lock("b") },
		"set":  func(ls *redlock.Locks) binder { return ls },
	} {
		t.Run(name, func(t *testing.T) {
			m := newMemoryMasters(1)
			ls := mustAcquireAll(t, t.Context(), m.client(t, redlock.WithClock(&timerlessClock{Virtual: m.clock})), "a", "b")
			ctx, _ := pick(ls).Bind(t.Context())
			m.clock.Advance(lease - 1)
			must(t, ls.Lock("a").Extend(ctx))
			m.clock.Advance(1)
			mustBe(t, ctx.Err(), context.Canceled)
			requireOnlyError(t, context.Cause(ctx), redlock.ErrExpired)
		})
	}
}

func TestReleaseUnderABoundContextWaitsUntilItsDeadline(t *testing.T) {
	onLockAndSet(t, func(t *testing.T, m *memoryMasters, _ *redlock.Client, held binder) {
		request, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		ctx, _ := held.Bind(request)
		m.delayAll(time.Millisecond) // the masters' clock is stopped, so no reply arrives
		requireOnlyError(t, held.Release(ctx), context.DeadlineExceeded)
	})
}

func TestReleaseIsSentEvenIfItsContextIsCanceled(t *testing.T) {
	onLockAndSet(t, func(t *testing.T, m *memoryMasters, _ *redlock.Client, held binder) {
		ctx, cancel := held.Bind(t.Context())
		cancel()
		m.delayAll(time.Millisecond)
		requireOnlyError(t, held.Release(ctx), context.Canceled)
		m.clock.Advance(2 * time.Millisecond)
		mustEqual(t, "keys left", m.held("a")+m.held("b"), 0)
	})
}
