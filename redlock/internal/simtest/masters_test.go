package simtest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/simredis"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/random"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/world"
)

// These tests cover masters that restart, lose data or become unreachable.
//
// Each test runs in a situation, a simulated cluster in virtual time. By default, its clients have
// a TTL of 10 s (usualTTL) and a master timeout of 100 ms (usualTimeout). OneOf picks a value at
// random, and a repeated value is more likely.

// A restarted master does not count toward a quorum until it has been up for the rejoin delay.
func TestRejoinDelayCanBeSetPerCall(t *testing.T) {
	onFiveMasters(t, seeds(1), func(s *situation) {
		s.restartMasters()
		restarted := time.Now()

		s.mustAcquire(s.nearClient(), plan.Writer, redlock.WithRejoinDelay(usualTTL))

		assert.GreaterOrEqual(s, time.Since(restarted), usualTTL, "the masters' uptime at the grant")
	})
}

// All masters are within their rejoin delay, so the attempt fails.
func TestReaderLeavesNoKeysOnARejoiningMaster(t *testing.T) {
	onFiveMasters(t, seeds(1), func(s *situation) {
		s.restartMasters()
		c := s.nearClient()
		s.Masters[0].Flush() // so that any key found below comes from the attempt

		_, err := c.TryAcquire(s.ctx, "lock", redlock.WithShared(), redlock.WithRejoinDelay(2*usualTTL))

		assert.Error(s, err)
		cursorAndKeys := s.Masters[0].Do("SCAN", "0").([]any)
		keys := cursorAndKeys[1].([]any)
		assert.Empty(s, keys, "after: %v", err)
	})
}

// Two quorums of six masters share two masters, so one of them may lose its data. Two quorums of
// five may share only one, so the run on five masters shows that the same fault can break a hold.
func TestMinimumHoldSurvivesAFaultyMasterOfSix(t *testing.T) {
	onMasters(t, []int{6, 5}, seeds(2), func(s *situation) {
		first, next := s.nearClient(), s.nearClient()
		first.BreakLinks(world.Partition, 0, 1)
		l := s.mustAcquire(first, plan.Writer, redlock.WithMinHold(usualTTL/2))
		require.NoError(s, l.Release(s.ctx)) // the keys stay until the minimum hold ends

		// Masters 0 to 2 now lack the key. They are a quorum of five, but not of six.
		s.Masters[2].Flush()
		_, err := next.TryAcquire(s.ctx, "lock")

		if len(s.Masters) == 6 {
			assert.Error(s, err, "six masters keep the hold")
		} else {
			assert.NoError(s, err, "five masters lose the hold")
		}
	})
}

// After slow replies, an attempt gets a second timeout, but an extension or a release does not.
func TestAttemptWaitsAtMostTwoMasterTimeouts(t *testing.T) {
	tests := []struct {
		name         string
		trip         time.Duration
		wantDuration time.Duration // of the attempt
	}{
		{name: "fast masters", trip: usualTimeout / 10, wantDuration: usualTimeout},
		{name: "slow masters", trip: usualTimeout * 9 / 10, wantDuration: 2 * usualTimeout},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			onFiveMasters(t, seeds(1), func(s *situation) {
				c := s.clientAt(tt.trip)
				held := s.mustAcquireAll(c, []string{"held"})
				time.Sleep(tt.trip) // let the remaining masters reply
				tryAcquire := func(ctx context.Context) error {
					_, err := c.TryAcquire(ctx, "lock")
					return err
				}

				c.BreakLinks(world.Partition)

				s.assertNoQuorumAfter(tt.wantDuration, tryAcquire)
				s.assertNoQuorumAfter(usualTimeout, held.Extend)
				s.assertNoQuorumAfter(usualTimeout, held.Release)
			})
		})
	}
}

// assertNoQuorumAfter asserts that call returns ErrNoQuorum after exactly d.
func (s *situation) assertNoQuorumAfter(d time.Duration, call func(context.Context) error) {
	s.Helper()
	began := s.Now()
	err := call(s.ctx)
	assert.Equal(s, d, s.Now()-began, "duration of the call, which returned: %v", err)
	assert.ErrorIs(s, err, redlock.ErrNoQuorum)
}

// The faults change much more often than in the search. Once they stop, all callers must get their
// locks and all keys must be deleted, long before the TTL would expire them.
func TestRandomFaultsLeaveNoHungCallsOrKeys(t *testing.T) {
	onThreeToSixMasters(t, seeds(3), func(s *situation) {
		names := []string{"a", "b"}
		kinds := random.OneOf(s,
			[]plan.Kind{plan.Writer},
			[]plan.Kind{plan.Writer},
			[]plan.Kind{plan.TwoSlots},
			[]plan.Kind{plan.ThreeSlots},
			[]plan.Kind{plan.Reader, plan.Reader, plan.Writer},
			[]plan.Kind{plan.Reader, plan.Writer, plan.TwoSlots, plan.ThreeSlots},
		)
		// The empty callbacks make the clients run their tracing code too.
		trace := &redlock.Trace{
			MasterAnswered: func(redlock.Op, string, int, time.Duration, error) {},
			Lost:           func(string, error) {},
		}
		clientCount := random.OneOf(s, 2, 3, 4)
		for range clientCount {
			s.clientWithin(random.OneOf(s, 2*ms, 20*ms), redlock.WithTTL(time.Minute), redlock.WithTrace(trace))
		}

		// Each client has two callers, which make random calls while the faults last, and then wait
		// for a lock once more.
		faultPeriod, cancel := context.WithTimeout(s.ctx, second)
		defer cancel()
		var callers sync.WaitGroup
		for _, c := range slices.Repeat(s.Clients, 2) {
			callers.Go(func() {
				for faultPeriod.Err() == nil {
					s.assertRandomCallsReturn(c, random.OneOf(s, kinds...), random.OneOf(s, names...))
					time.Sleep(s.UpTo(random.OneOf(s, 0, usualTimeout)))
				}

				s.assertGetsLockAfterFaults(c, random.OneOf(s, kinds...), random.OneOf(s, names...))
			})
		}

		s.breakAtRandom(faultPeriod)

		// A key that was left to expire would block the callers for a minute, far beyond this
		// bound.
		s.assertWithin(12*second, "the last waiter", callers.Wait)

		time.Sleep(longestDelay + 2*second) // for delayed requests, and the releases that follow them
		s.assertNoKeys(names)
	})
}

// assertNoKeys asserts that no master has a key for any slot of the named locks.
func (s *situation) assertNoKeys(names []string) {
	s.Helper()
	for i, master := range s.Masters {
		for _, name := range names {
			for slot := range plan.MaxSlots {
				value, life := master.Get(transport.SlotKey(name, slot))
				assert.Empty(s, value, "master %d keeps slot %d of %q for %v", i, slot, name, life)
			}
		}
	}
}

// assertRandomCallsReturn acquires, extends and releases a lock with random deadlines. The calls
// may fail, but each must return by its deadline, and pending extensions must return as soon as the
// lock is released.
func (s *situation) assertRandomCallsReturn(c *world.Client, k plan.Kind, name string) {
	var l *redlock.Lock
	err := s.assertMeetsRandomDeadline(c, "Acquire", name, func(ctx context.Context) (err error) {
		acquire := random.OneOf(s, c.Acquire, c.TryAcquire)
		timeout := random.OneOf(s, usualTimeout/3, usualTimeout)
		l, err = acquire(ctx, name, k.Option(), redlock.WithMasterTimeout(timeout))
		return err
	})
	if err != nil {
		return
	}
	s.checkGrant(c, k, l)

	var extensions sync.WaitGroup
	for range s.IntN(3) {
		extensions.Go(func() { s.assertMeetsRandomDeadline(c, "Extend", name, l.Extend) })
		time.Sleep(s.UpTo(usualTimeout))
	}

	s.assertMeetsRandomDeadline(c, "Release", name, l.Release)
	s.assertWithin(0, "Extend of a released lock", extensions.Wait)
}

// assertMeetsRandomDeadline runs call with a random timeout, asserts that it returns in time, and
// returns its error. The other arguments describe the call in the event log.
func (s *situation) assertMeetsRandomDeadline(
	c *world.Client, op, name string, call func(context.Context) error,
) (err error) {
	s.Helper()
	timeout := s.UpTo(random.OneOf(s, 5*ms, 5*usualTimeout))
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()

	s.assertWithin(timeout, op, func() { err = call(ctx) })
	s.Note(name, "%v: %s of %q with a timeout of %v returns %.200v", c, op, name, timeout, fmt.Sprint(err))
	return err
}

// assertGetsLockAfterFaults waits for a lock, checks the grant, and releases it.
func (s *situation) assertGetsLockAfterFaults(c *world.Client, k plan.Kind, name string) {
	s.Helper()
	l, err := c.Acquire(s.ctx, name, k.Option(), redlock.WithMaxWait(15*second))
	if assert.NoError(s, err, "after the faults") {
		s.checkGrant(c, k, l)
		l.Release(s.ctx) // assertNoKeys checks the outcome
	}
}

// A revoked job may keep working until it releases its lock or its last lease expires, so no other
// job may start before then. Each job checks this when it gets the lock, in assertJobRunsAlone.
func TestRevokeNeverAllowsTwoHoldersUnderRandomFaults(t *testing.T) {
	const lease, revocations = 6 * usualTimeout, 10
	onThreeToSixMasters(t, seeds(2), func(s *situation) {
		kinds := random.OneOf(s,
			[]plan.Kind{plan.Writer},
			[]plan.Kind{plan.TwoSlots},
			[]plan.Kind{plan.ThreeSlots},
			[]plan.Kind{plan.Reader, plan.Reader, plan.Writer},
		)
		clients := s.clientsWithin(4, random.OneOf(s, 2*ms, 20*ms), redlock.WithTTL(lease))
		operator := clients[0]
		workers := []*world.Client{clients[1], clients[2], clients[3], clients[1]} // one client runs two jobs

		ctx, cancel := context.WithCancel(s.ctx)
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { s.breakAtRandom(ctx) })

		var working sync.Map // the set of holders whose jobs are running
		for _, c := range workers {
			running.Go(func() {
				for ctx.Err() == nil {
					s.assertJobRunsAlone(ctx, c, random.OneOf(s, kinds...), lease, &working)
				}
			})
		}

		// Meanwhile, the operator revokes the holders that Status shows.
		for done := 0; done < revocations && world.Sleep(ctx, s.UpTo(usualTimeout)); {
			status, _ := operator.Status(ctx, "lock", redlock.WithSlots(kinds[0].Slots()))
			if len(status.Holders) == 0 {
				continue // the lock is free, or the faults made Status fail
			}
			done++
			time.Sleep(random.OneOf(s, 0, 0, 0, s.UpTo(2*lease))) // the status may be stale
			s.revokeUnderFaults(ctx, operator, status.Holders)
		}
	})
}

// revokeUnderFaults revokes the holders. It may fail, but only with ErrHeld or ErrNoQuorum.
func (s *situation) revokeUnderFaults(ctx context.Context, operator *world.Client, holders []redlock.Holder) {
	s.Helper()
	maxWait := random.OneOf(s, 0, redlock.NoLimit, redlock.NoLimit)
	err := operator.Revoke(ctx, holders, redlock.WithMaxWait(maxWait))

	if err != nil && !errors.Is(err, redlock.ErrHeld) {
		require.ErrorIs(s, err, redlock.ErrNoQuorum)
	}
}

// assertJobRunsAlone runs one job that may continue after it has lost its lock. It asserts that no
// conflicting job in working is still within its lease.
func (s *situation) assertJobRunsAlone(
	ctx context.Context, c *world.Client, k plan.Kind, lease time.Duration, working *sync.Map,
) {
	extendFor := random.OneOf(s, lease, redlock.NoLimit, redlock.NoLimit)
	opts := []redlock.Option{k.Option(), redlock.WithAutoExtend(extendFor)}
	if k != plan.Reader {
		opts = append(opts, redlock.WithMinHold(random.OneOf(s, 0, 0, lease)))
	}
	l, err := c.Acquire(ctx, "lock", opts...)
	if err != nil {
		return
	}
	s.checkGrant(c, k, l)

	for key := range working.Range {
		other := key.(holder)
		bothRead := k == plan.Reader && other.kind == plan.Reader
		if other.Slot() == l.Slot() && !bothRead {
			assert.LessOrEqual(s, other.Until(), time.Now(),
				"token %d was granted while token %d may work until %v",
				l.Token(), other.Token(), other.Until().Sub(s.Start))
		}
	}

	// Work until the job is done or the lock is lost, and sometimes for a while longer.
	working.Store(holder{l, k}, true)
	world.Sleep(l.Context(), random.OneOf(s, usualTimeout, 5*lease, 5*lease))
	time.Sleep(s.UpTo(random.OneOf(s, 0, lease)))
	working.Delete(holder{l, k})
	l.Release(s.ctx)
}

// longestDelay is the longest time for which breakAtRandom delays a request.
const longestDelay = 2 * second

// breakAtRandom changes the faults of random links many times a second. When ctx is done, it heals
// all links.
func (s *situation) breakAtRandom(ctx context.Context) {
	none, noReplies := simredis.Fault{}, simredis.Fault{HoldsReplies: true}
	heal := map[*simredis.Link]func(){}
	for world.Sleep(ctx, s.UpTo(usualTimeout)) {
		late := simredis.Fault{RequestDelay: usualTimeout + s.UpTo(longestDelay-usualTimeout)}
		c := random.OneOf(s, s.Clients...)
		f := random.OneOf(s, world.Refusal, world.Partition, noReplies, late, none, none, none)
		// Replace the faults of up to two of the client's links.
		for range 2 {
			master := s.IntN(len(s.Masters))
			if healEarlier := heal[c.Links[master]]; healEarlier != nil {
				healEarlier()
			}
			heal[c.Links[master]] = c.BreakLinks(f, master)
			s.Note(world.AllLocks, "%v, master %d: %+v", c, master, f)
		}
	}

	for _, end := range heal {
		end()
	}
}

// restartMasters restarts every master, which resets its uptime.
func (s *situation) restartMasters() {
	for _, master := range s.Masters {
		start := master.Stop()
		start()
	}
}
