package simtest

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/random"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/world"
)

// A lock with n slots admits n holders at once. These tests check that waiters take free slots
// promptly and fairly.
//
// Each test runs in a situation, a simulated cluster in virtual time. By default, its clients have
// a TTL of 10 s (usualTTL) and a master timeout of 100 ms (usualTimeout). assertServed starts a
// caller that acquires the lock in a loop, and fails the test if any call waits longer than
// maxWait.

// jobTime is how long a job holds its slot.
const jobTime = 200 * ms

func TestWaitersTakeSlotsInTurn(t *testing.T) {
	onThreeToSixMasters(t, seeds(1), func(s *situation) {
		clientCount := random.OneOf(s, 10, 4, 1)
		s.shareSlots(clientCount, second)
	})
}

// minBusySlots is how many of three contended slots must be held on average. A slot is idle during
// each handover, so 80 % is enough.
const minBusySlots = 0.8 * 3

// With two of five masters down, a grant needs all of the other three, but they sometimes reserve
// different slots for the same waiter. In rare runs that waiter then oversleeps its reservations,
// which leaves two slots idle for about 0.3 s. One such delay is acceptable, but it is a large part
// of so short a run. So minBusySlots applies to the mean of the seeds, which catches a client that
// is often slow. Each seed has a floor that allows for one delay, which catches a longer stall.
func TestWaitersKeepSlotsBusyOnABareQuorum(t *testing.T) {
	const (
		callers, runs    = 5, 6
		length           = second
		idleSlots, delay = 2, 300 * ms
	)
	floor := minBusySlots - idleSlots*delay.Seconds()/length.Seconds()

	var sum, completed float64
	onFiveMasters(t, seeds(runs), func(s *situation) {
		clients := s.clientsWithin(4, ms)
		for _, c := range clients {
			c.BreakLinks(world.Partition, 0, 1)
		}

		busy := s.assertSlotsAreShared(clients, callers, length)

		assert.GreaterOrEqual(s, busy, floor, "average number of busy slots")
		sum += busy
		completed++
	})

	// With -run, in make test or with the race detector, there can be too few seeds to average out a delay.
	if completed >= runs {
		assert.GreaterOrEqual(t, sum/completed, minBusySlots, "busy slots, as the mean of %v seeds", completed)
	}
}

// shareSlots runs assertSlotsAreShared on new clients, with more callers than slots. It also asserts
// that the slots are seldom idle.
func (s *situation) shareSlots(clientCount int, length time.Duration) {
	clients := s.clientsOfAQuorum(clientCount, ms)
	callers := max(clientCount, random.OneOf(s, 5, 8))
	busy := s.assertSlotsAreShared(clients, callers, length)
	assert.GreaterOrEqual(s, busy, minBusySlots, "average number of busy slots")
}

// assertSlotsAreShared makes callers compete for three slots. It asserts that no caller waits much
// longer than two turns of all callers, and that few attempts fail. It returns the average number of
// busy slots.
func (s *situation) assertSlotsAreShared(clients []*world.Client, callers int, length time.Duration) float64 {
	const (
		slots               = 3
		hold                = 20 * ms
		maxAttemptsPerGrant = 2.5
	)
	maxWait := time.Duration(callers)*2*hold/slots + 2*usualTimeout

	w := workload{situation: s}
	for i := range callers {
		c := clients[i%len(clients)]
		w.assertServed(c, loop{kind: plan.WithSlots(slots), until: length, hold: hold, maxWait: maxWait})
	}
	w.callers.Wait()

	attempts := float64(w.attempts.Load()) / float64(w.grants.Load())
	busy := float64(w.held.Load()) / float64(s.Now())
	s.Logf("%d callers in %d clients: %.2f attempts per grant, %.2f slots busy", callers, len(clients), attempts, busy)
	assert.LessOrEqual(s, attempts, maxAttemptsPerGrant, "attempts per grant")
	return busy
}

func TestJobsUseAllSlots(t *testing.T) {
	onFiveMasters(t, seeds(2), func(s *situation) {
		s.runJobs(jobBatch{clients: 1, slots: 10, jobsPerSlot: 3, trip: random.OneOf(s, 2*ms, 20*ms, 60*ms)})
	})
}

// A jobBatch describes jobs that share the slots of one lock.
type jobBatch struct {
	clients, slots, jobsPerSlot int
	trip                        time.Duration // the longest round trip
}

// allowedTime returns how long the whole batch may take.
func (b jobBatch) allowedTime() time.Duration {
	const margin = 5 * ms
	if b.clients > 1 {
		// Clients compete for the free slots, so a slot may get one job more than the average.
		return time.Duration(b.jobsPerSlot+1) * (jobTime + 12*b.trip + margin)
	}
	return time.Duration(b.jobsPerSlot) * (jobTime + 4*b.trip + margin)
}

// runJobs starts all jobs at once, and asserts that a slot is idle for only a few round trips per job.
func (s *situation) runJobs(b jobBatch) {
	clients := s.clientsOfAQuorum(b.clients, b.trip)

	var jobs sync.WaitGroup
	for i := range b.slots * b.jobsPerSlot {
		jobs.Go(func() {
			l := s.assertAcquires(clients[i%b.clients], plan.WithSlots(b.slots))
			if l == nil {
				return
			}
			time.Sleep(jobTime)
			l.Release(s.ctx)
		})
	}

	s.assertWithin(b.allowedTime(), "the last job", jobs.Wait)
	s.Logf("%d jobs of %d clients on %d slots, round trips of up to %v: %v",
		b.slots*b.jobsPerSlot, b.clients, b.slots, b.trip, s.Now())
}

func TestCallersTakeSlotsThatBecomeFreeTogether(t *testing.T) {
	const slots = 10
	onFiveMasters(t, seeds(1), func(s *situation) { s.freeSlotsTogether(slots) })
}

// freeSlotsTogether frees all slots at the same moment, by release or by expiry. It asserts that
// the waiters make no attempts until then, and take all slots within a few round trips.
func (s *situation) freeSlotsTogether(slots int) {
	const (
		trip       = 10 * ms
		freeAt     = usualTTL   // when all slots become free
		quietFrom  = freeAt / 4 // the waiters have made their first attempts by then
		quietUntil = freeAt - trip/2
	)
	waiters := s.clientsWithin(random.OneOf(s, 1, 2, 5), trip)
	holders := s.clientsOfAQuorum(random.OneOf(s, 1, 3), trip)

	// Fill all slots until freeAt.
	expires := s.Percent(50)
	for i := range slots {
		holder := holders[i%len(holders)]
		if expires {
			s.mustAcquire(holder, plan.WithSlots(slots), redlock.WithTTL((freeAt - s.Now()).Truncate(ms)))
		} else {
			l := s.mustAcquire(holder, plan.WithSlots(slots), redlock.WithTTL(2*usualTTL))
			time.AfterFunc(freeAt-s.Now(), func() { l.Release(s.ctx) })
		}
	}

	// Start one waiter per slot, and count the rounds that they send while they should be quiet.
	var idleRounds atomic.Int64
	countIdleRounds := onRound(func(redlock.Op) {
		if s.Now() > quietFrom && s.Now() < quietUntil {
			idleRounds.Add(1)
		}
	})
	var calls sync.WaitGroup
	for i := range slots {
		calls.Go(func() { s.assertAcquires(waiters[i%len(waiters)], plan.WithSlots(slots), countIdleRounds) })
	}
	calls.Wait()

	allowed := time.Duration(4+4*len(waiters)) * trip // four round trips, and four more per client
	assert.LessOrEqual(s, s.Now()-freeAt, allowed, "delay of %d clients (expiry: %t)", len(waiters), expires)
	assert.Zero(s, idleRounds.Load(), "attempts while no slot was free (expiry: %t)", expires)
}

// The busy client has three callers per slot, so it could pass the slots among them indefinitely.
// The other client must still get one within the time of two jobs. With a minimum hold, the slots
// become free by expiry instead of by release.
func TestBusyClientLeavesASlotToAnother(t *testing.T) {
	const slots = 8
	onThreeToSixMasters(t, seeds(1), func(s *situation) {
		busy := s.nearClient(redlock.WithMinHold(random.OneOf(s, 0, jobTime)), redlock.WithMaxWait(redlock.NoLimit))
		other := s.clientWithin(random.OneOf(s, 2*ms, 20*ms))
		w := workload{situation: s}
		for range 3 * slots {
			w.assertServed(busy, loop{
				kind:    plan.WithSlots(slots),
				until:   6 * jobTime,
				hold:    jobTime * 9 / 10,
				maxWait: 4 * jobTime,
			})
		}

		time.Sleep(s.UpTo(3 * jobTime))
		w.assertServed(other, loop{
			kind:    plan.WithSlots(slots),
			until:   s.Now() + jobTime/2,
			hold:    ms,
			maxWait: 2 * jobTime,
		})
		w.callers.Wait()
	})
}

// Only the first caller in a client's queue waits on the masters. When it gets a slot, it offers
// the other free slots to the callers behind it. Here the second caller, by then at the front,
// gives up while it asks for such a slot.
func TestCallerThatGivesUpAnOfferedSlotLeavesTheQueue(t *testing.T) {
	onThreeMasters(t, seeds(1), func(s *situation) {
		c, holder := s.clientAt(10*ms), s.clientAt(ms)
		held := []*redlock.Lock{s.mustAcquire(holder, plan.TwoSlots), s.mustAcquire(holder, plan.TwoSlots)}

		var calls sync.WaitGroup
		calls.Go(func() { s.assertAcquires(c, plan.TwoSlots) })
		time.Sleep(second)

		// The second caller gives up as soon as it asks the masters.
		ctx, giveUp := context.WithCancel(s.ctx)
		defer giveUp()
		giveUpAtFirstRound := onRound(func(redlock.Op) { giveUp() })
		calls.Go(func() {
			_, err := c.Acquire(ctx, "lock", plan.TwoSlots.Option(), giveUpAtFirstRound)
			assert.ErrorIs(s, err, context.Canceled)
		})
		time.Sleep(second)

		// The first caller takes one of the freed slots, and offers the other to the second.
		s.mustReleaseEach(held)
		calls.Wait()
		time.Sleep(second)

		// A third caller gets the remaining slot only if the second one has left the queue.
		s.mustAcquire(c, plan.TwoSlots, redlock.WithMaxWait(second))
	})
}
