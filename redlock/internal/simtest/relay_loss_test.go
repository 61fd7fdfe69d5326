package simtest

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/inject"
	"github.com/quorumlock/quorumlock/internal/testing/simredis"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/random"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/world"
)

// These tests take the keys or the masters away from a relay. The helpers are in relay_test.go.

// The callers finish before any reply has shown the loss.
func TestRelayReportsALossToEachCallerThatRanWithoutKeys(t *testing.T) {
	onMasters(t, []int{1, 5}, seeds(2), func(s *situation) {
		c := s.clientAt(nearTrip)
		var first *queuedCall
		var later sync.WaitGroup
		s.behindHolder(c, func() {
			first = s.queueCall(s.ctx, c)
			for range 5 {
				later.Go(func() { assert.ErrorIs(s, c.Do(s.ctx, "lock", world.NoWork), redlock.ErrFinishedLate) })
			}
			synctest.Wait()
		})
		l := s.granted(first)
		time.Sleep(nearTrip)
		s.eachMaster(nil, (*simredis.Server).Flush)

		err := l.Release(s.ctx)

		assert.ErrorIs(s, err, redlock.ErrExpired)
		assert.ErrorContains(s, err, `release "lock"`)
		later.Wait()
	})
}

func TestRelayEndsOnceACheckHasFoundALoss(t *testing.T) {
	for name, opts := range map[string][]redlock.Option{"waiting": nil, "in the background": {redlock.WithBackgroundRelease()}} {
		t.Run(name, func(t *testing.T) {
			onFiveMasters(t, seeds(1), func(s *situation) {
				c := s.clientAt(nearTrip, opts...)
				var next, last *queuedCall
				s.behindHolder(c, func() {
					go c.Do(s.ctx, "lock", func(context.Context, *redlock.Lock) error {
						s.eachMaster(nil, (*simredis.Server).Flush)
						return nil
					})
					synctest.Wait()
					next, last = s.queueCall(s.ctx, c), s.queueCall(s.ctx, c)
				})
				l := s.granted(next)

				time.Sleep(2 * nearTrip)

				assert.ErrorIs(s, context.Cause(l.Context()), redlock.ErrLost)
				assert.ErrorContains(s, l.Err(), "0 of 5 masters")
				assert.NotErrorIs(s, l.Err(), redlock.ErrExpired, "a longer TTL would not have helped")
				l.Release(s.ctx)
				assert.Greater(s, s.granted(last).Token(), l.Token()+1, "the token of a new attempt")
			})
		})
	}
}

// A pausingContext pauses the next goroutine that asks whether it is done, once a pause is set.
type pausingContext struct {
	context.Context
	pause atomic.Int64
}

func (c *pausingContext) Err() error {
	time.Sleep(time.Duration(c.pause.Swap(0)))
	return c.Context.Err()
}

// The next caller is paused after the release has passed the keys to it, and before it has a lease.
func TestRelayGivesAPausedCallerNoKeysThatAreGone(t *testing.T) {
	tests := map[string]struct {
		pause time.Duration
		flush bool
	}{
		"the lease has expired":      {pause: 2 * usualTTL},
		"the check has found a loss": {pause: 2 * nearTrip, flush: true},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			onOneMaster(t, seeds(1), func(s *situation) {
				c := s.clientAt(nearTrip)
				pausing := &pausingContext{Context: s.ctx}
				var firstCall, nextCall *queuedCall
				s.behindHolder(c, func() { firstCall, nextCall = s.queueCall(s.ctx, c), s.queueCall(pausing, c) })
				first := s.granted(firstCall)
				if tt.flush {
					s.eachMaster(nil, (*simredis.Server).Flush)
				}

				pausing.pause.Store(int64(tt.pause))
				first.Release(s.ctx)

				next := s.granted(nextCall)
				assert.NoError(s, next.Err())
				assert.Greater(s, next.Token(), first.Token()+1, "the token of a new attempt")
			})
		})
	}
}

func TestRevokeEndsARelay(t *testing.T) {
	onFiveMasters(t, seeds(1), func(s *situation) {
		clients := s.addClients(2, func() time.Duration { return nearTrip })
		calls := s.startRelay(clients[0], 2)
		first := s.granted(calls[0])
		status, err := clients[1].Status(s.ctx, "lock")
		require.NoError(s, err)
		var operator sync.WaitGroup
		defer operator.Wait()
		operator.Go(func() { assert.NoError(s, clients[1].Revoke(s.ctx, status.Holders)) })
		time.Sleep(2 * nearTrip)

		assert.ErrorIs(s, first.Release(s.ctx), redlock.ErrRevoked)

		next := s.granted(calls[1])
		assert.ErrorIs(s, next.Err(), redlock.ErrRevoked)
		next.Release(s.ctx)
	})
}

// No release shows the loss, because the first caller keeps the lock until the relay's time is up.
func TestRelayEndsALongRunningCallerWhoseKeysAreGone(t *testing.T) {
	onFiveMasters(t, seeds(1), func(s *situation) {
		calls := s.startRelay(s.clientAt(nearTrip), 2)
		first := s.granted(calls[0])
		time.Sleep(nearTrip)
		s.eachMaster(nil, (*simredis.Server).Flush)

		time.Sleep(relayTime + nearTrip)

		assert.ErrorIs(s, first.Err(), redlock.ErrLost)
		first.Release(s.ctx)
		s.granted(calls[1])
	})
}

// A hesitantSource delays each attempt, so that even a client's first one has callers to book.
type hesitantSource struct{ *random.Source }

func (s hesitantSource) Read(p []byte) (int, error) {
	time.Sleep(ms)
	return s.Source.Read(p)
}

// Two restarted masters grant the lock, and the distant third one then reveals the restart.
func TestRelayAppliesLateEvidenceToItsCurrentCaller(t *testing.T) {
	onThreeMasters(t, seeds(1), func(s *situation) {
		s.restartVolatile(1, 2)
		c := s.Connect(map[int]time.Duration{0: 60 * ms, 1: ms, 2: ms}, s.goRedis, inject.WithRandom(hesitantSource{s.Source}))
		first, next := s.queueCall(s.ctx, c), s.queueCall(s.ctx, c)
		s.granted(first).Release(s.ctx)
		l := s.granted(next)
		require.Equal(s, first.lock.Token()+1, l.Token(), "the token of a relay")

		time.Sleep(second)

		assert.ErrorIs(s, l.Err(), redlock.ErrLost)
	})
}

// A master that has not answered the attempt is sent the release repeatedly, but not before the last caller's.
func TestRelayRepairsTheKeysOfItsLastCaller(t *testing.T) {
	onFiveMasters(t, seeds(1), func(s *situation) {
		c := s.clientAt(nearTrip)
		heal := c.BreakLinks(world.Refusal, 0)
		calls := s.startRelay(c, 2)
		s.granted(calls[0]).Release(s.ctx)
		heal()
		last := s.granted(calls[1])

		time.Sleep(3 * second)
		require.NoError(s, last.Extend(s.ctx))
		time.Sleep(second)

		assert.Equal(s, 5, s.keysOfLock(last.Remaining()))
	})
}

func TestReleaseInARelayCanBeRepeatedAfterAnOutage(t *testing.T) {
	onFiveMasters(t, seeds(1), func(s *situation) {
		c := s.clientAt(nearTrip)
		calls := s.startRelay(c, 2)
		first := s.granted(calls[0])
		time.Sleep(nearTrip)
		heal := c.BreakLinks(world.Partition)
		require.ErrorIs(s, first.Release(s.ctx), redlock.ErrNoQuorum)
		next := s.granted(calls[1])
		heal()
		time.Sleep(3 * second)

		assert.NoError(s, first.Release(s.ctx))

		assert.Equal(s, 5, s.keysOfLock(next.Remaining()), "the next caller keeps its keys")
		assert.Zero(s, s.keysOfLock(next.Remaining()+second), "and they are not prolonged")
	})
}

// quickCallers starts a relay of callers that hardly work, and returns a function that waits for the results
// of their releases. Several checks and the last release then travel in one batch.
func (s *situation) quickCallers(c *world.Client, callers int) (results func() []error) {
	errs := make([]error, callers)
	var running sync.WaitGroup
	for i, call := range s.startRelay(c, callers) {
		running.Go(func() {
			if <-call.done; call.err == nil {
				time.Sleep(100 * time.Microsecond)
				call.err = call.lock.Release(s.ctx)
			}
			errs[i] = call.err
		})
	}
	return func() []error {
		running.Wait()
		return errs
	}
}

// The transport repeats a batch whose replies are lost, so a check can run again after the last release.
func TestRelayReportsNoLossAfterAConnectionReset(t *testing.T) {
	onOneMaster(t, seeds(1), func(s *situation) {
		c := s.clientAt(nearTrip)
		for delay := time.Duration(0); delay < 4*nearTrip; delay += nearTrip / 8 {
			results := s.quickCallers(c, 6)
			time.Sleep(delay)
			c.Links[0].Reset()

			assert.NoError(s, errors.Join(results()...), "after a reset at %v", delay)
			time.Sleep(second)
		}
	})
}

// A check waits for the previous one, so it can take two round trips.
func TestRelayAllowsForDistantMasters(t *testing.T) {
	onMasters(t, []int{1, 5}, seeds(2), func(s *situation) {
		results := s.quickCallers(s.clientAt(usualTimeout*7/10), 10)

		assert.NoError(s, errors.Join(results()...))
	})
}

func TestRelayEndsWithoutWaitingForASilentMaster(t *testing.T) {
	onFiveMasters(t, seeds(1), func(s *situation) {
		c := s.clientAt(nearTrip)
		calls := s.startRelay(c, 2, redlock.WithBackgroundRelease())
		first := s.granted(calls[0])
		time.Sleep(nearTrip)
		c.BreakLinks(world.Partition, 0)
		s.eachMaster(nil, (*simredis.Server).Flush)

		first.Release(s.ctx)
		time.Sleep(2 * nearTrip)

		assert.ErrorIs(s, s.granted(calls[1]).Err(), redlock.ErrLost)
	})
}

// A repeated release counts a missing key as its own work. A check deletes nothing, so it must not.
func TestRepeatedReleaseInARelayFindsALoss(t *testing.T) {
	onFiveMasters(t, seeds(1), func(s *situation) {
		c := s.clientAt(nearTrip)
		calls := s.startRelay(c, 2)
		first := s.granted(calls[0])
		time.Sleep(nearTrip)
		heal := c.BreakLinks(world.Partition)
		require.ErrorIs(s, first.Release(s.ctx), redlock.ErrNoQuorum)
		heal()
		time.Sleep(3 * second)
		s.eachMaster(nil, (*simredis.Server).Flush)

		assert.ErrorIs(s, first.Release(s.ctx), redlock.ErrExpired)
		assert.ErrorIs(s, s.granted(calls[1]).Err(), redlock.ErrLost)
	})
}
