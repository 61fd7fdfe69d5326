package simtest

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
)

const jobTime = 200 * ms

func TestWaitersTakeSlotsInTurn(t *testing.T) {
	onThreeToSixMasters(t, 1, func(s *situation) { s.shareSlots(oneOf(s, 10, 4, 1), second) })
}

// The remaining masters sometimes reserve different slots for a waiter.
func TestWaitersKeepSlotsBusyOnABareQuorum(t *testing.T) {
	onFiveMasters(t, 6, func(s *situation) {
		clients := s.clientsWithin(4, ms)
		for _, c := range clients {
			c.breakLinks(partition, 0, 1)
		}
		s.shareSlotsAmong(clients, 5, second)
	})
}

func (s *situation) shareSlots(processes int, length time.Duration) {
	s.shareSlotsAmong(s.clientsOfAQuorum(processes, ms), max(processes, oneOf(s, 5, 8)), length)
}

// In shareSlotsAmong, no caller waits for more than twice the holds of all, and the slots are seldom idle.
func (s *situation) shareSlotsAmong(clients []*client, callers int, length time.Duration) {
	const slots, hold = 3, 20 * ms
	w, processes := workload{situation: s}, len(clients)
	for i := range callers {
		w.add(clients[i%processes], slots, length, hold, time.Duration(callers)*2*hold/slots+2*usualTimeout)
	}
	w.callers.Wait()
	attempts, busy := float64(w.attempts.Load())/float64(w.grants.Load()), float64(w.held.Load())/float64(s.now())
	if s.Logf("%d callers in %d clients: %.2f attempts per grant, %.2f slots busy", callers, processes, attempts, busy); attempts > 2.5 || busy < 2.4 {
		s.Fail()
	}
}

func TestJobsUseAllSlots(t *testing.T) {
	onFiveMasters(t, 2, func(s *situation) { s.runJobs(1, 10, 3, oneOf(s, 2*ms, 20*ms, 60*ms)) })
}

// runJobs starts all jobs at once. A slot may be idle for a few round trips before each job.
func (s *situation) runJobs(processes, slots, jobsPerSlot int, trip time.Duration) {
	clients := s.clientsOfAQuorum(processes, trip)
	var jobs sync.WaitGroup
	for i := range slots * jobsPerSlot {
		jobs.Go(func() {
			l := s.mustAcquire(clients[i%processes], kind(slots))
			time.Sleep(jobTime)
			l.Release(s.ctx)
		})
	}
	trips, longestRow := time.Duration(4), jobsPerSlot
	if processes > 1 { // they compete for the free slots, so one slot may get a job more than the average
		trips, longestRow = 12, jobsPerSlot+1
	}
	s.assertWithin(time.Duration(longestRow)*(jobTime+trips*trip+5*ms), "the last job", jobs.Wait)
	s.Logf("%d jobs of %d clients on %d slots, round trips of up to %v: %v", slots*jobsPerSlot, processes, slots, trip, s.now())
}

func TestCallersTakeSlotsThatBecomeFreeTogether(t *testing.T) {
	onFiveMasters(t, 1, func(s *situation) { s.freeSlotsTogether(10) })
}

// In freeSlotsTogether, other clients release all slots at one moment, or their leases end. Until then, the waiters are quiet.
func (s *situation) freeSlotsTogether(slots int) {
	const trip = 10 * ms
	waiters := s.clientsWithin(oneOf(s, 1, 2, 5), trip)
	holders, expires := s.clientsOfAQuorum(oneOf(s, 1, 3), trip), s.percent(50)
	for i := range slots {
		if holder := holders[i%len(holders)]; expires {
			s.mustAcquire(holder, kind(slots), redlock.WithTTL((usualTTL - s.now()).Truncate(ms)))
		} else {
			l := s.mustAcquire(holder, kind(slots), redlock.WithTTL(2*usualTTL))
			time.AfterFunc(usualTTL-s.now(), func() { l.Release(s.ctx) })
		}
	}
	var idleRounds atomic.Int64
	count := onRound(func(redlock.Op) {
		if s.now() > usualTTL/4 && s.now() < usualTTL-trip/2 {
			idleRounds.Add(1)
		}
	})
	var calls sync.WaitGroup
	for i := range slots {
		calls.Go(func() { s.mustAcquire(waiters[i%len(waiters)], kind(slots), count) })
	}
	calls.Wait()
	if late := s.now() - usualTTL; late > time.Duration(4+4*len(waiters))*trip || idleRounds.Load() > 0 {
		s.Errorf("%d clients had all slots after %v, and made %d attempts while none was free (expiry: %t)", len(waiters), late, idleRounds.Load(), expires)
	}
}

// A client near the masters always has callers that wait. With a minimum hold, its slots become free by expiry.
func TestBusyClientLeavesASlotToAnother(t *testing.T) {
	const slots = 8
	onThreeToSixMasters(t, 1, func(s *situation) {
		busy, other := s.nearClient(redlock.WithMinHold(oneOf(s, 0, jobTime))), s.clientsWithin(1, oneOf(s, 2*ms, 20*ms))[0]
		w := workload{situation: s}
		for range 3 * slots {
			w.add(busy, slots, 6*jobTime, jobTime*9/10, 4*jobTime)
		}
		time.Sleep(s.upTo(3 * jobTime))
		w.add(other, slots, s.now()+jobTime/2, ms, 2*jobTime)
		w.callers.Wait()
	})
}

// The second caller is at the front of the queue when it asks for the slot that the first one has offered.
func TestCallerThatGivesUpAnOfferedSlotLeavesTheQueue(t *testing.T) {
	onMasters(t, []int{3}, 1, func(s *situation) {
		const slots kind = 2
		c, holder := s.clientAt(10*ms), s.clientAt(ms)
		held := []*redlock.Lock{s.mustAcquire(holder, slots), s.mustAcquire(holder, slots)}
		var calls sync.WaitGroup
		calls.Go(func() { s.mustAcquire(c, slots) })
		time.Sleep(second)
		ctx, giveUp := context.WithCancel(s.ctx)
		defer giveUp()
		calls.Go(func() {
			_, err := c.Acquire(ctx, "lock", slots.option(), onRound(func(redlock.Op) { giveUp() }))
			testenv.ErrorIs(s, err, context.Canceled)
		})
		time.Sleep(second)
		for _, l := range held {
			must(s, l.Release(s.ctx))
		}
		calls.Wait()
		time.Sleep(second)
		s.mustAcquire(c, slots, redlock.WithMaxWait(second))
	})
}
