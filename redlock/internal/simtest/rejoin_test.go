package simtest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/diagnosis"
	"github.com/quorumlock/quorumlock/internal/rejoin"
	"github.com/quorumlock/quorumlock/internal/testing/simredis"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/world"
)

// These tests cover the default rule that a master that may have lost a lock has no vote for one
// TTL. Unless a test says otherwise, the masters have been up for a day, and the TTL is 10 s.

// restartVolatile restarts masters without an append-only file, or all masters if none is named.
func (s *situation) restartVolatile(masters ...int) {
	s.eachMaster(masters, func(master *simredis.Server) {
		master.SetAppendOnly(false)
		start := master.Stop()
		master.Flush()
		start()
	})
}

// evict makes masters evict all keys, or all masters if none is named.
func (s *situation) evict(masters ...int) { s.eachMaster(masters, (*simredis.Server).Evict) }

func (s *situation) eachMaster(masters []int, f func(*simredis.Server)) {
	for _, master := range masters {
		f(s.Masters[master])
	}
	if masters == nil {
		for _, master := range s.Masters {
			f(master)
		}
	}
}

// newClient returns a client that has not contacted any master. Master 0 has the given round trip,
// and the others are near.
func (s *situation) newClient(tripToFirst time.Duration, opts ...redlock.Option) *world.Client {
	trips := map[int]time.Duration{0: tripToFirst}
	for master := 1; master < len(s.Masters); master++ {
		trips[master] = ms
	}
	return s.Connect(trips, s.goRedis, opts...)
}

// requireDelay requires that err is an outage with this cause, and returns a master's delay.
func (s *situation) requireDelay(err error, cause rejoin.Cause) time.Duration {
	s.Helper()
	require.ErrorIs(s, err, redlock.ErrNoQuorum)
	delay, found := errors.AsType[rejoin.Delay](err)
	require.True(s, found, "no delay in: %v", err)
	require.Equal(s, cause, delay.Cause, "cause of: %v", err)
	return delay.Left
}

// forEachLoss runs f for both causes, on one, three and five masters that may evict.
func forEachLoss(t *testing.T, f func(s *situation, lose func(masters ...int), cause rejoin.Cause)) {
	for name, cause := range map[string]rejoin.Cause{"restart": rejoin.Restarted, "eviction": rejoin.Evicted} {
		t.Run(name, func(t *testing.T) {
			onMasters(t, []int{1, 3, 5}, always(3), func(s *situation) {
				if cause == rejoin.Restarted {
					f(s, s.restartVolatile, cause)
					return
				}
				s.eachMaster(nil, (*simredis.Server).AllowEviction)
				f(s, s.evict, cause)
			})
		})
	}
}

func TestAcquireWaitsOutALossQuietly(t *testing.T) {
	for _, kind := range []plan.Kind{plan.Writer, plan.Reader, plan.TwoSlots} {
		t.Run(kind.String(), func(t *testing.T) {
			forEachLoss(t, func(s *situation, lose func(...int), cause rejoin.Cause) {
				holder, next := s.nearClient(), s.nearClient()
				s.mustAcquire(holder, plan.Writer)
				lose()
				lost, rounds := s.Now(), 0

				_, err := next.TryAcquire(s.ctx, "lock", kind.Option())
				s.mustAcquire(next, kind, onRound(func(redlock.Op) { rounds++ }))

				s.requireDelay(err, cause)
				assert.GreaterOrEqual(s, s.Now()-lost, usualTTL)
				assert.LessOrEqual(s, s.Now()-lost, usualTTL+3*second)
				assert.LessOrEqual(s, rounds, 30, "rounds in about 12 s")
			})
		})
	}
}

func TestAcquireAllIsRefusedAfterALoss(t *testing.T) {
	forEachLoss(t, func(s *situation, lose func(...int), cause rejoin.Cause) {
		c := s.nearClient()
		lose()

		_, err := c.AcquireAll(s.ctx, []string{"a", "b"}, redlock.WithMaxWait(second))

		s.requireDelay(err, cause)
	})
}

// The waiter is in line when the masters lose their keys, and the release offers it the lock.
func TestHandoverWaitsOutALoss(t *testing.T) {
	forEachLoss(t, func(s *situation, lose func(...int), _ rejoin.Cause) {
		holder, waiter := s.nearClient(), s.nearClient()
		l := s.mustAcquire(holder, plan.Writer)
		time.AfterFunc(second, func() {
			lose()
			l.Release(s.ctx)
		})

		s.mustAcquire(waiter, plan.Writer)

		assert.GreaterOrEqual(s, s.Now(), second+usualTTL)
	})
}

func TestDelayIsTheTTLWithoutTheHold(t *testing.T) {
	forEachLoss(t, func(s *situation, lose func(...int), cause rejoin.Cause) {
		c := s.newClient(ms)
		require.NoError(s, c.Start(s.ctx))
		lose()

		_, withHold := c.TryAcquire(s.ctx, "lock", redlock.WithMinHold(22*time.Hour))
		_, withTTL := c.TryAcquire(s.ctx, "lock", redlock.WithTTL(time.Minute))

		assert.InDelta(s, redlock.DefaultTTL, s.requireDelay(withHold, cause), float64(second))
		assert.InDelta(s, time.Minute, s.requireDelay(withTTL, cause), float64(second))
	})
}

func TestOnlyARejoinDelayOfZeroTurnsTheRuleOff(t *testing.T) {
	forEachLoss(t, func(s *situation, lose func(...int), _ rejoin.Cause) {
		c := s.nearClient(redlock.WithRejoinDelay(0))
		lose()

		_, positive := c.TryAcquire(s.ctx, "lock", redlock.WithRejoinDelay(usualTTL))
		_, zero := c.TryAcquire(s.ctx, "other", redlock.WithOwner("unrelated option"))

		assert.ErrorAs(s, positive, new(*redlock.RejoinError))
		assert.NoError(s, zero)
	})
}

func TestErrorGivesTheRemediesOnce(t *testing.T) {
	want := map[rejoin.Cause][]string{
		rejoin.Restarted: {"restarted without an append-only file", "can vote again in 11s", "appendonly yes"},
		rejoin.Evicted:   {"evicted keys", "can vote again in 10s", "other servers"},
	}
	forEachLoss(t, func(s *situation, lose func(...int), cause rejoin.Cause) {
		c := s.nearClient()
		lose()

		_, err := c.TryAcquire(s.ctx, "lock")

		require.Error(s, err)
		for _, words := range append(want[cause], "WithRejoinDelay(0)", "only with a guard") {
			assert.Equal(s, 1, strings.Count(err.Error(), words), "%q in: %v", words, err)
		}
	})
}

func TestNewClientWatchesAFullMasterForOneTTL(t *testing.T) {
	onOneMaster(t, seeds(1), func(s *situation) {
		s.evict()
		time.Sleep(time.Minute)
		unstarted, started := s.newClient(ms), s.newClient(ms)
		require.NoError(s, started.Start(s.ctx))
		health, err := s.newClient(ms).Check(s.ctx)
		require.NoError(s, err)

		_, first := unstarted.TryAcquire(s.ctx, "a")
		time.Sleep(redlock.DefaultTTL)
		_, later := unstarted.TryAcquire(s.ctx, "a")
		_, afterStart := started.TryAcquire(s.ctx, "b")

		assert.Equal(s, redlock.DefaultTTL, s.requireDelay(first, rejoin.Watching))
		assert.ErrorContains(s, first, "has evicted keys before, so the client is watching it")
		assert.NoError(s, later)
		assert.NoError(s, afterStart, "the watch begins with Start")
		watched := rejoin.Delay{Left: redlock.DefaultTTL, Cause: rejoin.Watching}
		assert.Equal(s, rejoin.Standing{Delay: watched, HasEvicted: true}, diagnosis.Standing(health.Masters[0]))
	})
}

func TestNewServersGrantAtOnce(t *testing.T) {
	onMasters(t, []int{1, 3, 5}, seeds(3), func(s *situation) {
		s.eachMaster(nil, func(master *simredis.Server) {
			time.Sleep(second)
			master.SetAppendOnly(false)
			master.AllowEviction()
			master.ResetUptime()
		})
		c := s.newClient(ms)
		if len(s.Masters) > 1 {
			c.BreakLinks(world.Partition, 0)
		}

		s.assertWithin(100*ms, "the first lock", func() { s.mustAcquire(c, plan.Writer).Release(s.ctx) })
		s.assertWithin(10*ms, "the second lock", func() { s.mustAcquire(c, plan.Writer) })
	})
}

// Only master 0 shows a new client that the others have restarted, and it replies last.
func TestOlderMastersReplyOverrulesEarlierVotes(t *testing.T) {
	t.Run("before the grant", func(t *testing.T) {
		onThreeMasters(t, seeds(1), func(s *situation) {
			s.restartVolatile(1, 2)

			_, err := s.newClient(8*ms).TryAcquire(s.ctx, "lock")

			s.requireDelay(err, rejoin.Restarted)
		})
	})
	t.Run("after the grant", func(t *testing.T) {
		onThreeMasters(t, seeds(1), func(s *situation) {
			s.restartVolatile(1, 2)
			lost := make(chan error, 1)
			trace := redlock.WithTrace(&redlock.Trace{Lost: func(_ string, err error) { lost <- err }})
			l, err := s.newClient(60*ms).TryAcquire(s.ctx, "lock", trace)
			require.NoError(s, err)

			s.assertWithin(500*ms, "the lock", func() { <-l.Context().Done() })

			assert.ErrorIs(s, l.Err(), redlock.ErrLost)
			assert.ErrorContains(s, <-lost, "restarted without an append-only file")
		})
	})
	t.Run("the older masters are a quorum", func(t *testing.T) {
		onThreeMasters(t, seeds(1), func(s *situation) {
			s.restartVolatile(1)

			l, err := s.newClient(60*ms).TryAcquire(s.ctx, "lock")
			time.Sleep(second)

			require.NoError(s, err)
			assert.NoError(s, l.Err())
		})
	})
}

// Each caller finds the keys of the others' attempts, which cannot win either.
func TestCallersThatStartTogetherDuringADelayDoNotGetErrHeld(t *testing.T) {
	forEachLoss(t, func(s *situation, lose func(...int), _ rejoin.Cause) {
		clients := s.clientsWithin(6, nearTrip)
		lose()
		var callers sync.WaitGroup

		for _, c := range clients {
			callers.Go(func() {
				_, err := c.TryAcquire(s.ctx, "lock")
				assert.ErrorIs(s, err, redlock.ErrNoQuorum)
			})
		}

		callers.Wait()
	})
}

func TestRefusalsAndExtensionsCountDuringADelay(t *testing.T) {
	forEachLoss(t, func(s *situation, lose func(...int), _ rejoin.Cause) {
		holder, rival := s.nearClient(), s.nearClient()
		lose()
		_, noticed := holder.TryAcquire(s.ctx, "other")
		require.ErrorIs(s, noticed, redlock.ErrNoQuorum)
		l := s.mustAcquire(holder, plan.Writer, redlock.WithRejoinDelay(0)) // as if its key had survived

		for _, kind := range []plan.Kind{plan.Writer, plan.Reader} {
			_, err := rival.TryAcquire(s.ctx, "lock", kind.Option())
			assert.ErrorIs(s, err, redlock.ErrHeld, "%v", kind)
		}
		assert.NoError(s, l.Extend(s.ctx))
	})
}

// The masters lose the key one after the other, so that soon all of them are within their delay.
func TestHolderKeepsItsLockThroughLossesThatItCanRepair(t *testing.T) {
	forEachLoss(t, func(s *situation, lose func(...int), _ rejoin.Cause) {
		c := s.nearClient()
		l := s.mustAcquire(c, plan.Writer)

		for master := range len(s.Masters) - 1 { // a single master cannot be repaired
			lose(master)
			time.Sleep(second)
			c.TryAcquire(s.ctx, "other") // the client notices the loss
			assert.NoError(s, l.Extend(s.ctx), "after master %d", master)
			time.Sleep(second)
		}

		assert.NoError(s, l.Extend(s.ctx))
	})
}

// Otherwise attempts that overlap could keep a list with a low token until the delay ends.
func TestMasterWithoutAVoteAdmitsNoReader(t *testing.T) {
	forEachLoss(t, func(s *situation, lose func(...int), cause rejoin.Cause) {
		c := s.nearClient()
		lose()
		c.TryAcquire(s.ctx, "other") // the client notices the loss
		time.Sleep(second)

		_, err := c.TryAcquire(s.ctx, "lock", redlock.WithShared())
		time.Sleep(second)

		s.requireDelay(err, cause)
		for i, master := range s.Masters {
			counter, _ := master.Get(transport.CounterKey("lock"))
			assert.Empty(s, counter, "the counter on master %d", i)
		}
	})
}

// Each master is down for a second. A running client and new clients keep asking for locks.
func TestRollingRestartWithTheDocumentedPauseRefusesNoLock(t *testing.T) {
	for _, ttl := range []time.Duration{2100 * ms, usualTTL} {
		t.Run(ttl.String(), func(t *testing.T) {
			onMasters(t, []int{3, 5}, seeds(2), func(s *situation) {
				opts := []redlock.Option{redlock.WithTTL(ttl), redlock.WithMasterTimeout(usualTimeout)}
				running := s.nearClient(opts...)
				held := s.mustAcquire(running, plan.Writer, redlock.WithAutoExtend(redlock.NoLimit))
				rolling, done := context.WithCancel(s.ctx)
				go func() {
					defer done()
					time.Sleep(s.UpTo(second))
					s.eachMaster(nil, func(master *simredis.Server) {
						master.SetAppendOnly(false)
						start := master.Stop()
						master.Flush()
						time.Sleep(second)
						start()
						time.Sleep(ttl + 3*second)
					})
				}()

				for i := 0; world.Sleep(rolling, 300*ms); i++ {
					fresh := s.newClient(ms, opts...)
					for _, c := range []*world.Client{running, fresh} {
						_, err := c.TryAcquire(s.ctx, fmt.Sprint(c, i))
						assert.NoError(s, err, "%v at %v", c, s.Now())
					}
					fresh.Close()
				}

				assert.NoError(s, held.Err())
			})
		})
	}
}
