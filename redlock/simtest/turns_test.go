package simtest

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// Each client takes the lock again and again, whatever its wall clock shows. None waits for more than twice the turns of all.
func TestWaitersTakeTurns(t *testing.T) {
	const trip, turn = ms, 25 * ms
	onThreeToSixMasters(t, 2, func(s *situation) {
		var attempts, grants atomic.Int64
		count := onRound(func(op redlock.Op) {
			if op == transport.OpAcquire && grants.Load() > 0 {
				attempts.Add(1)
			}
		})
		hold, rest := oneOf(s, 2*ms, 20*ms), oneOf(s, 0, 0, 10*ms)
		clients := s.clientsOfAQuorum(oneOf(s, 2, 3, 10), trip)
		share := time.Duration(len(clients)) * (turn + hold + 4*trip)
		var loops sync.WaitGroup
		for _, c := range clients {
			c.clock.Step(oneOf(s, 0, 24*time.Hour, -24*time.Hour))
			work := func(_ context.Context, l *redlock.Lock) error {
				s.checkGrant(c, writer, l)
				grants.Add(1)
				time.Sleep(hold)
				return nil
			}
			loops.Go(func() {
				for s.now() < max(3*share, second/2) {
					s.assertWithin(2*share, "Do", func() { must(s, c.Do(s.ctx, "lock", work, count)) })
					time.Sleep(s.upTo(rest))
				}
			})
		}
		if loops.Wait(); rest == 0 && attempts.Load() > grants.Load()*13/10 {
			s.Errorf("%d attempts for %d grants", attempts.Load(), grants.Load())
		}
	})
}

// The holder and the first waiter end in any way. The second waiter gets the lock without a backoff.
func TestWaiterGetsTheLockSoonAfterItIsFree(t *testing.T) {
	onFourToSixMasters(t, 8, func(s *situation) {
		clients := s.clientsOfAQuorum(3, 2*ms, redlock.WithRetry(time.Hour, time.Hour), redlock.WithTTL(3*second))
		minHold, free := oneOf(s, 0, 2*second), 3*second
		l := s.mustAcquire(clients[0], writer, redlock.WithMinHold(minHold))
		ctx, giveUp := context.WithCancel(s.ctx)
		defer giveUp()
		go clients[1].Do(ctx, "lock", noWork)
		if s.percent(67) {
			free = max(second, minHold)
			time.AfterFunc(second, func() { l.Release(s.ctx) })
		}
		switch s.intn(4) {
		case 0:
			time.AfterFunc(oneOf(s, second, free)-2*ms+s.upTo(6*ms), giveUp)
		case 1, 2:
			time.AfterFunc(second/2, func() { clients[1].breakLinks(oneOf(s, partition, refusal)) })
		}
		time.Sleep(100 * ms)
		must(s, clients[2].Do(s.ctx, "lock", noWork))
		if late := s.now() - free; late > 200*ms {
			s.Errorf("the lock was free for %v", late)
		}
	})
}

func TestWaiterIsQuietWhileTheLockIsHeld(t *testing.T) {
	onFiveMasters(t, 1, func(s *situation) {
		var calls sync.WaitGroup
		for _, c := range s.clientsOfAQuorum(4, 2*ms, redlock.WithAutoExtend(redlock.NoLimit), redlock.WithMaxWait(time.Minute)) {
			calls.Go(func() { c.Acquire(s.ctx, "lock") })
		}
		calls.Wait()
		for _, c := range s.clients {
			if n := c.links[4].Requests("lock"); n > 30 {
				s.Errorf("%v sends %d requests in a minute", c, n)
			}
		}
	})
}

// A process in its turn releases without a message, and then does not come back.
func TestTurnEndsIfNoCallerComesBack(t *testing.T) {
	onFiveMasters(t, 3, func(s *situation) {
		var loops sync.WaitGroup
		for _, c := range s.clientsOfAQuorum(3, ms) {
			loops.Go(func() {
				for range 2 + s.intn(10) {
					must(s, c.Do(s.ctx, "lock", noWork))
				}
				if s.percent(50) {
					c.Close()
				}
			})
		}
		s.assertWithin(second, "the last client", loops.Wait)
	})
}

// The callers of one client need a few round trips together, not one each. Readers first wait for a writer.
func TestCallersOfOneClientEnterTogether(t *testing.T) {
	for _, k := range []kind{reader, 40} {
		onMasters(t, []int{3, 5}, 1, func(s *situation) {
			c, maxWait := s.clientsWithin(1, 10*ms)[0], time.Duration(0)
			if l := s.mustAcquire(c, writer); k == reader {
				time.AfterFunc(second, func() { l.Release(s.ctx) })
				maxWait = second + 60*ms
			}
			var calls sync.WaitGroup
			for range 30 {
				calls.Go(func() { s.mustAcquire(c, k, redlock.WithMaxWait(maxWait)) })
			}
			calls.Wait()
		})
	}
}

func TestAcquireReportsAContextThatEndsDuringARefusal(t *testing.T) {
	onFiveMasters(t, 1, func(s *situation) {
		c, holder := s.nearClient(), s.nearClient()
		s.mustAcquire(holder, writer)
		s.mustAcquire(holder, 2)
		for _, k := range []kind{reader, 2} {
			ctx, cancel := context.WithCancel(s.ctx)
			defer cancel()
			_, err := c.Acquire(ctx, "lock", k.option(), redlock.WithTrace(&redlock.Trace{Refused: func(string, error) { cancel() }}))
			testenv.ErrorIs(s, err, context.Canceled, redlock.ErrHeld)
		}
	})
}

// Holders and waiters stop without a release. The others wait for at most a lease and their turn.
func TestWaitersOutlastClientsThatStop(t *testing.T) {
	onThreeToSixMasters(t, 1, func(s *situation) {
		kinds, w := oneOf(s, []kind{3}, []kind{reader, reader, writer}), workload{situation: s}
		for i, c := range s.clientsOfAQuorum(12, 2*ms, redlock.WithTTL(second)) {
			if k := oneOf(s, kinds...); i%2 == 0 {
				w.add(c, k, 2*second, 100*ms, 10*second)
			} else {
				time.AfterFunc(s.upTo(second/2), func() { c.Acquire(s.ctx, "lock", k.option()) })
				time.AfterFunc(s.upTo(second), func() { c.breakLinks(oneOf(s, partition, refusal)) })
			}
		}
		w.callers.Wait()
	})
}

func TestVanishedWaitersAreSkipped(t *testing.T) {
	onFiveMasters(t, 3, func(s *situation) { s.skipVanished(8) })
}

// In skipVanished, three waiters survive at any places in the list. The holders release the lock, or vanish too. Each survivor gets the
// lock within a second after it is free. If a holder exits right after its release, the lease is added once.
func (s *situation) skipVanished(vanished int) {
	const lease, survivors = 3 * second, 3
	trip, fault := oneOf(s, 2*ms, 40*ms), oneOf(s, partition, partition, refusal)
	kinds := oneOf(s, []kind{writer}, []kind{2}, []kind{writer, reader})
	clients := s.clientsWithin(1+vanished+survivors, trip, redlock.WithTTL(lease), redlock.WithAutoExtend(redlock.NoLimit))
	holder := clients[0]
	var locks []*redlock.Lock
	for range kinds[0] {
		locks = append(locks, s.mustAcquire(holder, kinds[0]))
	}

	var free time.Duration // s.mu guards it
	var doomed []*client
	var calls sync.WaitGroup
	places := []int{oneOf(s, 0, vanished+1), 1 + s.intn(vanished), vanished + 2}
	for place, c := range clients[1:] {
		if k := oneOf(s, kinds...); slices.Contains(places, place) {
			calls.Go(func() {
				err := c.Do(s.ctx, "lock", noWork, k.option(), redlock.WithMaxWait(time.Minute))
				s.mu.Lock()
				defer s.mu.Unlock()
				if late := s.now() - free; err != nil || late > second {
					s.Errorf("kinds %v, places %v, round trips of %v: the lock was free for %v: %v", kinds, places, trip, late, err)
				}
				free = max(free, s.now())
			})
		} else {
			doomed = append(doomed, c)
			go c.Acquire(s.ctx, "lock", k.option())
		}
		time.Sleep(10 * ms)
	}
	time.Sleep(second + s.upTo(lease))
	for _, c := range doomed {
		c.breakLinks(fault)
	}
	freeIn := func(d time.Duration) {
		s.mu.Lock()
		defer s.mu.Unlock()
		free = s.now() + d
	}
	freeIn(lease)
	end := oneOf(s, "vanishes", "releases", "exits")
	s.note("lock", "%d waiters vanish (%+v), and the holder %s", vanished, fault, end)
	if end == "vanishes" {
		holder.breakLinks(fault)
		locks = nil
	}
	for _, l := range locks {
		must(s, l.Release(s.ctx))
	}
	switch end {
	case "exits":
		holder.Close()
	case "releases":
		freeIn(0)
	}
	calls.Wait()
}

// waitAndVanish lets one client after the other wait for the lock for some time. Then it is cut off with open connections.
func (s *situation) waitAndVanish(clients []*client, after time.Duration) {
	for _, c := range clients {
		go c.Acquire(s.ctx, "lock")
		time.Sleep(after)
		c.breakLinks(partition)
	}
}

// Another reader has prolonged the entry, so the client releases it when the lease of the last one ends.
func TestVanishedWaitersAreSkippedBehindAnExpiredReader(t *testing.T) {
	const lease = 2 * second
	onFiveMasters(t, 2, func(s *situation) {
		readers, doomed, c := s.nearClient(redlock.WithTTL(lease)), s.clientsWithin(4, 2*ms), s.nearClient()
		s.mustAcquire(readers, reader)
		time.Sleep(lease / 2)
		must(s, readers.Do(s.ctx, "lock", noWork, redlock.WithShared()))
		s.waitAndVanish(doomed, 50*ms)
		time.Sleep(s.upTo(lease / 3))
		s.assertWithin(lease+second-s.now(), "Acquire", func() { s.mustAcquire(c, writer) })
	})
}

// The reservation of a distant waiter is so long that it is overdue only after the first check.
func TestVanishedWaitersWithLongRoundTripsAreSkipped(t *testing.T) {
	onFiveMasters(t, 1, func(s *situation) {
		doomed := s.addClients(3, func() time.Duration { return 120 * ms }, redlock.WithMasterTimeout(2*usualTimeout))
		holder, c := s.nearClient(), s.nearClient()
		l := s.mustAcquire(holder, writer)
		s.waitAndVanish(doomed, second)
		time.AfterFunc(second, func() { l.Release(s.ctx) })
		s.assertWithin(2*second, "Acquire", func() { s.mustAcquire(c, writer) })
	})
}

// The waiter has felt no outage, and would sleep for another 3 s.
func TestRepeatedReleaseHandsTheLockOver(t *testing.T) {
	onMasters(t, []int{3}, 1, func(s *situation) {
		holder, c := s.nearClient(), s.nearClient()
		l := s.mustAcquire(holder, writer)
		time.AfterFunc(second/2, func() {
			heal := holder.breakLinks(refusal)
			testenv.ErrorIs(s, l.Release(s.ctx), redlock.ErrNoQuorum)
			heal()
		})
		s.assertWithin(2*second, "Acquire", func() { s.mustAcquire(c, writer) })
	})
}

// However long an outage has lasted, the subscriptions are back 5 s after it.
func TestWaiterIsWokenAgainAfterALongOutage(t *testing.T) {
	const outage = 2 * time.Minute
	onMasters(t, []int{3}, 2, func(s *situation) {
		holder, c := s.nearClient(), s.nearClient()
		l := s.mustAcquire(holder, writer, redlock.WithTTL(2*outage))
		var call sync.WaitGroup
		call.Go(func() { s.mustAcquire(c, writer, redlock.WithRetry(second, second)) })
		time.Sleep(second)
		heal := c.breakLinks(refusal)
		time.Sleep(outage)
		heal()
		time.Sleep(5*second + s.upTo(second))
		must(s, l.Release(s.ctx))
		s.assertWithin(20*ms, "Acquire", call.Wait)
	})
}
