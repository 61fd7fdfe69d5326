//go:build !race

package sim_test

import (
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

const jobTime = 200 * time.Millisecond

func TestJobsUseAllSlots(t *testing.T) { search(t, 6, jobsOnSlots) }

func TestJobsUseTheLargestNumberOfSlots(t *testing.T) {
	search(t, 1, func(w *world) { w.runJobs(1, redlock.MaxSlots, 2, 10*time.Millisecond) })
}

func TestCallersTakeSlotsThatBecomeFreeTogether(t *testing.T) { search(t, 10, slotsFreedTogether) }

func TestBusyClientLeavesASlotToAnother(t *testing.T) { search(t, 6, besideABusyClient) }

func jobsOnSlots(w *world) {
	w.runJobs(oneOf(w, 1, 1, 2, 5), 40, 5, oneOf(w, time.Millisecond, 10*time.Millisecond, 30*time.Millisecond))
}

// runJobs starts all jobs at once. A slot may be idle for a few round trips before each job.
func (w *world) runJobs(processes, slots, jobsPerSlot int, latency time.Duration) {
	clients, jobs := w.newClients(processes, latency), w.newGroup()
	for i := range slots * jobsPerSlot {
		jobs.Go(func() {
			l := clients[i%processes].takeSlot(slots)
			w.sleep(jobTime)
			l.Release(w.Context())
		})
	}
	jobs.Wait()
	w.Logf("%d jobs of %d clients on %d slots, round trips of up to %v: %v", slots*jobsPerSlot, processes, slots, 2*latency, w.elapsed())
	trips := time.Duration(4)
	if processes > 1 { // they compete for the free slots
		trips = 12
	}
	if w.elapsed() > time.Duration(jobsPerSlot)*(jobTime+trips*2*latency+5*time.Millisecond) {
		w.Fail()
	}
}

func (c *client) takeSlot(slots int, opts ...redlock.Option) *redlock.Lock {
	l, err := c.Acquire(c.world.Context(), "lock", append(opts, redlock.WithSlots(slots))...)
	must(c.world, err)
	c.world.grantedAs(kind(slots), l)
	return l
}

// In slotsFreedTogether, other clients release all slots at one moment, or their leases end. Until then, the waiters are quiet.
func slotsFreedTogether(w *world) {
	const slots, latency = 30, 5 * time.Millisecond
	holders, expires := w.newClients(oneOf(w, 1, 3), latency), w.IntN(2) == 0
	for i := range slots {
		if holder := holders[i%len(holders)]; expires {
			holder.takeSlot(slots, redlock.WithTTL((ttl - w.elapsed()).Truncate(time.Millisecond)))
		} else {
			l := holder.takeSlot(slots, redlock.WithTTL(2*ttl))
			w.clock.AfterFunc(ttl-w.elapsed(), func() { l.Release(w.Context()) })
		}
	}
	idleRounds := 0
	count := redlock.WithTrace(&redlock.Trace{RoundStarted: func(redlock.Op, string) {
		if w.elapsed() > ttl/4 && w.elapsed() < ttl-latency {
			idleRounds++
		}
	}})
	calls, processes := w.newGroup(), oneOf(w, 1, 2, 5)
	for range processes {
		c := w.newClient(latency)
		for range slots / processes {
			calls.Go(func() { c.takeSlot(slots, count) })
		}
	}
	calls.Wait()
	if late := w.elapsed() - ttl; late > time.Duration(4+4*processes)*2*latency || idleRounds > 0 {
		w.Errorf("%d clients had all slots after %v, and made %d attempts while none was free (expiry: %t)", processes, late, idleRounds, expires)
	}
}

// In besideABusyClient, a client near the masters always has callers that wait. With a minimum hold, its slots become free by expiry.
func besideABusyClient(w *world) {
	const slots = 8
	busy := w.newClient(time.Millisecond, redlock.WithMinHold(oneOf(w, 0, jobTime)))
	ld := load{group: w.newGroup()}
	for range 3 * slots {
		ld.add(busy, slots, 2*time.Second, jobTime*9/10, 4*jobTime)
	}
	w.sleep(w.upTo(time.Second))
	ld.add(w.newClient(oneOf(w, time.Millisecond, 10*time.Millisecond)), slots, 2*time.Second, time.Millisecond, 2*jobTime)
	ld.Wait()
}
