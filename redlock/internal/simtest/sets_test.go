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

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/random"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/world"
)

// A set is the locks of one AcquireAll call. The call asks for many names at once. If one is taken,
// it keeps the names that sort earlier, releases the later ones, and waits.
//
// Each test runs in a situation, a simulated cluster in virtual time. By default, its clients have
// a TTL of 10 s (usualTTL) and a master timeout of 100 ms (usualTimeout). OneOf picks a value at
// random, and a repeated value is more likely.

// mediumTrip is a round trip that is long enough to dominate the duration of a call.
const mediumTrip = 10 * ms

func TestAcquireAllSharesRoundTrips(t *testing.T) {
	const locks = 12
	testSharedRoundTrips(t, locks)
}

// testSharedRoundTrips asserts that each call on a set of the given size takes at most three round
// trips.
func testSharedRoundTrips(t *testing.T, locks int) {
	faults := map[string]func(*world.Client){
		"all up":       func(*world.Client) {},
		"one silent":   func(c *world.Client) { c.BreakLinks(world.Partition, 0) },
		"two refusing": func(c *world.Client) { c.BreakLinks(world.Refusal, 1, 4) },
	}
	for _, k := range []plan.Kind{plan.Writer, plan.Reader, plan.ThreeSlots, plan.WithSlots(16)} {
		for name, fault := range faults {
			t.Run(fmt.Sprint(k, ", ", name), func(t *testing.T) {
				onFiveMasters(t, seeds(1), func(s *situation) {
					c := s.clientAt(mediumTrip)
					fault(c)

					s.assertSetCycle(c, numberedNames(locks), 3*mediumTrip, k.Option())
				})
			})
		}
	}
}

// If the client sent too many requests at once, some would time out while they waited behind the
// others. The check is that every step succeeds, so the time bound is loose.
func TestAcquireAllSendsNoMoreThanSlowMastersAnswerInTime(t *testing.T) {
	onOneMaster(t, seeds(1), func(s *situation) {
		verySlow := s.clientAt(usualTimeout * 3 / 4)
		s.assertSetCycle(verySlow, numberedNames(10), usualTTL)

		slow := s.clientAt(usualTimeout / 4)
		s.assertSetCycle(slow, numberedNames(30), usualTTL, redlock.WithSlots(redlock.MaxSlots))
	})
}

// A large set must not need one goroutine per lock, and must still take only a few round trips.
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
		names := numberedNames(100)
		taken := random.OneOf(s, 0, 1, 50, 98) // the index of the rival's name; at least one name follows it
		rival, c := s.clientAt(mediumTrip), s.clientAt(mediumTrip)
		held := s.mustAcquireAll(rival, names[taken:taken+1])

		traced := tracedTokens{t: s}
		trace := &redlock.Trace{Acquiring: traced.assertFirstAndRecord}

		var set *redlock.Locks
		var err error
		var call sync.WaitGroup
		call.Go(func() {
			set, err = c.AcquireAll(s.ctx, names, redlock.WithMinHold(usualTTL), redlock.WithTrace(trace))
		})
		time.Sleep(20 * mediumTrip) // for the call to be refused, and to release the later names

		// While the call waits for the taken name, all later names are free.
		later := s.mustAcquireAll(rival, names[taken+1:], redlock.WithMaxWait(0))
		require.NoError(s, later.Release(s.ctx))

		// Once that name is free, the call gets all locks and traces each token once.
		require.NoError(s, held.Release(s.ctx))
		s.assertWithin(4*mediumTrip, "AcquireAll", call.Wait)

		require.NoError(s, err)
		for _, l := range set.Locks() {
			traced.assertReportedOnce(l)
		}
	})
}

// If the call asked for all remaining names after each of its 60 waits, it would make about 30
// attempts per name.
func TestAcquireAllMakesFewAttemptsIfItWaitsForEachName(t *testing.T) {
	const releaseInterval, maxAttemptsPerName = 10 * mediumTrip, 6
	onThreeMasters(t, seeds(1), func(s *situation) {
		names := numberedNames(60)
		rival, c := s.clientAt(mediumTrip), s.clientAt(mediumTrip)

		held := s.mustAcquireAll(rival, names)
		for i, l := range held.Locks() {
			time.AfterFunc(time.Duration(i+1)*releaseInterval, func() { l.Release(s.ctx) })
		}

		var attempts atomic.Int64
		countAttempts := onRound(func(op redlock.Op) {
			if op == transport.OpAcquire {
				attempts.Add(1)
			}
		})
		s.mustAcquireAll(c, names, countAttempts)

		assert.LessOrEqual(s, int(attempts.Load()), maxAttemptsPerName*len(names), "attempts")
	})
}

func TestAcquireAllDoesNotOvertakeAWaiter(t *testing.T) {
	onFiveMasters(t, seeds(4), func(s *situation) {
		names, c := numberedNames(5), s.clientAt(mediumTrip)

		// The waiter and the next caller each use either the holder's client or their own.
		waiter := random.OneOf(s, c, s.clientAt(3*mediumTrip))
		next := random.OneOf(s, c, s.clientAt(mediumTrip))
		if waiter == c {
			// This waiter queues only within its client, so the masters cannot keep another client
			// out.
			next = c
		}
		held := s.mustAcquireAll(c, names)

		// The waiter asks for one lock of the set.
		var served atomic.Bool
		var call sync.WaitGroup
		call.Go(func() {
			one, err := waiter.AcquireAll(s.ctx, []string{random.OneOf(s, names...)})
			if assert.NoError(s, err) {
				served.Store(true)
				assert.NoError(s, one.Release(s.ctx))
			}
		})
		time.Sleep(second)

		// The whole set is requested again right after its release.
		require.NoError(s, held.Release(s.ctx))
		heldAgain := s.mustAcquireAll(next, names)

		assert.True(s, served.Load(), "the waiter was passed over")
		require.NoError(s, heldAgain.Release(s.ctx))
		call.Wait()
	})
}

func TestAcquireAllHasAWinnerAmongCallersThatDoNotWait(t *testing.T) {
	onFiveMasters(t, seeds(4), func(s *situation) {
		clientCount := random.OneOf(s, 2, 3, 4)
		clients := s.clientsWithin(clientCount, mediumTrip, redlock.WithMaxWait(0))

		var winners atomic.Int64
		var calls sync.WaitGroup
		for _, c := range clients {
			calls.Go(func() {
				time.Sleep(s.UpTo(mediumTrip / 4))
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

// The rival cannot get "a", so it holds "b" only until its release arrives. That brief hold must
// not fail another set that needs "b", even one that may not wait.
func TestAcquireAllOutlastsARivalThatGivesItsLocksBack(t *testing.T) {
	const rivalTrip = 4 * mediumTrip
	onFiveMasters(t, seeds(4), func(s *situation) {
		holder, rival, c := s.clientAt(mediumTrip), s.clientAt(rivalTrip), s.clientAt(mediumTrip)
		s.mustAcquireAll(holder, []string{"a"})
		go rival.AcquireAll(s.ctx, []string{"a", "b"}, redlock.WithMaxWait(0))
		time.Sleep(rivalTrip + s.UpTo(mediumTrip)) // the rival has just acquired b

		_, err := c.AcquireAll(s.ctx, []string{"b", "c"}, redlock.WithMaxWait(0))

		assert.NoError(s, err)
	})
}

// Some callers acquire one name at a time. A deadlock would last until a
// lease expires, so each caller must finish within half a TTL.
func TestAcquireAllServesOverlappingSets(t *testing.T) {
	const locks, callers, setsEach = 12, 6, 3
	onFiveMasters(t, seeds(1), func(s *situation) {
		kinds := random.OneOf(s,
			[]plan.Kind{plan.Writer},
			[]plan.Kind{plan.Writer, plan.Reader},
			[]plan.Kind{plan.TwoSlots},
		)
		clients := s.clientsWithin(3, mediumTrip)
		if s.Percent(33) {
			for _, c := range clients {
				c.BreakLinks(world.Partition, 2)
			}
		}

		var calls sync.WaitGroup
		for range callers {
			c, k := random.OneOf(s, clients...), random.OneOf(s, kinds...)
			perCall := random.OneOf(s, 1, locks, locks)
			calls.Go(func() {
				for range setsEach {
					names := s.randomHalfOf(numberedNames(locks))
					s.assertWithin(usualTTL/2, "a caller", func() { s.holdInParts(c, k, names, perCall) })
				}
			})
		}
		calls.Wait()
	})
}

// The set reenters a lock that its caller already holds, and ends up with the last handle of that
// lock. When the set fails and releases its locks, it must not cancel the caller's minimum hold.
func TestAcquireAllKeepsTheMinimumHoldOfAnOuterLock(t *testing.T) {
	takenNames := []string{"a-taken", "z-taken"} // these sort before and after the outer lock, "lock"
	for _, taken := range takenNames {
		t.Run(taken, func(t *testing.T) {
			onThreeMasters(t, seeds(1), func(s *situation) {
				c, rival := s.nearClient(), s.nearClient()
				s.mustAcquireAll(rival, []string{taken})
				outer := s.mustAcquire(c, plan.Writer, redlock.WithMinHold(time.Hour))
				ctx := context.WithoutCancel(outer.Context()) // carries the lock, but outlives its release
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
		outer := s.mustAcquire(c, plan.Writer, redlock.WithMinHold(time.Hour))
		inner, err := c.Acquire(outer.Context(), "lock", redlock.WithReentrant())
		require.NoError(s, err)
		require.NoError(s, inner.Release(s.ctx))

		inner.CancelMinHold()
		require.NoError(s, outer.Release(s.ctx))

		_, err = rival.TryAcquire(s.ctx, "lock")
		assert.ErrorIs(s, err, redlock.ErrHeld, "the minimum hold must remain")
	})
}

// Because of the wrong clock, the two reachable masters disagree on each token, so the client must
// confirm it in another round. Waiting even once for the silent master would take 8 s, far beyond
// the bound of 200 ms.
func TestAcquireAllDoesNotWaitForASilentMasterBesideAWrongClock(t *testing.T) {
	for _, k := range []plan.Kind{plan.Writer, plan.Reader, plan.ThreeSlots} {
		t.Run(k.String(), func(t *testing.T) {
			onThreeMasters(t, seeds(1), func(s *situation) {
				s.Masters[2].StepClock(3 * second)
				c := s.clientAt(mediumTrip, redlock.WithTTL(time.Minute), redlock.WithMasterTimeout(8*second))
				c.BreakLinks(world.Partition, 0)

				s.assertSetCycle(c, numberedNames(30), 20*mediumTrip, k.Option())
			})
		})
	}
}

// numberedNames returns n lock names in sorted order.
func numberedNames(n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprintf("order:%05d", i))
	}
	return names
}

// mustAcquireAll waits for a set of locks.
func (s *situation) mustAcquireAll(c *world.Client, names []string, opts ...redlock.Option) *redlock.Locks {
	s.Helper()
	all, err := c.AcquireAll(s.ctx, names, opts...)
	require.NoError(s, err)
	return all
}

// assertSetCycle acquires, extends and releases a set of locks, and asserts that each step takes
// at most bound.
func (s *situation) assertSetCycle(c *world.Client, names []string, bound time.Duration, opts ...redlock.Option) {
	s.Helper()
	var all *redlock.Locks
	s.assertWithin(bound, "AcquireAll", func() { all = s.mustAcquireAll(c, names, opts...) })
	s.assertWithin(bound, "Extend", func() { require.NoError(s, all.Extend(all.Context())) })

	// Releasing the first lock cancels its context, which must not interrupt the call.
	s.assertWithin(bound, "Release", func() { require.NoError(s, all.Release(all.Locks()[0].Context())) })
}

// randomHalfOf deletes each name with a chance of 50%, and returns the rest.
func (s *situation) randomHalfOf(names []string) []string {
	return slices.DeleteFunc(names, func(string) bool { return s.Percent(50) })
}

// holdInParts acquires the names in sets of perCall, and briefly holds all of them.
func (s *situation) holdInParts(c *world.Client, k plan.Kind, names []string, perCall int) {
	for part := range slices.Chunk(names, perCall) {
		all, err := c.AcquireAll(s.ctx, part, k.Option())
		if !assert.NoError(s, err) {
			return
		}
		defer all.Release(s.ctx)
		for _, l := range all.Locks() {
			s.checkGrant(c, k, l)
		}
	}
	time.Sleep(s.UpTo(mediumTrip))
}

// tracedTokens records the tokens that Trace.Acquiring reports.
type tracedTokens struct {
	t    require.TestingT
	sums sync.Map // each name's tokens are added up, so that a token reported twice is noticed
}

// assertFirstAndRecord implements Trace.Acquiring, which must be called only once for each name.
func (tr *tracedTokens) assertFirstAndRecord(_ context.Context, name string) func(redlock.Token, error) {
	sum := new(atomic.Int64)
	_, again := tr.sums.LoadOrStore(name, sum)
	assert.False(tr.t, again, "%q was traced twice", name)
	return func(token redlock.Token, _ error) { sum.Add(token) }
}

// assertReportedOnce asserts that the trace has reported l's token, and no other for its name.
func (tr *tracedTokens) assertReportedOnce(l *redlock.Lock) {
	sum, ok := tr.sums.Load(l.Name())
	require.True(tr.t, ok, "%q was not traced", l.Name())
	assert.Equal(tr.t, l.Token(), sum.(*atomic.Int64).Load(), "traced token of %q", l.Name())
}
