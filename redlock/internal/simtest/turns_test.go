package simtest

import (
	"context"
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

// These tests check how the lock passes from one waiting client to the next. Each runs in a situation,
// which is a set of simulated masters in virtual time with seeded random choices. A value that is
// repeated in OneOf is more likely to be chosen.
//
// A release reserves the lock for the first waiter, and wakes it. That client then has a turn, in
// which its own callers may reuse the lock. A client vanishes if its links break while it holds or
// waits. Clients from clientsOfAQuorum may be unable to reach a minority of the masters.

// Each client acquires the lock repeatedly. Whatever its wall clock shows, it never waits for more
// than two cycles, where a cycle is one turn of every client.
func TestWaitersTakeTurns(t *testing.T) {
	const trip = ms
	const turn = 25 * ms // maxTenure in package queue
	onThreeToSixMasters(t, always(2), func(s *situation) {
		var attempts, grants atomic.Int64
		// Attempts count only after the first grant, because all clients race for that one.
		countAttempts := onRound(func(op redlock.Op) {
			if op == transport.OpAcquire && grants.Load() > 0 {
				attempts.Add(1)
			}
		})
		hold := random.OneOf(s, 2*ms, 20*ms) // how long each call keeps the lock
		rest := random.OneOf(s, 0, 0, 10*ms) // the longest pause between calls
		clients := s.clientsOfAQuorum(random.OneOf(s, 2, 3, 10), trip)
		cycle := time.Duration(len(clients)) * (turn + hold + 4*trip)

		var loops sync.WaitGroup
		for _, c := range clients {
			c.LocalClock.Step(random.OneOf(s, 0, 24*time.Hour, -24*time.Hour))
			checkAndHold := func(_ context.Context, l *redlock.Lock) error {
				s.checkGrant(c, plan.Writer, l)
				grants.Add(1)
				time.Sleep(hold)
				return nil
			}
			loops.Go(func() {
				for s.Now() < max(3*cycle, second/2) && !s.Failed() {
					s.assertWithin(2*cycle, "Do", func() {
						err := c.Do(s.ctx, "lock", checkAndHold, countAttempts)
						assert.NoError(s, err)
					})
					time.Sleep(s.UpTo(rest))
				}
			})
		}
		loops.Wait()

		if rest == 0 {
			assert.LessOrEqual(s, attempts.Load(), grants.Load()*13/10, "at most 1.3 attempts per grant")
		}
	})
}

// A release during a minimum hold wakes the first waiter, but cannot reserve the lock for it. Here
// each hold expires before the distant waiter can react, so only its ticket keeps the busy client
// from taking the lock again.
func TestWaiterKeepsItsPlaceDuringAMinimumHold(t *testing.T) {
	const (
		minHold     = 200 * ms
		work        = minHold - 10*ms
		distantTrip = 30 * ms
		busyCallers = 8
	)
	job := func(context.Context, *redlock.Lock) error {
		time.Sleep(work)
		return nil
	}

	for _, k := range []plan.Kind{plan.Writer, plan.WithSlots(busyCallers / 2)} {
		t.Run(k.String(), func(t *testing.T) {
			onThreeMasters(t, seeds(1), func(s *situation) {
				busy, distant := s.clientAt(ms, redlock.WithMinHold(minHold), redlock.WithMaxWait(redlock.NoLimit)), s.clientAt(distantTrip)
				var loops sync.WaitGroup
				for range busyCallers {
					loops.Go(func() {
						for s.Now() < 5*minHold && !s.Failed() {
							assert.NoError(s, busy.Do(s.ctx, "lock", job, k.Option()))
						}
					})
				}
				time.Sleep(minHold / 10) // the busy client now has the lock

				s.assertWithin(2*minHold, "the distant client's call", func() {
					assert.NoError(s, distant.Do(s.ctx, "lock", world.NoWork, k.Option()))
				})
				loops.Wait()
			})
		})
	}
}

// The hold expires between the wakeup and the waiter's attempt. The waiter thus gets the lock
// without a handover, which would have removed its ticket.
func TestWaiterLeavesTheLineAfterAMinimumHold(t *testing.T) {
	const minHold, distantTrip = second, 30 * ms
	onThreeMasters(t, seeds(1), func(s *situation) {
		holder, distant := s.clientAt(ms), s.clientAt(distantTrip)
		l := s.mustAcquire(holder, plan.Writer, redlock.WithMinHold(minHold))
		time.AfterFunc(minHold-distantTrip/2, func() { assert.NoError(s, l.Release(s.ctx)) })

		s.mustAcquire(distant, plan.Writer, redlock.WithMinHold(minHold), redlock.WithMaxWait(redlock.NoLimit))
		time.Sleep(distantTrip) // the ticket is removed in the background

		status, err := holder.Status(s.ctx, "lock")
		require.NoError(s, err)
		assert.Zero(s, status.Waiters)
	})
}

// Whatever happens to the holder and the first waiter, the second waiter gets the lock without a
// backoff, which would take an hour.
func TestWaiterGetsTheLockSoonAfterItIsFree(t *testing.T) {
	const ttl, releaseAt = 3 * second, second
	onFourToSixMasters(t, always(8), func(s *situation) {
		clients := s.clientsOfAQuorum(3, nearTrip, redlock.WithRetry(time.Hour, time.Hour), redlock.WithTTL(ttl))
		holder, firstWaiter, secondWaiter := clients[0], clients[1], clients[2]
		minHold := random.OneOf(s, 0, 2*second)
		l := s.mustAcquire(holder, plan.Writer, redlock.WithMinHold(minHold))
		ctx, giveUp := context.WithCancel(s.ctx)
		defer giveUp()
		go firstWaiter.Do(ctx, "lock", world.NoWork)

		// The holder either releases the lock or lets it expire.
		freeAt := ttl
		if s.Percent(67) {
			freeAt = max(releaseAt, minHold)
			time.AfterFunc(releaseAt, func() { l.Release(s.ctx) })
		}

		// Choose what the first waiter does. If it gives up, that races with the release or the expiry.
		switch random.OneOf(s, "gives up", "is partitioned", "is partitioned", "takes its turn") {
		case "gives up":
			justBefore := random.OneOf(s, releaseAt, freeAt) - nearTrip
			time.AfterFunc(justBefore+s.UpTo(3*nearTrip), giveUp)
		case "is partitioned":
			time.AfterFunc(releaseAt/2, func() {
				firstWaiter.BreakLinks(random.OneOf(s, world.Partition, world.Refusal))
			})
		}

		time.Sleep(100 * ms) // for the first waiter to join the queue
		require.NoError(s, secondWaiter.Do(s.ctx, "lock", world.NoWork))

		assert.LessOrEqual(s, s.Now()-freeAt, 200*ms, "time for which the lock was free")
	})
}

func TestWaiterIsQuietWhileTheLockIsHeld(t *testing.T) {
	onFiveMasters(t, seeds(1), func(s *situation) {
		clients := s.clientsOfAQuorum(4, nearTrip,
			redlock.WithAutoExtend(redlock.NoLimit), redlock.WithMaxWait(time.Minute))

		// One client wins, and the others wait for a minute.
		var calls sync.WaitGroup
		for _, c := range clients {
			calls.Go(func() { c.Acquire(s.ctx, "lock") })
		}
		calls.Wait()

		const reachable = 4 // clientsOfAQuorum never cuts off the last master
		for _, c := range clients {
			assert.LessOrEqual(s, c.Links[reachable].Requests("lock"), 30, "requests of %v in a minute", c)
		}
	})
}

// During its turn, a client releases the lock without waking the waiters, and then never asks again.
// Its turn must still end, whether or not it is closed, so that all clients finish within a second.
func TestTurnEndsIfNoCallerComesBack(t *testing.T) {
	onFiveMasters(t, seeds(3), func(s *situation) {
		var loops sync.WaitGroup
		for _, c := range s.clientsOfAQuorum(3, ms) {
			loops.Go(func() {
				calls := 2 + s.IntN(10)
				for range calls {
					assert.NoError(s, c.Do(s.ctx, "lock", world.NoWork))
				}
				if s.Percent(50) {
					c.Close()
				}
			})
		}

		s.assertWithin(second, "the last client", loops.Wait)
	})
}

// The callers of one client need a few round trips together, not one each. Readers must wait for the
// writer's release. With slots, the writer occupies only the first, so no caller may wait.
func TestCallersOfOneClientEnterTogether(t *testing.T) {
	const callers, trip, releaseAt = 30, 10 * ms, second
	tests := []struct {
		kind           plan.Kind
		writerReleases bool
		maxWait        time.Duration
	}{
		{kind: plan.Reader, writerReleases: true, maxWait: releaseAt + 6*trip},
		{kind: plan.WithSlots(callers + 10), writerReleases: false, maxWait: 0},
	}
	for _, tt := range tests {
		t.Run(tt.kind.String(), func(t *testing.T) {
			onMasters(t, []int{3, 5}, seeds(1), func(s *situation) {
				c := s.clientWithin(trip)
				l := s.mustAcquire(c, plan.Writer)
				if tt.writerReleases {
					time.AfterFunc(releaseAt, func() { l.Release(s.ctx) })
				}

				var calls sync.WaitGroup
				for range callers {
					calls.Go(func() { s.assertAcquires(c, tt.kind, redlock.WithMaxWait(tt.maxWait)) })
				}
				calls.Wait()
			})
		})
	}
}

func TestAcquireReportsAContextThatEndsDuringARefusal(t *testing.T) {
	onFiveMasters(t, seeds(1), func(s *situation) {
		c, holder := s.nearClient(), s.nearClient()
		s.mustAcquire(holder, plan.Writer)   // blocks readers, and occupies the first slot
		s.mustAcquire(holder, plan.TwoSlots) // takes the second slot

		for _, k := range []plan.Kind{plan.Reader, plan.TwoSlots} {
			ctx, cancel := context.WithCancel(s.ctx)
			defer cancel()
			cancelOnRefusal := redlock.WithTrace(&redlock.Trace{Refused: func(string, error) { cancel() }})

			_, err := c.Acquire(ctx, "lock", k.Option(), cancelOnRefusal)

			require.ErrorIs(s, err, context.Canceled, "%v", k)
			require.ErrorIs(s, err, redlock.ErrHeld, "%v", k)
		}
	})
}

// Holders and waiters stop without a release. The others wait for at most a lease and their turn.
func TestWaitersOutlastClientsThatStop(t *testing.T) {
	onThreeToSixMasters(t, seeds(1), func(s *situation) {
		kinds := random.OneOf(s,
			[]plan.Kind{plan.ThreeSlots},
			[]plan.Kind{plan.Reader, plan.Reader, plan.Writer},
		)
		clients := s.clientsOfAQuorum(12, nearTrip, redlock.WithTTL(second))

		w := workload{situation: s}
		for i, c := range clients {
			k := random.OneOf(s, kinds...)
			survives := i%2 == 0
			if survives {
				w.assertServed(c, loop{kind: k, until: 2 * second, hold: 100 * ms, maxWait: 10 * second})
			} else {
				time.AfterFunc(s.UpTo(second/2), func() { c.Acquire(s.ctx, "lock", k.Option()) })
				time.AfterFunc(s.UpTo(second), func() { c.BreakLinks(random.OneOf(s, world.Partition, world.Refusal)) })
			}
		}
		w.callers.Wait()
	})
}

func TestVanishedWaitersAreSkipped(t *testing.T) {
	const vanishedWaiters = 8
	onFiveMasters(t, seeds(3), func(s *situation) { s.skipVanished(vanishedWaiters) })
}

// skipVanished queues waiters, all but three of which then vanish. The holder releases the lock, or
// vanishes too. Each survivor must get the lock within a second after it becomes free. If the
// holder exits right after its release, one more lease is allowed.
func (s *situation) skipVanished(vanished int) {
	const lease, survivors = 3 * second, 3
	trip, fault := random.OneOf(s, 2*ms, 40*ms), random.OneOf(s, world.Partition, world.Partition, world.Refusal)
	kinds := random.OneOf(s,
		[]plan.Kind{plan.Writer},
		[]plan.Kind{plan.TwoSlots},
		[]plan.Kind{plan.Writer, plan.Reader},
	)
	clients := s.clientsWithin(1+vanished+survivors, trip, redlock.WithTTL(lease),
		redlock.WithAutoExtend(redlock.NoLimit))
	holder, waiters := clients[0], clients[1:]
	var locks []*redlock.Lock
	for range kinds[0].Slots() {
		locks = append(locks, s.mustAcquire(holder, kinds[0]))
	}

	// Queue the waiters, 10 ms apart.
	handover := handoverTimer{s: s}
	var vanishing []*world.Client
	var calls sync.WaitGroup
	survivorPlaces := []int{
		random.OneOf(s, 0, vanished+1), // first, or second to last
		1 + s.IntN(vanished),           // somewhere in the middle
		vanished + 2,                   // last
	}
	s.Note("lock", "kinds %v, survivors at %v, round trips of up to %v", kinds, survivorPlaces, trip)
	for place, c := range waiters {
		k := random.OneOf(s, kinds...)
		if slices.Contains(survivorPlaces, place) {
			calls.Go(func() {
				err := c.Do(s.ctx, "lock", world.NoWork, k.Option(), redlock.WithMaxWait(time.Minute))
				assert.NoError(s, err, "waiter %d", place)
				handover.assertServedWithin(second, place)
			})
		} else {
			vanishing = append(vanishing, c)
			go c.Acquire(s.ctx, "lock", k.Option())
		}
		time.Sleep(10 * ms)
	}

	// All but the survivors vanish.
	time.Sleep(second + s.UpTo(lease))
	for _, c := range vanishing {
		c.BreakLinks(fault)
	}

	// The holder gives up the lock in one of three ways.
	handover.freeIn(lease) // at the latest
	end := random.OneOf(s, "vanishes", "releases", "exits")
	s.Note("lock", "%d waiters vanish (%+v), and the holder %s", vanished, fault, end)
	switch end {
	case "vanishes":
		holder.BreakLinks(fault)
	case "exits":
		s.mustReleaseEach(locks)
		holder.Close()
	case "releases":
		s.mustReleaseEach(locks)
		handover.freeIn(0)
	}

	calls.Wait()
}

// Two readers of one client share an entry on the masters. The second prolongs the entry and leaves,
// and the first never releases. When the first reader's lease expires, the client releases the entry.
// The writer must then get past four vanished waiters within a second.
func TestVanishedWaitersAreSkippedBehindAnExpiredReader(t *testing.T) {
	const lease = 2 * second
	onFiveMasters(t, seeds(2), func(s *situation) {
		readers := s.nearClient(redlock.WithTTL(lease))
		vanishing := s.clientsWithin(4, nearTrip)
		c := s.nearClient()
		s.mustAcquire(readers, plan.Reader)
		time.Sleep(lease / 2)
		require.NoError(s, readers.Do(s.ctx, "lock", world.NoWork, redlock.WithShared()))

		s.waitAndVanish(vanishing, 50*ms)
		time.Sleep(s.UpTo(lease / 3))

		const deadline = lease + second // since the start of the test
		s.assertWithin(deadline-s.Now(), "Acquire", func() { s.mustAcquire(c, plan.Writer) })
	})
}

// The reservation of a distant waiter is so long that it is overdue only after the first check.
func TestVanishedWaitersWithLongRoundTripsAreSkipped(t *testing.T) {
	const releaseAfter, timeToSkip = second, second
	onFiveMasters(t, seeds(1), func(s *situation) {
		longTrip := func() time.Duration { return usualTimeout + 20*ms }
		vanishing := s.addClients(3, longTrip, redlock.WithMasterTimeout(2*usualTimeout))
		holder, c := s.nearClient(), s.nearClient()
		l := s.mustAcquire(holder, plan.Writer)
		s.waitAndVanish(vanishing, second)

		time.AfterFunc(releaseAfter, func() { l.Release(s.ctx) })
		s.assertWithin(releaseAfter+timeToSkip, "Acquire", func() { s.mustAcquire(c, plan.Writer) })
	})
}

// Release fails while the holder's links are down, and the client repeats it in the background. That
// repeated release must wake the waiter, which would otherwise sleep for another 3 s.
func TestRepeatedReleaseHandsTheLockOver(t *testing.T) {
	onThreeMasters(t, seeds(1), func(s *situation) {
		holder, c := s.nearClient(), s.nearClient()
		l := s.mustAcquire(holder, plan.Writer)

		time.AfterFunc(second/2, func() {
			heal := holder.BreakLinks(world.Refusal)
			assert.ErrorIs(s, l.Release(s.ctx), redlock.ErrNoQuorum)
			heal()
		})

		s.assertWithin(2*second, "Acquire", func() { s.mustAcquire(c, plan.Writer) })
	})
}

// However long an outage has lasted, the subscriptions are back 5 s after it. The waiter retries only
// once a second, so a grant within 20 ms of the release shows that a message woke it.
func TestWaiterIsWokenAgainAfterALongOutage(t *testing.T) {
	const outage, timeToResubscribe = 2 * time.Minute, 5 * second
	onThreeMasters(t, seeds(2), func(s *situation) {
		holder, c := s.nearClient(), s.nearClient()
		l := s.mustAcquire(holder, plan.Writer, redlock.WithTTL(2*outage))
		var call sync.WaitGroup
		call.Go(func() { s.assertAcquires(c, plan.Writer, redlock.WithRetry(second, second)) })
		time.Sleep(second)

		heal := c.BreakLinks(world.Refusal)
		time.Sleep(outage)
		heal()
		time.Sleep(timeToResubscribe + s.UpTo(second))

		require.NoError(s, l.Release(s.ctx))
		s.assertWithin(20*ms, "Acquire", call.Wait)
	})
}

// A handoverTimer measures how long a free lock takes to reach each of its waiters.
type handoverTimer struct {
	s      *situation
	mu     sync.Mutex
	freeAt time.Duration
}

// freeIn records that the lock becomes free after d.
func (h *handoverTimer) freeIn(d time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.freeAt = h.s.Now() + d
}

// assertServedWithin checks the delay of a waiter that has just had the lock, and restarts the
// measurement for the next one.
func (h *handoverTimer) assertServedWithin(bound time.Duration, waiter int) {
	h.s.Helper()
	h.mu.Lock()
	defer h.mu.Unlock()
	assert.LessOrEqual(h.s, h.s.Now()-h.freeAt, bound, "delay of waiter %d", waiter)
	h.freeAt = max(h.freeAt, h.s.Now())
}

// mustReleaseEach releases the locks one after another.
func (s *situation) mustReleaseEach(locks []*redlock.Lock) {
	s.Helper()
	for _, l := range locks {
		require.NoError(s, l.Release(s.ctx))
	}
}

// waitAndVanish makes each client in turn wait for the lock, and partitions it after the given
// time. Its connections stay open.
func (s *situation) waitAndVanish(clients []*world.Client, after time.Duration) {
	for _, c := range clients {
		go c.Acquire(s.ctx, "lock")
		time.Sleep(after)
		c.BreakLinks(world.Partition)
	}
}
