package simtest

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/testing/simredis"
	"github.com/quorumlock/quorumlock/internal/testing/tier"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/verify"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/world"
)

// A call that gives up reports why it had to wait: ErrHeld for a holder, or ErrNoQuorum for an
// outage. These tests check that the reason is up to date, even if the call only waited behind
// other callers of its client. A local holder is one in the caller's own client.
//
// A client queues its callers of a lock, and those behind the first report the result of the
// client's latest attempt. TryAcquire always asks the masters, so the tests use it to show an
// outage to the client.
//
// Each test runs in a situation, a simulated cluster in virtual time. By default, its clients have
// a TTL of 10 s (usualTTL) and a master timeout of 100 ms (usualTimeout).

// A boundedWait is one way to wait for "lock" for a limited time.
type boundedWait struct {
	kind     plan.Kind
	all      bool // use AcquireAll
	deadline bool // limit the context instead of using WithMaxWait
	limit    time.Duration
}

// withoutWaiting asks for an exclusive lock with a maximum wait of 0.
var withoutWaiting = boundedWait{kind: plan.Writer, limit: 0}

func TestWaitForAFreeLockReportsAnOutageFromTheFirstCall(t *testing.T) {
	forEachWait(t, func(s *situation, w boundedWait) {
		c := s.nearClient()

		for _, fault := range []simredis.Fault{world.Partition, world.Refusal} {
			heal := c.BreakLinks(fault, majorityOfFive...)
			s.keepCalling(c, w, second/2, s.wantReason(redlock.ErrNoQuorum))
			heal()
		}
	})
}

// The masters without the holder's key tell the second waiter only that it is not next.
func TestWaitBehindAnotherClientReportsNoLostKey(t *testing.T) {
	onFiveMasters(t, seeds(1), func(s *situation) {
		for _, master := range majorityOfFive {
			s.Masters[master].Do("SET", "lock", "another library", "PX", "60000")
		}
		wait := func(c *world.Client, limit time.Duration) error {
			ctx, cancel := context.WithTimeout(s.ctx, limit)
			defer cancel()
			_, err := c.Acquire(ctx, "lock")
			return err
		}
		first, later := s.nearClient(), s.nearClient()
		later.BreakLinks(simredis.Fault{ReplyDelay: 10 * ms}, majorityOfFive...) // the other masters answer first
		var firstWait sync.WaitGroup
		defer firstWait.Wait()
		firstWait.Go(func() { wait(first, 3*second) })
		time.Sleep(second)

		err := wait(later, second)

		assert.ErrorContains(s, err, "another waiter is ahead")
		assert.NotContains(s, err.Error(), "deleted")
		assert.ErrorIs(s, err, redlock.ErrHeld)
	})
}

func TestWaitOfAnIdleClientDoesNotReportAPastOutage(t *testing.T) {
	forEachWait(t, func(s *situation, w boundedWait) {
		holder, c := s.nearClient(), s.nearClient()
		s.occupy(holder, w.kind)

		heal := c.BreakLinks(world.Partition, majorityOfFive...)
		s.keepCalling(c, w, usualTimeout, s.wantReason(redlock.ErrNoQuorum))

		heal()
		time.Sleep(2 * usualTimeout) // the client is idle, and its last attempt met the outage
		s.keepCalling(c, w, usualTimeout, s.wantReason(redlock.ErrHeld))
	})
}

func TestWaitOfABusyClientFollowsAnOutageAndTheRecovery(t *testing.T) {
	const begin, end = second, 2 * second // of the outage
	const lag = 5 * usualTimeout          // for this long after each change, either reason is acceptable
	forEachWait(t, func(s *situation, w boundedWait) {
		holder, c := s.nearClient(), s.nearClient()
		s.occupy(holder, w.kind)
		time.AfterFunc(begin-s.Now(), func() {
			heal := c.BreakLinks(world.Partition, majorityOfFive...)
			time.AfterFunc(end-begin, heal)
		})

		s.keepCalling(c, w, end+second, func(err error) {
			switch now := s.Now(); {
			case now < begin || now > end+lag:
				s.assertReason(redlock.ErrHeld, err)
			case now > begin+lag && now < end:
				s.assertReason(redlock.ErrNoQuorum, err)
			}
		})
	})
}

// The first waiter last saw a holder, and is asleep when the outage begins. A call that queues
// behind it must report the newer result of TryAcquire.
func TestWaitBehindASleepingWaiterReportsWhatAnotherCallerSaw(t *testing.T) {
	forEachWait(t, func(s *situation, w boundedWait) {
		holder, c := s.nearClient(), s.nearClient()
		s.occupy(holder, w.kind)
		go c.Acquire(s.ctx, "lock", w.kind.Option())
		time.Sleep(second)

		heal := c.BreakLinks(world.Partition, majorityOfFive...)
		_, err := c.TryAcquire(s.ctx, "lock")
		s.assertReason(redlock.ErrNoQuorum, err)
		err = w.call(s.ctx, c)
		s.assertReason(redlock.ErrNoQuorum, err)

		heal()
		time.Sleep(redlock.DefaultRetryMax + 2*usualTimeout) // for the waiter to ask again
		err = w.call(s.ctx, c)
		s.assertReason(redlock.ErrHeld, err)
	})
}

// The call first finds the lock held. It asks again when that lease expires, and meets
// the outage, so ErrHeld is out of date by the time it gives up.
func TestAcquireAllDropsAnEarlyRefusalAfterAnOutage(t *testing.T) {
	const lease = second
	onFiveMasters(t, seeds(1), func(s *situation) {
		holder, c := s.nearClient(), s.nearClient()
		s.mustAcquire(holder, plan.Writer, redlock.WithTTL(lease))
		time.AfterFunc(lease/2, func() { c.BreakLinks(world.Partition, majorityOfFive...) })

		w := boundedWait{kind: plan.Writer, all: true, deadline: true, limit: 3 * lease}
		err := w.call(s.ctx, c)
		s.assertReason(redlock.ErrNoQuorum, err)
	})
}

// The client has seen the outage, but needs no master to know that its own caller holds the lock.
func TestWaitBehindALocalHolderReportsTheHolderDuringAnOutage(t *testing.T) {
	onFiveMasters(t, seeds(1), func(s *situation) {
		c := s.nearClient()
		s.occupy(c, plan.Writer)
		c.BreakLinks(world.Partition, majorityOfFive...)

		_, err := c.TryAcquire(s.ctx, "lock")
		s.assertReason(redlock.ErrNoQuorum, err)

		s.assertWithin(0, "a call that may not wait", func() {
			err := withoutWaiting.call(s.ctx, c)
			s.assertReason(redlock.ErrHeld, err)
		})
	})
}

// The next caller's attempt has not timed out yet, so the client knows of the outage only from the
// holder's failed extensions.
func TestWaitReportsTheOutageInWhichALocalLeaseExpired(t *testing.T) {
	onFiveMasters(t, seeds(1), func(s *situation) {
		c := s.nearClient()
		l := s.mustAcquire(c, plan.Writer, redlock.WithTTL(second), redlock.WithAutoExtend(redlock.NoLimit))

		c.BreakLinks(world.Partition, majorityOfFive...)
		go c.Acquire(s.ctx, "lock") // the next caller, which queues behind the holder
		<-l.Context().Done()
		time.Sleep(usualTimeout / 2)

		err := withoutWaiting.call(s.ctx, c)
		s.assertReason(redlock.ErrNoQuorum, err)
	})
}

// The client's last attempt met an outage, but that was 5 s before the release. The last call fails
// only because the next caller is about to get the lock.
func TestWaitDoesNotReportAnOutageThatALocalHolderOutlasted(t *testing.T) {
	onFiveMasters(t, seeds(1), func(s *situation) {
		c := s.clientAt(4 * ms)
		l := s.mustAcquire(c, plan.Writer)

		heal := c.BreakLinks(world.Partition, majorityOfFive...)
		_, err := c.TryAcquire(s.ctx, "lock")
		s.assertReason(redlock.ErrNoQuorum, err)

		heal()
		go c.Acquire(s.ctx, "lock") // the next caller, which queues behind the holder
		time.Sleep(usualTTL / 2)

		go l.Release(s.ctx)
		time.Sleep(ms) // the next caller's attempt is in flight
		err = withoutWaiting.call(s.ctx, c)
		s.assertReason(redlock.ErrHeld, err)
	})
}

// Unlike in the previous test, the client has seen the outage just before the release.
func TestWaitReportsTheOutageInWhichALocalHolderReleased(t *testing.T) {
	onFiveMasters(t, seeds(1), func(s *situation) {
		c := s.nearClient()
		l := s.mustAcquire(c, plan.Writer)
		go c.Acquire(s.ctx, "lock") // the next caller, which queues behind the holder

		c.BreakLinks(world.Partition, majorityOfFive...)
		_, err := c.TryAcquire(s.ctx, "lock")
		s.assertReason(redlock.ErrNoQuorum, err)

		go l.Release(s.ctx)
		time.Sleep(ms) // the next caller's attempt is in flight
		err = withoutWaiting.call(s.ctx, c)
		s.assertReason(redlock.ErrNoQuorum, err)
	})
}

// Each attempt takes a whole master timeout. If the queued callers made their attempts one after
// another, the last would return only after four timeouts.
func TestWaitInAnOutageOutlastsItsLimitByAtMostOneTry(t *testing.T) {
	const limit, callers = usualTimeout / 5, 4
	onFiveMasters(t, seeds(20), func(s *situation) {
		c := s.nearClient()
		c.BreakLinks(world.Partition)

		var calls sync.WaitGroup
		for range callers {
			calls.Go(func() {
				s.assertWithin(limit+usualTimeout, "a call", func() {
					err := boundedWait{kind: plan.Writer, limit: limit}.call(s.ctx, c)
					s.assertReason(redlock.ErrNoQuorum, err)
				})
			})
		}
		calls.Wait()
	})
}

// forEachWait runs f on five masters for each kind of lock and each way to bound a wait.
func forEachWait(t *testing.T, f func(*situation, boundedWait)) {
	limits := []boundedWait{
		{limit: 0}, // not as a deadline, because such a call would send nothing
		{limit: usualTimeout / 2},
		{limit: 8 * usualTimeout},
		{limit: usualTimeout / 2, deadline: true},
		{limit: 8 * usualTimeout, deadline: true},
	}
	for name, way := range waysToLock {
		for _, w := range tier.Sample(2, limits) {
			w.kind, w.all = way.kind, way.all
			t.Run(fmt.Sprintf("%s, limit %v, deadline=%t", name, w.limit, w.deadline), func(t *testing.T) {
				onFiveMasters(t, seeds(1), func(s *situation) { f(s, w) })
			})
		}
	}
}

// call makes client c wait for the lock once.
func (w boundedWait) call(ctx context.Context, c *world.Client) (err error) {
	opts := []redlock.Option{w.kind.Option()}
	if w.deadline {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, w.limit)
		defer cancel()
	} else {
		opts = append(opts, redlock.WithMaxWait(w.limit))
	}

	if w.all {
		_, err = c.AcquireAll(ctx, []string{"lock", "other"}, opts...)
		return err
	}
	return c.Do(ctx, "lock", world.NoWork, opts...)
}

// keepCalling starts two calls every 30 ms for the duration d, and passes each result to check.
func (s *situation) keepCalling(c *world.Client, w boundedWait, d time.Duration, check func(error)) {
	var callers sync.WaitGroup
	for end := s.Now() + d; s.Now() < end; time.Sleep(30 * ms) {
		for range 2 {
			callers.Go(func() { check(w.call(s.ctx, c)) })
		}
	}
	callers.Wait()
}

// assertReason asserts that err matches want, and no other reason for a wait.
func (s *situation) assertReason(want, err error) {
	s.Helper()
	assert.ErrorIs(s, err, want, "at %v", s.Now())
	assert.Len(s, verify.ReasonsOf(err), 1, "reasons at %v in: %v", s.Now(), err)
}

// wantReason returns assertReason as a check for keepCalling.
func (s *situation) wantReason(want error) func(error) {
	return func(err error) { s.assertReason(want, err) }
}

// occupy makes c hold "lock" so that no room is left for a caller of kind k.
func (s *situation) occupy(c *world.Client, k plan.Kind) {
	for range k.Slots() {
		s.mustAcquire(c, plan.WithSlots(k.Slots()), redlock.WithTTL(time.Minute))
	}
}
