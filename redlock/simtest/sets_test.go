package simtest

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// mediumTrip is a round trip that is long enough to dominate the duration of a call.
const mediumTrip = 10 * ms

// numberedNames returns n lock names in sorted order.
func numberedNames(n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprintf("order:%05d", i))
	}
	return names
}

// mustAcquireAll waits for a set of locks.
func (s *situation) mustAcquireAll(c *client, names []string, opts ...redlock.Option) *redlock.Locks {
	s.Helper()
	all, err := c.AcquireAll(s.ctx, names, opts...)
	require.NoError(s, err)
	return all
}

// assertSetCycle acquires, extends and releases a set of locks, and asserts that each step takes
// at most bound.
func (s *situation) assertSetCycle(c *client, names []string, bound time.Duration, opts ...redlock.Option) {
	var all *redlock.Locks
	s.assertWithin(bound, "AcquireAll", func() { all = s.mustAcquireAll(c, names, opts...) })
	s.assertWithin(bound, "Extend", func() { require.NoError(s, all.Extend(all.Context())) })
	s.assertWithin(bound, "Release", func() { require.NoError(s, all.Release(all.Locks()[0].Context())) })
}

func TestAcquireAllSharesRoundTrips(t *testing.T) {
	const locks = 12
	testSharedRoundTrips(t, locks)
}

// testSharedRoundTrips asserts that each call on a set of the given size takes at most three round
// trips.
func testSharedRoundTrips(t *testing.T, locks int) {
	faults := map[string]func(*client){
		"all up":       func(*client) {},
		"one silent":   func(c *client) { c.breakLinks(partition, 0) },
		"two refusing": func(c *client) { c.breakLinks(refusal, 1, 4) },
	}
	for _, k := range []kind{writer, reader, threeSlots, withSlots(16)} {
		for name, fault := range faults {
			t.Run(fmt.Sprint(k, ", ", name), func(t *testing.T) {
				onFiveMasters(t, seeds(1), func(s *situation) {
					c := s.clientAt(mediumTrip)
					fault(c)

					s.assertSetCycle(c, numberedNames(locks), 3*mediumTrip, k.option())
				})
			})
		}
	}
}

func TestAcquireAllSendsNoMoreThanSlowMastersAnswerInTime(t *testing.T) {
	onOneMaster(t, seeds(1), func(s *situation) {
		verySlow := s.clientAt(usualTimeout * 3 / 4)
		s.assertSetCycle(verySlow, numberedNames(10), usualTTL)

		slow := s.clientAt(usualTimeout / 4)
		s.assertSetCycle(slow, numberedNames(30), usualTTL, redlock.WithSlots(redlock.MaxSlots))
	})
}

func TestAcquireAllBoundsItsGoroutines(t *testing.T) {
	const locks = 600
	onOneMaster(t, seeds(1), func(s *situation) {
		c := s.clientAt(mediumTrip)
		before, most := runtime.NumGoroutine(), 0
		countGoroutines := onRound(func(redlock.Op) {
			s.mu.Lock()
			defer s.mu.Unlock()
			most = max(most, runtime.NumGoroutine())
		})

		s.assertSetCycle(c, numberedNames(locks), 6*mediumTrip, countGoroutines)

		assert.LessOrEqual(s, most-before, locks/2, "additional goroutines")
	})
}

// A set that held a later name while it waited for an earlier one could deadlock with another set.
func TestAcquireAllHoldsNoLaterLockWhileItWaits(t *testing.T) {
	onThreeMasters(t, seeds(1), func(s *situation) {
		names, taken := numberedNames(100), oneOf(s, 0, 1, 50, 98)
		rival, c := s.clientAt(mediumTrip), s.clientAt(mediumTrip)
		held := s.mustAcquireAll(rival, names[taken:taken+1])

		// The trace adds up each name's tokens, so that a token reported twice is noticed.
		var traced sync.Map
		trace := &redlock.Trace{Acquiring: func(_ context.Context, name string) func(redlock.Token, error) {
			sum := new(atomic.Int64)
			_, again := traced.LoadOrStore(name, sum)
			assert.False(s, again, "%q was traced twice", name)
			return func(token redlock.Token, _ error) { sum.Add(token) }
		}}

		var set *redlock.Locks
		var err error
		var call sync.WaitGroup
		call.Go(func() {
			set, err = c.AcquireAll(s.ctx, names, redlock.WithMinHold(usualTTL), redlock.WithTrace(trace))
		})
		time.Sleep(20 * mediumTrip)

		// While the call waits for the taken name, all later names are free.
		later := s.mustAcquireAll(rival, names[taken+1:], redlock.WithMaxWait(0))
		require.NoError(s, later.Release(s.ctx))

		// Once that name is free, the call gets all locks and traces each token once.
		require.NoError(s, held.Release(s.ctx))
		s.assertWithin(4*mediumTrip, "AcquireAll", call.Wait)

		require.NoError(s, err)
		for _, l := range set.Locks() {
			sum, ok := traced.Load(l.Name())
			require.True(s, ok, "%q was not traced", l.Name())
			assert.Equal(s, l.Token(), sum.(*atomic.Int64).Load(), "traced token of %q", l.Name())
		}
	})
}

func TestAcquireAllMakesFewAttemptsIfItWaitsForEachName(t *testing.T) {
	onThreeMasters(t, seeds(1), func(s *situation) {
		names := numberedNames(60)
		rival, c := s.clientAt(mediumTrip), s.clientAt(mediumTrip)

		// The rival holds all locks, and releases one every ten round trips.
		for i, l := range s.mustAcquireAll(rival, names).Locks() {
			time.AfterFunc(time.Duration(i+1)*10*mediumTrip, func() { l.Release(s.ctx) })
		}

		var attempts atomic.Int64
		s.mustAcquireAll(c, names, onRound(func(op redlock.Op) {
			if op == transport.OpAcquire {
				attempts.Add(1)
			}
		}))

		assert.LessOrEqual(s, int(attempts.Load()), 6*len(names), "at most six attempts per name")
	})
}

func TestAcquireAllDoesNotOvertakeAWaiter(t *testing.T) {
	onFiveMasters(t, seeds(4), func(s *situation) {
		names, c := numberedNames(5), s.clientAt(mediumTrip)
		waiter := oneOf(s, c, s.clientAt(3*mediumTrip))
		next := oneOf(s, c, s.clientAt(mediumTrip))
		if waiter == c { // it has no ticket, so the masters cannot keep another client out
			next = c
		}
		held := s.mustAcquireAll(c, names)

		// The waiter asks for one lock of the set.
		var served atomic.Bool
		var call sync.WaitGroup
		call.Go(func() {
			one, err := waiter.AcquireAll(s.ctx, []string{oneOf(s, names...)})
			if assert.NoError(s, err) {
				served.Store(true)
				assert.NoError(s, one.Release(s.ctx))
			}
		})
		time.Sleep(second)

		// The whole set is requested again right after its release.
		require.NoError(s, held.Release(s.ctx))
		held = s.mustAcquireAll(next, names)

		assert.True(s, served.Load(), "the waiter was passed over")
		require.NoError(s, held.Release(s.ctx))
		call.Wait()
	})
}

func TestAcquireAllHasAWinnerAmongCallersThatDoNotWait(t *testing.T) {
	onFiveMasters(t, seeds(4), func(s *situation) {
		clients := s.clientsWithin(2+s.intn(3), mediumTrip, redlock.WithMaxWait(0))

		var winners atomic.Int64
		var calls sync.WaitGroup
		for _, c := range clients {
			calls.Go(func() {
				time.Sleep(s.upTo(mediumTrip / 4))
				_, err := c.AcquireAll(s.ctx, numberedNames(6))
				if err == nil {
					winners.Add(1)
				} else {
					assert.ErrorIs(s, err, redlock.ErrHeld)
				}
			})
		}
		calls.Wait()

		assert.Equal(s, int64(1), winners.Load())
	})
}

func TestAcquireAllOutlastsARivalThatGivesItsLocksBack(t *testing.T) {
	onFiveMasters(t, seeds(4), func(s *situation) {
		holder, rival, c := s.clientAt(mediumTrip), s.clientAt(4*mediumTrip), s.clientAt(mediumTrip)
		s.mustAcquireAll(holder, []string{"a"})
		go rival.AcquireAll(s.ctx, []string{"a", "b"}, redlock.WithMaxWait(0))
		time.Sleep(4*mediumTrip + s.upTo(mediumTrip)) // the rival has just acquired b

		_, err := c.AcquireAll(s.ctx, []string{"b", "c"}, redlock.WithMaxWait(0))

		assert.NoError(s, err)
	})
}

// Some callers acquire one name at a time, as earlier versions do. A deadlock would last until a
// lease expires.
func TestAcquireAllServesOverlappingSets(t *testing.T) {
	const locks, callers, setsEach = 12, 6, 3
	onFiveMasters(t, seeds(1), func(s *situation) {
		kinds := oneOf(s, []kind{writer}, []kind{writer, reader}, []kind{twoSlots})
		clients := s.clientsWithin(3, mediumTrip)
		if s.percent(33) {
			for _, c := range clients {
				c.breakLinks(partition, 2)
			}
		}

		var calls sync.WaitGroup
		for range callers {
			c, k := oneOf(s, clients...), oneOf(s, kinds...)
			perCall := oneOf(s, 1, locks, locks)
			calls.Go(func() {
				for range setsEach {
					names := slices.DeleteFunc(numberedNames(locks), func(string) bool { return s.percent(50) })
					s.assertWithin(usualTTL/2, "a caller", func() { s.holdInParts(c, k, names, perCall) })
				}
			})
		}
		calls.Wait()
	})
}

// holdInParts acquires the names in sets of perCall, and briefly holds all of them.
func (s *situation) holdInParts(c *client, k kind, names []string, perCall int) {
	for part := range slices.Chunk(names, perCall) {
		all, err := c.AcquireAll(s.ctx, part, k.option())
		if !assert.NoError(s, err) {
			return
		}
		defer all.Release(s.ctx)
		for _, l := range all.Locks() {
			s.checkGrant(c, k, l)
		}
	}
	time.Sleep(s.upTo(mediumTrip))
}

func TestAcquireAllKeepsTheMinimumHoldOfAnOuterLock(t *testing.T) {
	for _, taken := range []string{"a-taken", "z-taken"} { // before and after the outer lock
		t.Run(taken, func(t *testing.T) {
			onThreeMasters(t, seeds(1), func(s *situation) {
				c, rival := s.nearClient(), s.nearClient()
				s.mustAcquireAll(rival, []string{taken})
				outer := s.mustAcquire(c, writer, redlock.WithMinHold(time.Hour))
				ctx := context.WithoutCancel(outer.Context())
				time.AfterFunc(second, func() { outer.Release(s.ctx) })

				// The set includes the outer lock, and fails only after that lock has been released.
				names := []string{"lock", taken}
				_, err := c.AcquireAll(ctx, names, redlock.WithReentrant(), redlock.WithMaxWait(2*second))
				require.ErrorIs(s, err, redlock.ErrHeld)

				_, err = rival.TryAcquire(s.ctx, "lock")
				assert.ErrorIs(s, err, redlock.ErrHeld, "the minimum hold must remain")
			})
		})
	}
}

func TestCancelMinHoldOfAReleasedHandleDoesNothing(t *testing.T) {
	onThreeMasters(t, seeds(1), func(s *situation) {
		c, rival := s.nearClient(), s.nearClient()
		outer := s.mustAcquire(c, writer, redlock.WithMinHold(time.Hour))
		inner, err := c.Acquire(outer.Context(), "lock", redlock.WithReentrant())
		require.NoError(s, err)
		require.NoError(s, inner.Release(s.ctx))

		inner.CancelMinHold()
		require.NoError(s, outer.Release(s.ctx))

		_, err = rival.TryAcquire(s.ctx, "lock")
		assert.ErrorIs(s, err, redlock.ErrHeld, "the minimum hold must remain")
	})
}

// The wrong clock makes each name ask for a confirmation, which two masters answer differently.
func TestAcquireAllDoesNotWaitForASilentMasterBesideAWrongClock(t *testing.T) {
	for _, k := range []kind{writer, reader, threeSlots} {
		t.Run(k.String(), func(t *testing.T) {
			onThreeMasters(t, seeds(1), func(s *situation) {
				s.masters[2].StepClock(3 * second)
				c := s.clientAt(mediumTrip, redlock.WithTTL(time.Minute), redlock.WithMasterTimeout(8*second))
				c.breakLinks(partition, 0)

				s.assertSetCycle(c, numberedNames(30), 20*mediumTrip, k.option())
			})
		})
	}
}
