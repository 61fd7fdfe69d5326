package simtest

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/world"
)

// Each of these tests follows one step of a handover, without random choices. A waiter that misses the step
// still gets the lock at a later poll, so the tests bound the time. turns_test.go explains the terms.

// aFewTrips is enough for a handover between clients whose round trips take a millisecond.
const aFewTrips = 8 * ms

// timeToJoin is enough for such a client to subscribe to messages, and to fall asleep in line.
const timeToJoin = 40 * ms

// offBeat keeps a hold away from the times at which every release wakes a waiter; see package gap.
const offBeat = 10 * ms

// startWaiter lets c wait for the lock, and gives it the time to join the line. The result waits for its grant.
func (s *situation) startWaiter(c *world.Client, k plan.Kind, opts ...redlock.Option) (await func()) {
	var call sync.WaitGroup
	call.Go(func() { s.assertAcquires(c, k, opts...) })
	time.Sleep(timeToJoin)
	return call.Wait
}

// line returns the tickets in the first master's wait list.
func (s *situation) line() []string {
	list, _ := s.Masters[0].Do("GET", transport.WaitersKey("lock")).(string)
	return strings.Fields(list)
}

// onEachMaster runs a command on all masters, as an operator would.
func (s *situation) onEachMaster(command ...string) {
	for _, m := range s.Masters {
		m.Do(command...)
	}
}

func TestReleaseReachesTheWaiterWithinAFewTrips(t *testing.T) {
	onThreeMasters(t, seeds(1), func(s *situation) {
		holder, c := s.clientAt(ms), s.clientAt(ms)
		time.Sleep(offBeat)
		l := s.mustAcquire(holder, plan.Writer)
		await := s.startWaiter(c, plan.Writer)

		require.NoError(s, l.Release(s.ctx))

		s.assertWithin(aFewTrips, "Acquire", await)
	})
}

func TestWaiterPollsForALockThatIsFreedWithoutAMessage(t *testing.T) {
	onThreeMasters(t, seeds(1), func(s *situation) {
		holder, c := s.clientAt(ms), s.clientAt(ms)
		l := s.mustAcquire(holder, plan.Writer, redlock.WithTTL(time.Minute))
		var call sync.WaitGroup
		call.Go(func() { assert.NoError(s, c.Do(s.ctx, l.Name(), world.NoWork, redlock.WithTTL(time.Minute))) })
		time.Sleep(second)

		s.onEachMaster("DEL", l.Name())

		s.assertWithin(redlock.DefaultRetryMax+4*second, "Do", call.Wait)
	})
}

func TestWaiterThatGivesUpLeavesNoTicket(t *testing.T) {
	onThreeMasters(t, seeds(1), func(s *situation) {
		holder, c := s.clientAt(ms), s.clientAt(ms)
		s.mustAcquire(holder, plan.Writer)
		time.AfterFunc(second/2, func() { assert.Len(s, s.line(), 1, "while it waits") })

		_, err := c.Acquire(s.ctx, "lock", redlock.WithMaxWait(second))
		time.Sleep(aFewTrips)

		require.ErrorIs(s, err, redlock.ErrHeld)
		assert.Empty(s, s.line())
	})
}

// The distant waiter gives up while the message of its handover is on the way.
func TestWaiterThatGivesUpPassesItsReservationOn(t *testing.T) {
	const distantTrip = 40 * ms
	onThreeMasters(t, seeds(1), func(s *situation) {
		holder, distant, next := s.clientAt(ms), s.clientAt(distantTrip), s.clientAt(ms)
		l := s.mustAcquire(holder, plan.Writer)
		ctx, giveUp := context.WithCancel(s.ctx)
		go distant.Acquire(ctx, "lock")
		time.Sleep(second)
		await := s.startWaiter(next, plan.Writer)
		time.Sleep(second)

		require.NoError(s, l.Release(s.ctx))
		giveUp()

		s.assertWithin(distantTrip/2+aFewTrips, "Acquire", await)
	})
}

// A master reserves a second slot for a waiter if that has polled again since the first was handed over.
func TestWaiterThatGetsASlotPassesItsOtherReservationOn(t *testing.T) {
	onThreeMasters(t, seeds(1), func(s *situation) {
		holder, first, next := s.clientAt(ms), s.clientAt(ms), s.clientAt(ms)
		s.mustAcquire(holder, plan.TwoSlots)
		s.mustAcquire(holder, plan.TwoSlots)
		clear(s.holders) // the test takes their keys away
		awaitFirst := s.startWaiter(first, plan.TwoSlots)
		time.Sleep(second / 2)
		awaitNext := s.startWaiter(next, plan.TwoSlots)
		time.Sleep(second / 2)
		ticket := s.line()[0]
		_, channel, _ := strings.Cut(ticket, "-")

		for slot := range 2 {
			s.onEachMaster("SET", transport.SlotKey("lock", slot), transport.ReservedPrefix+ticket, "PX", "2000")
		}
		s.onEachMaster("PUBLISH", channel, "lock")
		awaitFirst()

		s.assertWithin(aFewTrips, "the next waiter's Acquire", awaitNext)
	})
}

// A release wakes no waiter, because its client has another caller. That caller gives up before it is served.
func TestUnusedTurnIsPassedOn(t *testing.T) {
	onThreeMasters(t, seeds(1), func(s *situation) {
		first, c, next := s.clientAt(ms), s.clientAt(ms), s.clientAt(ms)
		l := s.mustAcquire(first, plan.Writer)
		ctx, giveUp := context.WithCancel(s.ctx)
		giveUpAtRelease := onRound(func(op redlock.Op) {
			if op == transport.OpRelease {
				giveUp()
			}
		})
		go c.Do(s.ctx, "lock", world.NoWork, giveUpAtRelease)
		time.Sleep(timeToJoin)
		go c.Do(ctx, "lock", world.NoWork)
		await := s.startWaiter(next, plan.Writer)

		require.NoError(s, l.Release(s.ctx))

		s.assertWithin(3*aFewTrips, "Acquire", await)
	})
}

func TestCallersOfOneClientGetTheLockInOrderOfArrival(t *testing.T) {
	onThreeMasters(t, seeds(1), func(s *situation) {
		c := s.clientAt(ms)
		l := s.mustAcquire(c, plan.Writer)
		served := make(chan int, 4)
		for caller := range cap(served) {
			go c.Do(s.ctx, "lock", func(context.Context, *redlock.Lock) error {
				served <- caller
				return nil
			})
			time.Sleep(ms)
		}

		require.NoError(s, l.Release(s.ctx))

		assert.Equal(s, []int{0, 1, 2, 3}, []int{<-served, <-served, <-served, <-served})
	})
}
