package simtest

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

const mediumTrip = 10 * ms

func numberedNames(n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprintf("order:%05d", i))
	}
	return names
}

func (s *situation) mustAcquireAll(c *client, names []string, opts ...redlock.Option) *redlock.Locks {
	s.Helper()
	all, err := c.AcquireAll(s.ctx, names, opts...)
	must(s, err)
	return all
}

// cycleAll acquires, extends and releases the locks, each within the bound.
func (s *situation) cycleAll(c *client, names []string, bound time.Duration, opts ...redlock.Option) {
	var all *redlock.Locks
	s.assertWithin(bound, "AcquireAll", func() { all = s.mustAcquireAll(c, names, opts...) })
	s.assertWithin(bound, "Extend", func() { must(s, all.Extend(all.Context())) })
	s.assertWithin(bound, "Release", func() { must(s, all.Release(all.Locks()[0].Context())) })
}

func TestAcquireAllSharesRoundTrips(t *testing.T) { testSharedRoundTrips(t, 12) }

func testSharedRoundTrips(t *testing.T, names int) {
	for _, k := range []kind{writer, reader, 3, 16} {
		for what, fault := range map[string]func(*client){
			"all up":       func(*client) {},
			"one silent":   func(c *client) { c.breakLinks(partition, 0) },
			"two refusing": func(c *client) { c.breakLinks(refusal, 1, 4) },
		} {
			t.Run(fmt.Sprint("kind ", k, ", ", what), func(t *testing.T) {
				onFiveMasters(t, 1, func(s *situation) {
					c := s.clientAt(mediumTrip)
					fault(c)
					s.cycleAll(c, numberedNames(names), 3*mediumTrip, k.option())
				})
			})
		}
	}
}

func TestAcquireAllSendsNoMoreThanSlowMastersAnswerInTime(t *testing.T) {
	onMasters(t, []int{1}, 1, func(s *situation) {
		s.cycleAll(s.clientAt(usualTimeout*3/4), numberedNames(10), usualTTL)
		s.cycleAll(s.clientAt(usualTimeout/4), numberedNames(30), usualTTL, redlock.WithSlots(redlock.MaxSlots))
	})
}

func TestAcquireAllBoundsItsGoroutines(t *testing.T) {
	onMasters(t, []int{1}, 1, func(s *situation) {
		c := s.clientAt(mediumTrip)
		before, most := runtime.NumGoroutine(), 0
		s.cycleAll(c, numberedNames(600), 6*mediumTrip, onRound(func(redlock.Op) {
			s.mu.Lock()
			defer s.mu.Unlock()
			most = max(most, runtime.NumGoroutine())
		}))
		if most-before > 300 {
			s.Errorf("%d more goroutines", most-before)
		}
	})
}

func TestAcquireAllHoldsNoLaterLockWhileItWaits(t *testing.T) {
	onMasters(t, []int{3}, 1, func(s *situation) {
		names, taken := numberedNames(100), oneOf(s, 0, 1, 50, 98)
		rival, c := s.clientAt(mediumTrip), s.clientAt(mediumTrip)
		held := s.mustAcquireAll(rival, names[taken:taken+1])
		var traced sync.Map // has the sum of the tokens of each name
		trace := &redlock.Trace{Acquiring: func(_ context.Context, name string) func(redlock.Token, error) {
			sum := new(atomic.Int64)
			if _, again := traced.LoadOrStore(name, sum); again {
				s.Errorf("%q is traced twice", name)
			}
			return func(token redlock.Token, _ error) { sum.Add(token) }
		}}
		var call sync.WaitGroup
		call.Go(func() {
			for _, l := range s.mustAcquireAll(c, names, redlock.WithMinHold(usualTTL), redlock.WithTrace(trace)).Locks() {
				if sum, ok := traced.Load(l.Name()); !ok || sum.(*atomic.Int64).Load() != l.Token() {
					s.Errorf("%q has token %d, and the trace has %v", l.Name(), l.Token(), sum)
				}
			}
		})
		time.Sleep(20 * mediumTrip)
		must(s, s.mustAcquireAll(rival, names[taken+1:], redlock.WithMaxWait(0)).Release(s.ctx))
		must(s, held.Release(s.ctx))
		s.assertWithin(4*mediumTrip, "AcquireAll", call.Wait)
	})
}

func TestAcquireAllMakesFewAttemptsIfItWaitsForEachName(t *testing.T) {
	onMasters(t, []int{3}, 1, func(s *situation) {
		names, rival, c := numberedNames(60), s.clientAt(mediumTrip), s.clientAt(mediumTrip)
		for i, l := range s.mustAcquireAll(rival, names).Locks() {
			time.AfterFunc(time.Duration(i+1)*10*mediumTrip, func() { l.Release(s.ctx) })
		}
		var attempts atomic.Int64
		s.mustAcquireAll(c, names, onRound(func(op redlock.Op) {
			if op == transport.OpAcquire {
				attempts.Add(1)
			}
		}))
		if n := int(attempts.Load()); n > 6*len(names) {
			s.Errorf("%d attempts for %d names", n, len(names))
		}
	})
}

func TestAcquireAllDoesNotOvertakeAWaiter(t *testing.T) {
	onFiveMasters(t, 4, func(s *situation) {
		names, c := numberedNames(5), s.clientAt(mediumTrip)
		waiter, next := oneOf(s, c, s.clientAt(3*mediumTrip)), oneOf(s, c, s.clientAt(mediumTrip))
		if waiter == c { // it has no ticket, so the masters cannot keep another client out
			next = c
		}
		held := s.mustAcquireAll(c, names)
		var served atomic.Bool
		var call sync.WaitGroup
		call.Go(func() {
			one := s.mustAcquireAll(waiter, []string{oneOf(s, names...)})
			served.Store(true)
			must(s, one.Release(s.ctx))
		})
		time.Sleep(second)
		must(s, held.Release(s.ctx))
		if held = s.mustAcquireAll(next, names); !served.Load() {
			s.Error("the waiter was passed over")
		}
		must(s, held.Release(s.ctx))
		call.Wait()
	})
}

func TestAcquireAllHasAWinnerAmongCallersThatDoNotWait(t *testing.T) {
	onFiveMasters(t, 4, func(s *situation) {
		var winners atomic.Int64
		var calls sync.WaitGroup
		for _, c := range s.clientsWithin(2+s.intn(3), mediumTrip, redlock.WithMaxWait(0)) {
			calls.Go(func() {
				time.Sleep(s.upTo(mediumTrip / 4))
				if _, err := c.AcquireAll(s.ctx, numberedNames(6)); err == nil {
					winners.Add(1)
				} else if !errors.Is(err, redlock.ErrHeld) {
					s.Error(err)
				}
			})
		}
		if calls.Wait(); winners.Load() != 1 {
			s.Errorf("%d winners", winners.Load())
		}
	})
}

func TestAcquireAllOutlastsARivalThatGivesItsLocksBack(t *testing.T) {
	onFiveMasters(t, 4, func(s *situation) {
		holder, rival, c := s.clientAt(mediumTrip), s.clientAt(4*mediumTrip), s.clientAt(mediumTrip)
		s.mustAcquireAll(holder, []string{"a"})
		go rival.AcquireAll(s.ctx, []string{"a", "b"}, redlock.WithMaxWait(0))
		time.Sleep(4*mediumTrip + s.upTo(mediumTrip)) // the rival has just got b
		s.mustAcquireAll(c, []string{"b", "c"}, redlock.WithMaxWait(0))
	})
}

// Some callers go name by name, as earlier releases do. A deadlock would last until a lease ends.
func TestAcquireAllServesOverlappingSets(t *testing.T) {
	onFiveMasters(t, 1, func(s *situation) {
		kinds, clients := oneOf(s, []kind{writer}, []kind{writer, reader}, []kind{2}), s.clientsWithin(3, mediumTrip)
		if s.percent(33) {
			for _, c := range clients {
				c.breakLinks(partition, 2)
			}
		}
		var calls sync.WaitGroup
		for range 6 {
			c, k, perCall := oneOf(s, clients...), oneOf(s, kinds...), oneOf(s, 1, 12, 12)
			calls.Go(func() {
				for range 3 {
					names := slices.DeleteFunc(numberedNames(12), func(string) bool { return s.percent(50) })
					s.assertWithin(usualTTL/2, "a caller", func() { s.holdInParts(c, k, names, perCall) })
				}
			})
		}
		calls.Wait()
	})
}

// holdInParts acquires so many names with each call, and holds all of them for a moment.
func (s *situation) holdInParts(c *client, k kind, names []string, perCall int) {
	for part := range slices.Chunk(names, perCall) {
		all := s.mustAcquireAll(c, part, k.option())
		defer all.Release(s.ctx)
		for _, l := range all.Locks() {
			s.checkGrant(c, k, l)
		}
	}
	time.Sleep(s.upTo(mediumTrip))
}

func TestAcquireAllKeepsTheMinimumHoldOfAnOuterLock(t *testing.T) {
	for _, taken := range []string{"a-taken", "z-taken"} { // before and after the outer lock
		onMasters(t, []int{3}, 1, func(s *situation) {
			c, rival := s.nearClient(), s.nearClient()
			s.mustAcquireAll(rival, []string{taken})
			outer := s.mustAcquire(c, writer, redlock.WithMinHold(time.Hour))
			ctx := context.WithoutCancel(outer.Context())
			time.AfterFunc(second, func() { outer.Release(s.ctx) })
			_, err := c.AcquireAll(ctx, []string{"lock", taken}, redlock.WithReentrant(), redlock.WithMaxWait(2*second))
			if !errors.Is(err, redlock.ErrHeld) {
				s.Fatalf("AcquireAll: %v", err)
			}
			if _, err := rival.TryAcquire(s.ctx, "lock"); !errors.Is(err, redlock.ErrHeld) {
				s.Errorf("another client asks during the hold: %v", err)
			}
		})
	}
}

func TestCancelMinHoldOfAReleasedHandleDoesNothing(t *testing.T) {
	onMasters(t, []int{3}, 1, func(s *situation) {
		c, rival := s.nearClient(), s.nearClient()
		outer := s.mustAcquire(c, writer, redlock.WithMinHold(time.Hour))
		inner, err := c.Acquire(outer.Context(), "lock", redlock.WithReentrant())
		must(s, err)
		must(s, inner.Release(s.ctx))
		inner.CancelMinHold()
		must(s, outer.Release(s.ctx))
		if _, err := rival.TryAcquire(s.ctx, "lock"); !errors.Is(err, redlock.ErrHeld) {
			s.Errorf("another client asks during the hold: %v", err)
		}
	})
}

// The wrong clock makes each name ask for a confirmation, which two masters answer differently.
func TestAcquireAllDoesNotWaitForASilentMasterBesideAWrongClock(t *testing.T) {
	for _, k := range []kind{writer, reader, 3} {
		onMasters(t, []int{3}, 1, func(s *situation) {
			s.masters[2].StepClock(3 * second)
			c := s.clientAt(mediumTrip, redlock.WithTTL(time.Minute), redlock.WithMasterTimeout(8*second))
			c.breakLinks(partition, 0)
			s.cycleAll(c, numberedNames(30), 20*mediumTrip, k.option())
		})
	}
}
