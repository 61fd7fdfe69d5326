package queue

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/lease"
)

// Reasons for a wait. Package redlock exports and documents them.
var (
	ErrHeld     = errors.New("held by another client")
	ErrNoQuorum = errors.New("no quorum of masters")
)

// An outcome is the result of the client's latest request for a lock. Queued callers send no
// requests of their own, so they report this result when they give up.
//
// An outcome lives only as long as its queue. An idle client therefore never reports a past outage,
// and a dead shard of a Redis Cluster does not affect the errors for locks on other shards.
type outcome struct {
	known bool          // whether any request has had a result yet; see also [Set.Delay]
	err   error         // why the request failed or is delayed, or nil if the lock was granted
	asOf  time.Duration // boot time before which results are out of date
}

// isOutage reports whether the request failed because of the masters rather than a holder.
func (o outcome) isOutage() bool { return o.known && o.err != nil && !errors.Is(o.err, ErrHeld) }

// Report records the result of a request for the named lock, as of the given boot time. A nil err
// means that the lock was granted. Report does nothing if the lock has no queue, or if the queue
// has a more recent result. If the result is the start of an outage, Report wakes the front caller.
func (s *Set) Report(name string, asOf time.Duration, err error) {
	s.mu.Lock()
	q := s.byName[name]
	if q == nil || asOf < q.outcome.asOf {
		s.mu.Unlock()
		return
	}
	previous := q.outcome
	q.setOutcome(asOf, err)
	outageBegan := q.outcome.isOutage() && !previous.isOutage()
	s.mu.Unlock()

	if outageBegan {
		// The caller at the front may be asleep behind a holder. It must start retrying, or the
		// queue would keep reporting the outage for seconds after the masters recover.
		q.Inbox.interrupt()
	}
}

// Delay records that the front caller cannot send its request yet, for the given reason. The earlier result
// then no longer explains why the other callers wait.
func (s *Set) Delay(q *Queue, reason error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	q.outcome = outcome{err: reason, asOf: q.outcome.asOf}
}

// DelayRelease is like Delay, for a front caller that has released l, and stays until that release is sent.
func (s *Set) DelayRelease(l *lease.Lease, reason error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if q := s.byName[l.Name]; q != nil && q.lease == l {
		q.outcome = outcome{err: reason, asOf: q.outcome.asOf}
	}
}

// setOutcome stores a result and wakes the callers in [Set.awaitOutcome]. Set.mu must be held.
func (q *Queue) setOutcome(asOf time.Duration, err error) {
	if !q.outcome.known {
		for element := q.waiting.Front(); element != nil; element = element.Next() {
			if c := element.Value.(*caller); c.awaitsOutcome {
				c.signal.Set()
			}
		}
	}
	q.outcome = outcome{known: true, err: err, asOf: asOf}
}

// awaitOutcome blocks a caller that is about to give up until the queue's outcome is known, because
// a held lock and an outage look alike until then. The caller waits no longer than a last attempt
// of its own could have taken.
func (s *Set) awaitOutcome(ctx context.Context, q *Queue, c *caller) {
	s.mu.Lock()
	givesUp := !c.atFront && c.Pass == Pass{}
	c.awaitsOutcome = givesUp && !q.outcome.known
	s.mu.Unlock()
	if c.awaitsOutcome && !s.closed() {
		c.signal.Wait(ctx, c.AttemptTimeout)
	}
}

// Reason returns the latest known reason why a caller in q does not hold the lock. The own argument
// is the last reason that the caller observed for itself, or nil.
func (s *Set) Reason(q *Queue, own error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return q.reason(own)
}

// reason implements [Set.Reason]. Set.mu must be held.
func (q *Queue) reason(own error) error {
	switch {
	case (q.lease == nil || !q.outcome.known) && q.outcome.err != nil:
		return q.outcome.err
	case !q.outcome.known:
		return fmt.Errorf("redlock: acquire %q: %w has answered yet", q.name, ErrNoQuorum)
	case errors.Is(own, ErrHeld):
		return own // it may name the holder
	}
	return heldLocally(q.name)
}

// heldLocally returns the reason for waiting behind a caller that was granted the lock.
func heldLocally(name string) error {
	return fmt.Errorf("redlock: acquire %q: %w (a caller in this process)", name, ErrHeld)
}
