package simtest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simredis"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

func (s *situation) restartMasters() {
	for _, master := range s.masters {
		start := master.Stop()
		start()
	}
}

func TestRejoinDelayCanBeSetPerCall(t *testing.T) {
	onFiveMasters(t, 1, func(s *situation) {
		s.restartMasters()
		restarted := time.Now()
		if s.mustAcquire(s.nearClient(), writer, redlock.WithRejoinDelay(usualTTL)); time.Since(restarted) < usualTTL {
			s.Error("masters that had just started granted the lock")
		}
	})
}

func TestReaderLeavesNoKeysOnARejoiningMaster(t *testing.T) {
	onFiveMasters(t, 1, func(s *situation) {
		s.restartMasters()
		c := s.nearClient()
		s.masters[0].Flush()
		_, err := c.TryAcquire(s.ctx, "lock", redlock.WithShared(), redlock.WithRejoinDelay(2*usualTTL))
		if keys := s.masters[0].Do("SCAN", "0").([]any)[1].([]any); err == nil || len(keys) > 0 {
			s.Errorf("the keys are %q after: %v", keys, err)
		}
	})
}

func TestMinimumHoldSurvivesAFaultyMasterOfSix(t *testing.T) {
	onMasters(t, []int{6, 5}, 2, func(s *situation) {
		first, next := s.nearClient(), s.nearClient()
		first.breakLinks(partition, 0, 1)
		must(s, s.mustAcquire(first, writer, redlock.WithMinHold(usualTTL/2)).Release(s.ctx))
		s.masters[2].Flush()
		if _, err := next.TryAcquire(s.ctx, "lock"); (err == nil) != (len(s.masters) == 5) {
			s.Errorf("on %d masters: %v", len(s.masters), err)
		}
	})
}

// An attempt gets the longer timeout after slow answers.
func TestAttemptWaitsAtMostTwoMasterTimeouts(t *testing.T) {
	onFiveMasters(t, 1, func(s *situation) {
		for i, trip := range []time.Duration{usualTimeout / 10, usualTimeout * 9 / 10} {
			c := s.clientAt(trip)
			held := s.mustAcquireAll(c, []string{fmt.Sprint(trip)})
			time.Sleep(trip) // the slower masters answer
			c.breakLinks(partition)
			mustTake := func(timeouts int, call func(context.Context) error) {
				s.Helper()
				began := s.now()
				err := call(s.ctx)
				if took := s.now() - began; took != time.Duration(timeouts)*usualTimeout || !errors.Is(err, redlock.ErrNoQuorum) {
					s.Errorf("after %v, want %d timeouts: %v", took, timeouts, err)
				}
			}
			mustTake(i+1, func(ctx context.Context) error {
				_, err := c.TryAcquire(ctx, "lock")
				return err
			})
			mustTake(1, held.Extend)
			mustTake(1, held.Release)
		}
	})
}

// longestDelay is how late breakAtRandom makes a request.
const longestDelay = 2 * second

// breakAtRandom gives a few links another fault, many times a second. When ctx ends, it heals all of them.
func (s *situation) breakAtRandom(ctx context.Context) {
	heal := map[*simredis.Link]func(){}
	for sleep(ctx, s.upTo(usualTimeout)) {
		late := simredis.Fault{RequestDelay: usualTimeout + s.upTo(longestDelay-usualTimeout)}
		c, f := oneOf(s, s.clients...), oneOf(s, refusal, partition, simredis.Fault{HoldsReplies: true}, late, simredis.Fault{}, simredis.Fault{}, simredis.Fault{})
		for range 2 {
			master := s.intn(len(s.masters))
			if earlier := heal[c.links[master]]; earlier != nil {
				earlier()
			}
			heal[c.links[master]] = c.breakLinks(f, master)
			s.note("", "%v, master %d: %+v", c, master, f)
		}
	}
	for _, end := range heal {
		end()
	}
}

// Faults change much more often than in the search. After them, all callers get their locks, and all keys are deleted, long before the TTL.
func TestRandomFaultsLeaveNoHungCallsOrKeys(t *testing.T) {
	onThreeToSixMasters(t, 3, func(s *situation) {
		names := []string{"a", "b"}
		kinds := oneOf(s, []kind{writer}, []kind{writer}, []kind{2}, []kind{3}, []kind{reader, reader, writer}, []kind{reader, writer, 2, 3})
		trace := &redlock.Trace{MasterAnswered: func(redlock.Op, string, int, time.Duration, error) {}, Lost: func(string, error) {}}
		for range 2 + s.intn(3) {
			s.clientsWithin(1, oneOf(s, 2*ms, 20*ms), redlock.WithTTL(time.Minute), redlock.WithTrace(trace))
		}
		faulty, cancel := context.WithTimeout(s.ctx, second)
		defer cancel()
		var callers sync.WaitGroup
		for _, c := range slices.Repeat(s.clients, 2) {
			callers.Go(func() {
				for faulty.Err() == nil {
					s.callAtRandom(c, oneOf(s, kinds...), oneOf(s, names...))
					time.Sleep(s.upTo(oneOf(s, 0, usualTimeout)))
				}
				k := oneOf(s, kinds...)
				l, err := c.Acquire(s.ctx, oneOf(s, names...), k.option(), redlock.WithMaxWait(15*second))
				must(s, err)
				s.checkGrant(c, k, l)
				l.Release(s.ctx)
			})
		}
		s.breakAtRandom(faulty)
		s.assertWithin(12*second, "the last waiter", callers.Wait)
		time.Sleep(longestDelay + 2*second)
		for i, master := range s.masters {
			for _, name := range names {
				for slot := range 3 {
					if value, life := master.Get(transport.SlotKey(name, slot)); value != "" {
						s.Errorf("master %d keeps %q in slot %d of %q for %v", i, value, slot, name, life)
					}
				}
			}
		}
	})
}

// callAtRandom acquires, extends and releases a lock. Each call must return when its context ends, and an extension with the release.
func (s *situation) callAtRandom(c *client, k kind, name string) {
	call := func(what string, f func(context.Context) error) (err error) {
		timeout := s.upTo(oneOf(s, 5*ms, 5*usualTimeout))
		ctx, cancel := context.WithTimeout(s.ctx, timeout)
		defer cancel()
		s.assertWithin(timeout, what, func() { err = f(ctx) })
		s.note(name, "%v: %s of %q with a timeout of %v returns %.200v", c, what, name, timeout, fmt.Sprint(err))
		return err
	}
	var l *redlock.Lock
	if call("Acquire", func(ctx context.Context) (err error) {
		l, err = oneOf(s, c.Acquire, c.TryAcquire)(ctx, name, k.option(), redlock.WithMasterTimeout(oneOf(s, usualTimeout/3, usualTimeout)))
		return err
	}) != nil {
		return
	}
	s.checkGrant(c, k, l)
	var extensions sync.WaitGroup
	for range s.intn(3) {
		extensions.Go(func() { call("Extend", l.Extend) })
		time.Sleep(s.upTo(usualTimeout))
	}
	call("Release", l.Release)
	s.assertWithin(0, "Extend of a released lock", extensions.Wait)
}

// A job goes on after it has learned of its loss, until it releases the lock or its last lease ends. Revoke fails only for a known reason.
func TestRevokeNeverAllowsTwoHoldersUnderRandomFaults(t *testing.T) {
	const lease, revocations = 6 * usualTimeout, 10
	onThreeToSixMasters(t, 2, func(s *situation) {
		kinds := oneOf(s, []kind{writer}, []kind{2}, []kind{3}, []kind{reader, reader, writer})
		clients := s.clientsWithin(4, oneOf(s, 2*ms, 20*ms), redlock.WithTTL(lease))
		ctx, cancel := context.WithCancel(s.ctx)
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { s.breakAtRandom(ctx) })
		var working sync.Map // has the holders
		for _, c := range slices.Concat(clients[1:], clients[1:2]) {
			running.Go(func() {
				for ctx.Err() == nil {
					s.workBeyondLoss(ctx, c, oneOf(s, kinds...), lease, &working)
				}
			})
		}
		for done := 0; done < revocations && sleep(ctx, s.upTo(usualTimeout)); {
			status, _ := clients[0].Status(ctx, "lock", redlock.WithSlots(int(max(kinds[0], 1))))
			if len(status.Holders) == 0 {
				continue
			}
			done++
			time.Sleep(oneOf(s, 0, 0, 0, s.upTo(2*lease)))
			err := clients[0].Revoke(ctx, status.Holders, redlock.WithMaxWait(oneOf(s, 0, redlock.NoLimit, redlock.NoLimit)))
			if err != nil && !errors.Is(err, redlock.ErrHeld) {
				testenv.ErrorIs(s, err, redlock.ErrNoQuorum)
			}
		}
	})
}

func (s *situation) workBeyondLoss(ctx context.Context, c *client, k kind, lease time.Duration, working *sync.Map) {
	opts := []redlock.Option{k.option(), redlock.WithAutoExtend(oneOf(s, lease, redlock.NoLimit, redlock.NoLimit))}
	if k != reader {
		opts = append(opts, redlock.WithMinHold(oneOf(s, 0, 0, lease)))
	}
	l, err := c.Acquire(ctx, "lock", opts...)
	if err != nil {
		return
	}
	s.checkGrant(c, k, l)
	for key := range working.Range {
		other := key.(holder)
		if together := k == reader && other.kind == reader; other.Slot() == l.Slot() && !together && time.Now().Before(other.Until()) {
			s.Errorf("token %d begins while token %d may work until %v", l.Token(), other.Token(), other.Until().Sub(s.start))
		}
	}
	working.Store(holder{l, k}, true)
	sleep(l.Context(), oneOf(s, usualTimeout, 5*lease, 5*lease))
	time.Sleep(s.upTo(oneOf(s, 0, lease)))
	working.Delete(holder{l, k})
	l.Release(s.ctx)
}
