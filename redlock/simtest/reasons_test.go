package simtest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simredis"
)

// A boundedWait is one way to wait for "lock" for a limited time.
type boundedWait struct {
	kind     kind
	all      bool // use AcquireAll
	deadline bool // limit the context instead of using WithMaxWait
	limit    time.Duration
}

// forEachWait runs f on five masters for each kind of lock and each way to bound a wait.
func forEachWait(t *testing.T, f func(*situation, boundedWait)) {
	for _, w := range []boundedWait{{kind: writer}, {kind: reader}, {kind: 2}, {kind: writer, all: true}} {
		for _, w.deadline = range []bool{false, true} {
			for _, w.limit = range []time.Duration{0, usualTimeout / 2, 8 * usualTimeout} {
				if w.deadline && w.limit == 0 {
					continue // such a call sends nothing
				}
				t.Run(fmt.Sprintf("%+v", w), func(t *testing.T) {
					onFiveMasters(t, 1, func(s *situation) { f(s, w) })
				})
			}
		}
	}
}

func (w boundedWait) call(ctx context.Context, c *client) (err error) {
	opts := []redlock.Option{w.kind.option()}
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
	return c.Do(ctx, "lock", noWork, opts...)
}

// stream starts two calls every 30 ms for the duration d, and passes each result to check.
func (s *situation) stream(c *client, w boundedWait, d time.Duration, check func(error)) {
	var callers sync.WaitGroup
	for end := s.now() + d; s.now() < end; time.Sleep(30 * ms) {
		for range 2 {
			callers.Go(func() { check(w.call(s.ctx, c)) })
		}
	}
	callers.Wait()
}

// wantReason returns a check that an error matches want, and no other reason for a wait.
func (s *situation) wantReason(want error) func(error) {
	return func(err error) {
		if got := reasonsOf(err); len(got) != 1 || got[0] != want {
			s.Errorf("at %v: got %v, want only %q", s.now(), err, want)
		}
	}
}

// reasonsOf returns the reasons for a wait that err matches.
func reasonsOf(err error) (reasons []error) {
	for _, reason := range []error{redlock.ErrHeld, redlock.ErrNoQuorum, redlock.ErrExpired} {
		if errors.Is(err, reason) {
			reasons = append(reasons, reason)
		}
	}
	return reasons
}

// occupy makes c hold "lock" so that no room is left for a caller of kind k.
func (s *situation) occupy(c *client, k kind) {
	slots := max(k, writer)
	for range slots {
		s.mustAcquire(c, slots, redlock.WithTTL(time.Minute))
	}
}

func TestWaitForAFreeLockReportsAnOutageFromTheFirstCall(t *testing.T) {
	forEachWait(t, func(s *situation, w boundedWait) {
		c := s.nearClient()
		for _, fault := range []simredis.Fault{partition, refusal} {
			heal := c.breakLinks(fault, 0, 1, 2)
			s.stream(c, w, second/2, s.wantReason(redlock.ErrNoQuorum))
			heal()
		}
	})
}

func TestWaitOfAnIdleClientDoesNotReportAPastOutage(t *testing.T) {
	forEachWait(t, func(s *situation, w boundedWait) {
		holder, c := s.nearClient(), s.nearClient()
		s.occupy(holder, w.kind)
		heal := c.breakLinks(partition, 0, 1, 2)
		s.stream(c, w, usualTimeout, s.wantReason(redlock.ErrNoQuorum))
		heal()
		time.Sleep(2 * usualTimeout)
		s.stream(c, w, usualTimeout, s.wantReason(redlock.ErrHeld))
	})
}

func TestWaitOfABusyClientFollowsAnOutageAndTheRecovery(t *testing.T) {
	const begin, end, lag = second, 2 * second, 5 * usualTimeout
	forEachWait(t, func(s *situation, w boundedWait) {
		holder, c := s.nearClient(), s.nearClient()
		s.occupy(holder, w.kind)
		time.AfterFunc(begin-s.now(), func() { time.AfterFunc(end-begin, c.breakLinks(partition, 0, 1, 2)) })
		s.stream(c, w, end+second, func(err error) {
			switch now := s.now(); {
			case now < begin || now > end+lag:
				s.wantReason(redlock.ErrHeld)(err)
			case now > begin+lag && now < end:
				s.wantReason(redlock.ErrNoQuorum)(err)
			}
		})
	})
}

func TestWaitBehindASleepingWaiterReportsWhatAnotherCallerSaw(t *testing.T) {
	forEachWait(t, func(s *situation, w boundedWait) {
		holder, c := s.nearClient(), s.nearClient()
		s.occupy(holder, w.kind)
		go c.Acquire(s.ctx, "lock", w.kind.option())
		time.Sleep(second)

		heal := c.breakLinks(partition, 0, 1, 2)
		_, err := c.TryAcquire(s.ctx, "lock")
		s.wantReason(redlock.ErrNoQuorum)(err)
		s.wantReason(redlock.ErrNoQuorum)(w.call(s.ctx, c))

		heal()
		time.Sleep(redlock.DefaultRetryMax + 2*usualTimeout)
		s.wantReason(redlock.ErrHeld)(w.call(s.ctx, c))
	})
}

func TestAcquireAllDropsAnEarlyRefusalAfterAnOutage(t *testing.T) {
	onFiveMasters(t, 1, func(s *situation) {
		holder, c := s.nearClient(), s.nearClient()
		s.mustAcquire(holder, writer, redlock.WithTTL(second))
		time.AfterFunc(second/2, func() { c.breakLinks(partition, 0, 1, 2) })
		w := boundedWait{kind: writer, all: true, deadline: true, limit: 3 * second}
		s.wantReason(redlock.ErrNoQuorum)(w.call(s.ctx, c))
	})
}

func TestWaitBehindALocalHolderReportsTheHolderDuringAnOutage(t *testing.T) {
	onFiveMasters(t, 1, func(s *situation) {
		c := s.nearClient()
		s.occupy(c, writer)
		c.breakLinks(partition, 0, 1, 2)
		_, err := c.TryAcquire(s.ctx, "lock")
		s.wantReason(redlock.ErrNoQuorum)(err)
		s.assertWithin(0, "a call that may not wait", func() {
			s.wantReason(redlock.ErrHeld)(boundedWait{kind: writer}.call(s.ctx, c))
		})
	})
}

func TestWaitReportsTheOutageInWhichALocalLeaseExpired(t *testing.T) {
	onFiveMasters(t, 1, func(s *situation) {
		c := s.nearClient()
		l := s.mustAcquire(c, writer, redlock.WithTTL(second), redlock.WithAutoExtend(redlock.NoLimit))
		c.breakLinks(partition, 0, 1, 2)
		go c.Acquire(s.ctx, "lock")
		<-l.Context().Done()
		time.Sleep(usualTimeout / 2)
		s.wantReason(redlock.ErrNoQuorum)(boundedWait{kind: writer}.call(s.ctx, c))
	})
}

func TestWaitDoesNotReportAnOutageThatALocalHolderOutlasted(t *testing.T) {
	onFiveMasters(t, 1, func(s *situation) {
		c := s.clientAt(4 * ms)
		l := s.mustAcquire(c, writer)
		heal := c.breakLinks(partition, 0, 1, 2)
		_, err := c.TryAcquire(s.ctx, "lock")
		s.wantReason(redlock.ErrNoQuorum)(err)
		heal()
		go c.Acquire(s.ctx, "lock")
		time.Sleep(usualTTL / 2)

		go l.Release(s.ctx)
		time.Sleep(ms) // the next caller's attempt is in flight
		s.wantReason(redlock.ErrHeld)(boundedWait{kind: writer}.call(s.ctx, c))
	})
}

func TestWaitReportsTheOutageInWhichALocalHolderReleased(t *testing.T) {
	onFiveMasters(t, 1, func(s *situation) {
		c := s.nearClient()
		l := s.mustAcquire(c, writer)
		go c.Acquire(s.ctx, "lock")
		c.breakLinks(partition, 0, 1, 2)
		_, err := c.TryAcquire(s.ctx, "lock")
		s.wantReason(redlock.ErrNoQuorum)(err)

		go l.Release(s.ctx)
		time.Sleep(ms) // the next caller's attempt is in flight
		s.wantReason(redlock.ErrNoQuorum)(boundedWait{kind: writer}.call(s.ctx, c))
	})
}

func TestWaitInAnOutageOutlastsItsLimitByAtMostOneTry(t *testing.T) {
	const limit, callers = usualTimeout / 5, 4
	onFiveMasters(t, 20, func(s *situation) {
		c := s.nearClient()
		c.breakLinks(partition)

		var calls sync.WaitGroup
		for range callers {
			calls.Go(func() {
				s.assertWithin(limit+usualTimeout, "a call", func() {
					err := boundedWait{kind: writer, limit: limit}.call(s.ctx, c)
					s.wantReason(redlock.ErrNoQuorum)(err)
				})
			})
		}
		calls.Wait()
	})
}
