package simtest

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/world"
)

// These tests cover whom a relay serves, and with which tokens and leases. relay_loss_test.go has those
// in which it loses its keys or its masters. chaos/internal/mutants/relays.txt lists the bugs that they catch.

// relayTime is how long a relay with the usual TTL may pass the lock on.
const relayTime = 25 * ms

// A queuedCall is a call of Acquire in the background.
type queuedCall struct {
	done chan struct{}
	lock *redlock.Lock
	err  error
}

// queueCall starts a call of Acquire for "lock", and returns once it is blocked.
func (s *situation) queueCall(ctx context.Context, c *world.Client, opts ...redlock.Option) *queuedCall {
	call := &queuedCall{done: make(chan struct{})}
	go func() {
		defer close(call.done)
		call.lock, call.err = c.Acquire(ctx, "lock", opts...)
	}()
	synctest.Wait()
	return call
}

// granted waits for a call that must succeed, and returns its lock.
func (s *situation) granted(call *queuedCall) *redlock.Lock {
	s.Helper()
	<-call.done
	require.NoError(s, call.err)
	return call.lock
}

// behindHolder runs queue while c holds the lock, so that the first call that it starts books the others.
func (s *situation) behindHolder(c *world.Client, queue func()) {
	holder := s.mustAcquire(c, plan.Writer)
	queue()
	require.NoError(s, holder.Release(s.ctx))
}

// startRelay returns the calls of a relay whose attempt is under way.
func (s *situation) startRelay(c *world.Client, callers int, opts ...redlock.Option) (calls []*queuedCall) {
	s.behindHolder(c, func() {
		for range callers {
			calls = append(calls, s.queueCall(s.ctx, c, opts...))
		}
	})
	return calls
}

// keysOfLock returns the number of masters that keep the key "lock" for at least d.
func (s *situation) keysOfLock(d time.Duration) (masters int) {
	for _, master := range s.Masters {
		if value, life := master.Get("lock"); value != "" && life >= d {
			masters++
		}
	}
	return masters
}

// setCountersAhead puts the counters of some masters an hour ahead. No free tokens then lie between two grants.
func (s *situation) setCountersAhead(masters ...int) redlock.Token {
	counter := time.Now().Add(time.Hour).UnixMicro()
	for _, master := range masters {
		s.setCounter(master, "lock", counter)
	}
	return counter
}

func TestRelayServesSixteenCallersWithOneAttempt(t *testing.T) {
	onMasters(t, []int{1, 5}, seeds(2), func(s *situation) {
		var attempts atomic.Int32
		countAttempts := onRound(func(op redlock.Op) {
			if op == redlock.OpAcquire {
				attempts.Add(1)
			}
		})
		c := s.clientAt(nearTrip)
		holders := map[string]bool{}

		for i, call := range s.startRelay(c, 17, countAttempts, redlock.WithBackgroundRelease()) {
			l := s.granted(call)
			s.checkGrant(c, plan.Writer, l)
			holders[fence.HolderFrom(l.Context(), l.Token())] = true
			assert.EqualValues(s, 1+i/16, attempts.Load(), "attempts up to caller %d", i)
			l.Release(s.ctx)
		}

		assert.Len(s, holders, 17, "a guard must tell the callers apart")
		time.Sleep(3 * nearTrip)
		assert.Zero(s, s.keysOfLock(0))
	})
}

func TestRelayLeavesAnEarlierCallerNoWayToTouchTheLock(t *testing.T) {
	onFiveMasters(t, seeds(1), func(s *situation) {
		c := s.clientAt(nearTrip)
		calls := s.startRelay(c, 2)
		first := s.granted(calls[0])
		work := first.Context()
		require.NoError(s, first.Release(s.ctx))
		next := s.granted(calls[1])

		assert.ErrorIs(s, context.Cause(work), redlock.ErrReleased)
		assert.ErrorIs(s, first.Release(s.ctx), redlock.ErrReleased)
		assert.ErrorIs(s, first.Extend(s.ctx), redlock.ErrReleased)
		_, err := c.Acquire(context.WithoutCancel(work), "lock", redlock.WithReentrant())
		assert.ErrorIs(s, err, redlock.ErrReleased)

		time.Sleep(second)
		assert.Equal(s, 5, s.keysOfLock(next.Remaining()))
		assert.NoError(s, next.Release(s.ctx))
	})
}

func TestRelayTokensLieBetweenTheOldAndTheNewCounter(t *testing.T) {
	onOneMaster(t, seeds(1), func(s *situation) {
		c := s.clientAt(nearTrip)
		old := s.setCountersAhead(0) + 1 // after the grant that the relay waits behind
		calls := s.startRelay(c, 4)
		s.granted(calls[0])
		counter, _ := s.Masters[0].Get(transport.CounterKey("lock"))

		var tokens []redlock.Token
		for _, call := range calls {
			l := s.granted(call)
			tokens = append(tokens, l.Token())
			l.Release(s.ctx)
		}

		assert.Equal(s, []redlock.Token{old + 1, old + 2, old + 3, old + 4}, tokens)
		assert.Equal(s, fmt.Sprint(old+4), counter)
	})
}

// Only the master that sets its key in a later round has the largest counter.
func TestRelayAsksForItsSpareTokensInEveryRound(t *testing.T) {
	onThreeMasters(t, seeds(1), func(s *situation) {
		c := s.clientAt(nearTrip)
		var calls []*queuedCall
		var rounds atomic.Int32
		rivalLeaves := onRound(func(redlock.Op) {
			if rounds.Add(1) == 2 {
				s.Masters[1].Do("DEL", "lock")
			}
		})
		holder := s.mustAcquire(c, plan.Writer)
		for range 3 {
			calls = append(calls, s.queueCall(s.ctx, c, rivalLeaves))
		}
		time.Sleep(nearTrip)
		earlier := s.setCountersAhead(1, 2)
		largestValue := strings.Repeat("f", 39) // so that the relay's attempt leads the contest
		s.Masters[1].Do("SET", "lock", largestValue+"e rival")
		s.Masters[2].Do("SET", "lock", largestValue+"f rival")
		holder.Release(s.ctx)

		assert.Greater(s, s.granted(calls[0]).Token(), earlier)
	})
}

// A booked caller gives up, and another client gets a larger token because the keys vanish.
func TestRelayGivesNoSpareTokenToALatecomer(t *testing.T) {
	onOneMaster(t, seeds(1), func(s *situation) {
		clients := s.addClients(2, func() time.Duration { return nearTrip })
		impatient, giveUp := context.WithCancel(s.ctx)
		var first *queuedCall
		s.behindHolder(clients[0], func() {
			first = s.queueCall(s.ctx, clients[0])
			s.queueCall(impatient, clients[0])
		})
		l := s.granted(first)
		giveUp()
		s.Masters[0].Do("DEL", "lock")
		rival, err := clients[1].TryAcquire(s.ctx, "lock")
		require.NoError(s, err)
		rival.Release(s.ctx)

		latecomer := s.queueCall(s.ctx, clients[0])
		l.Release(s.ctx)

		assert.Greater(s, s.granted(latecomer).Token(), rival.Token())
	})
}

func TestRelayCountsEachLeaseFromItsAttempt(t *testing.T) {
	onFiveMasters(t, seeds(1), func(s *situation) {
		calls := s.startRelay(s.clientAt(nearTrip), 2)
		first := s.granted(calls[0])
		time.Sleep(relayTime - ms)
		first.Release(s.ctx)

		assert.Equal(s, first.Until(), s.granted(calls[1]).Until())
	})
}

// The client's clock jumps, so that the relay's timer does not fire first.
func TestRelayShortensNoLeaseByMuch(t *testing.T) {
	for ttl, limit := range map[time.Duration]time.Duration{usualTTL: relayTime, 200 * ms: 10 * ms} {
		onFiveMasters(t, seeds(1), func(s *situation) {
			c := s.clientAt(nearTrip)
			calls := s.startRelay(c, 2, redlock.WithTTL(ttl))
			first := s.granted(calls[0])
			c.LocalClock.Step(limit)
			first.Release(s.ctx)

			assert.Greater(s, s.granted(calls[1]).Until().Sub(first.Until()), limit)
		})
	}
}

func TestRelayBooksOnlyCallersWithTheSameOptions(t *testing.T) {
	type options = []redlock.Option
	hold := options{redlock.WithMinHold(10 * ms), redlock.WithMaxWait(second)}
	traced := options{onRound(func(redlock.Op) {})}
	tests := map[string]struct {
		client        options
		first, second options
		passes        bool
	}{
		"another wait":                       {second: options{redlock.WithMaxWait(second)}, passes: true},
		"equal TTLs":                         {first: options{redlock.WithTTL(second)}, second: options{redlock.WithTTL(second)}, passes: true},
		"another TTL":                        {second: options{redlock.WithTTL(2 * usualTTL)}},
		"another owner":                      {second: options{redlock.WithOwner("other")}},
		"larger quorum":                      {second: options{redlock.WithQuorum(4)}},
		"a trace":                            {second: options{onRound(func(redlock.Op) {})}},
		"the same trace beside the client's": {client: options{onRound(func(redlock.Op) {})}, first: traced, second: traced, passes: true},
		"minimum holds":                      {first: hold, second: hold},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			onFiveMasters(t, seeds(1), func(s *situation) {
				c := s.clientAt(nearTrip, tt.client...)
				var first, next *queuedCall
				s.behindHolder(c, func() {
					first, next = s.queueCall(s.ctx, c, tt.first...), s.queueCall(s.ctx, c, tt.second...)
				})
				l := s.granted(first)
				l.Release(s.ctx)

				assert.Equal(s, tt.passes, s.granted(next).Token() == l.Token()+1)
			})
		})
	}
}

// busyCallers keeps n callers of c asking for the lock until the given time. Sixteen turns take just under
// a tenure, so that a second relay would begin within it.
func (s *situation) busyCallers(callers *sync.WaitGroup, c *world.Client, n int, until time.Duration, granted func()) {
	for range n {
		callers.Go(func() {
			for s.Now() < until {
				c.Do(s.ctx, "lock", func(context.Context, *redlock.Lock) error {
					granted()
					time.Sleep(1300 * time.Microsecond)
					return nil
				})
			}
		})
	}
}

func TestRelayKeepsTheTurnsOfBusyClients(t *testing.T) {
	onOneMaster(t, seeds(1), func(s *situation) {
		const settled, end = 100 * ms, 400 * ms
		var callers sync.WaitGroup
		var holder *world.Client
		var turnBegan, longestTurn time.Duration
		for _, c := range s.addClients(2, func() time.Duration { return nearTrip }) {
			s.busyCallers(&callers, c, 32, end, func() {
				if holder != c {
					holder, turnBegan = c, s.Now()
				}
				if turnBegan > settled && s.Now() < end {
					longestTurn = max(longestTurn, s.Now()-turnBegan)
				}
			})
		}
		callers.Wait()

		assert.Positive(s, longestTurn)
		assert.LessOrEqual(s, longestTurn, 25*ms+2*nearTrip)
	})
}

func TestRelayLetsAnOccasionalClientInWithinOneTurn(t *testing.T) {
	onOneMaster(t, seeds(1), func(s *situation) {
		const end = 2 * second
		clients := s.addClients(2, func() time.Duration { return nearTrip })
		var callers sync.WaitGroup
		defer callers.Wait()
		s.busyCallers(&callers, clients[0], 32, end, func() {})

		for time.Sleep(80 * ms); s.Now() < end; time.Sleep(60*ms + s.UpTo(40*ms)) {
			s.assertWithin(25*ms+6*nearTrip, "the occasional call", func() { clients[1].Do(s.ctx, "lock", world.NoWork) })
		}
	})
}

// The first holder has not waited in line, and uses most of its client's tenure.
func TestRelayEndsWithATenureThatBeganEarlier(t *testing.T) {
	onOneMaster(t, seeds(1), func(s *situation) {
		clients := s.addClients(2, func() time.Duration { return nearTrip })
		var callers sync.WaitGroup
		defer callers.Wait()
		time.Sleep(10 * ms) // so that no gap is due
		holder := s.mustAcquire(clients[0], plan.Writer)
		s.busyCallers(&callers, clients[0], 32, 100*ms, func() {})

		s.assertWithin(25*ms+4*nearTrip, "the rival's wait", func() {
			rival := s.queueCall(s.ctx, clients[1])
			time.Sleep(18 * ms)
			holder.Release(s.ctx)
			s.granted(rival).Release(s.ctx)
		})
	})
}

// A relay of two would empty the queue, and so cost a handover for every second grant.
func TestRelayDoesNotShortenTheTurnsOfClientsWithTwoCallers(t *testing.T) {
	onOneMaster(t, seeds(1), func(s *situation) {
		var callers sync.WaitGroup
		var holder *world.Client
		grants, turns := 0, 0
		for _, c := range s.addClients(4, func() time.Duration { return nearTrip }) {
			s.busyCallers(&callers, c, 2, second, func() {
				if grants++; holder != c {
					holder = c
					turns++
				}
			})
		}
		callers.Wait()

		assert.GreaterOrEqual(s, grants/turns, 4, "grants per turn")
	})
}

func TestRelaysOfALoneClientAreNotCutShort(t *testing.T) {
	onOneMaster(t, seeds(1), func(s *situation) {
		attempts, grants := 0, 0
		c := s.clientAt(nearTrip, onRound(func(op redlock.Op) {
			if op == redlock.OpAcquire {
				attempts++
			}
		}))
		var callers sync.WaitGroup

		s.busyCallers(&callers, c, 32, second, func() { grants++ })
		callers.Wait()

		assert.GreaterOrEqual(s, grants/attempts, 14, "grants per attempt")
	})
}

func TestRelayFreesTheLockIfTheNextCallerGivesUp(t *testing.T) {
	onFiveMasters(t, seeds(1), func(s *situation) {
		clients := s.addClients(2, func() time.Duration { return nearTrip })
		impatient, giveUp := context.WithCancel(s.ctx)
		atOnce := redlock.WithBackgroundRelease()
		var first, next *queuedCall
		s.behindHolder(clients[0], func() {
			first, next = s.queueCall(s.ctx, clients[0], atOnce), s.queueCall(impatient, clients[0], atOnce)
		})
		l := s.granted(first)
		rival := s.queueCall(s.ctx, clients[1])
		time.Sleep(20 * ms)

		l.Release(s.ctx)
		giveUp() // before the next caller has run

		s.assertWithin(10*nearTrip, "the rival's wait", func() { s.granted(rival) })
		<-next.done
		assert.ErrorIs(s, next.err, context.Canceled)
	})
}

func TestRelayFreesTheLockIfALaterCallersTracePanics(t *testing.T) {
	onFiveMasters(t, seeds(1), func(s *situation) {
		c := s.clientAt(nearTrip)
		grants := 0
		secondPanics := redlock.WithTrace(&redlock.Trace{Granted: func(string, redlock.Token, time.Duration) {
			if grants++; grants == 2 {
				panic("a bug in the trace")
			}
		}})
		var first *queuedCall
		var panicking sync.WaitGroup
		s.behindHolder(c, func() {
			first = s.queueCall(s.ctx, c, secondPanics)
			panicking.Go(func() { assert.Panics(s, func() { c.Acquire(s.ctx, "lock", secondPanics) }) })
			synctest.Wait()
		})

		s.granted(first).Release(s.ctx)
		panicking.Wait()

		s.assertWithin(5*nearTrip, "the next call", func() { s.mustAcquire(c, plan.Writer) })
	})
}

// A yieldingClock stands for a busy machine. Whenever the client reads it, the other goroutines run first,
// unless they are already doing so.
type yieldingClock struct {
	clock.Clock
	yields *atomic.Bool
}

func (c yieldingClock) Now() clock.Reading {
	if c.yields.CompareAndSwap(true, false) {
		for range 10 {
			runtime.Gosched()
		}
		c.yields.Store(true)
	}
	return c.Clock.Now()
}

// The next caller runs as soon as it is woken, and releases the lock at once.
func TestRelayChecksItsKeysBeforeTheNextCallerCanReleaseThem(t *testing.T) {
	onOneMaster(t, seeds(1), func(s *situation) {
		var yields atomic.Bool
		c := s.clientAt(nearTrip, redlock.WithClock(yieldingClock{clock.Runtime(), &yields}))
		var first *queuedCall
		var next sync.WaitGroup
		s.behindHolder(c, func() {
			first = s.queueCall(s.ctx, c)
			next.Go(func() { assert.NoError(s, c.Do(s.ctx, "lock", world.NoWork)) })
			synctest.Wait()
		})
		l := s.granted(first)

		yields.Store(true)
		assert.NoError(s, l.Release(s.ctx))
		next.Wait()
	})
}

// An interruptingClock calls interrupt at one of its readings, and lets the other goroutines run.
type interruptingClock struct {
	clock.Clock
	readingsLeft atomic.Int64
	interrupt    func()
}

func (c *interruptingClock) Now() clock.Reading {
	if c.readingsLeft.Add(-1) == 0 {
		c.interrupt()
		for range 10 {
			runtime.Gosched()
		}
	}
	return c.Clock.Now()
}

func TestRelayFreesTheLockWheneverTheNextCallerGivesUpDuringARelease(t *testing.T) {
	for reading := range int64(8) {
		onOneMaster(t, seeds(1), func(s *situation) {
			impatient, giveUp := context.WithCancel(s.ctx)
			defer giveUp()
			local := &interruptingClock{Clock: clock.Runtime(), interrupt: giveUp}
			c := s.clientAt(nearTrip, redlock.WithClock(local))
			var first *queuedCall
			s.behindHolder(c, func() {
				first = s.queueCall(s.ctx, c)
				go c.Do(impatient, "lock", world.NoWork)
				synctest.Wait()
			})
			l := s.granted(first)

			local.readingsLeft.Store(1 + reading)
			assert.NoError(s, l.Release(s.ctx))

			time.Sleep(3 * nearTrip)
			assert.Zero(s, s.keysOfLock(0), "after an interruption at reading %d", reading)
		})
	}
}

// The counter on the masters is the token of the relay's last caller.
func TestStatusShowsTheTokenOfARelaysLongRunningCaller(t *testing.T) {
	for longRunning := range 3 {
		onFiveMasters(t, seeds(1), func(s *situation) {
			c := s.clientAt(nearTrip)
			calls := s.startRelay(c, 3)
			for _, call := range calls[:longRunning] {
				l := s.granted(call)
				require.NoError(s, l.Extend(s.ctx), "an extension can record a token too")
				l.Release(s.ctx)
			}
			l := s.granted(calls[longRunning])
			until := l.Until()

			time.Sleep(relayTime + nearTrip)
			assert.Equal(s, l.Token(), s.tokenInStatus(c), "caller %d", longRunning)
			assert.Equal(s, until, l.Until(), "showing the token does not extend the lease")

			time.Sleep(usualTTL / 2)
			require.NoError(s, l.Extend(s.ctx))
			time.Sleep(usualTTL * 3 / 4)
			assert.Equal(s, l.Token(), s.tokenInStatus(c), "caller %d, in its second lease", longRunning)
		})
	}
}

// tokenInStatus returns the token of the lock's only holder, as an operator sees it.
func (s *situation) tokenInStatus(c *world.Client) redlock.Token {
	s.Helper()
	status, err := c.Status(s.ctx, "lock")
	require.NoError(s, err)
	require.Len(s, status.Holders, 1)
	return status.Holders[0].Token
}
