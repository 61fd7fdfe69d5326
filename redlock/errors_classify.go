package redlock

import (
	"errors"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// This file decides what a failure means for a caller that could try again.

// rejoinsIn returns the time until enough masters regain their votes to complete a quorum. It
// returns 0 if a quorum already replied, or if those masters would not be enough.
func (e *QuorumError) rejoinsIn() time.Duration {
	var left []time.Duration
	for _, err := range e.Errors.WrappedErrors() {
		if delay, ok := errors.AsType[*RejoinError](err); ok {
			left = append(left, delay.Left)
		}
	}
	missing := e.Need - e.Won - e.Lost // replies still needed for a quorum
	if missing <= 0 || missing > len(left) {
		return 0
	}
	slices.Sort(left)
	return left[missing-1]
}

// needsOperator reports whether a quorum is impossible until an operator fixes a master. A key of
// the wrong type counts only if lasted is set, meaning that the failures have persisted for a
// while, because another program may be about to delete that key.
func (e *QuorumError) needsOperator(lasted bool) bool {
	return e.blockedBy(func(err error) bool {
		mayPass := !lasted && transport.CauseOf(err) == transport.CauseWrongType
		return transport.NeedsOperator(err) && !mayPass
	})
}

// isPermanent reports whether a master's error can be fixed only by changing the program, and not
// by anything an operator does to the master.
func isPermanent(err error) bool {
	cause := transport.CauseOf(err)
	return cause == transport.CauseClosed || cause == transport.CauseCrossSlot
}

// blockedBy reports whether so many masters failed with a matching error that the rest cannot form
// a quorum.
func (e *QuorumError) blockedBy(matches func(error) bool) bool {
	refused := 0
	for _, err := range e.Errors.WrappedErrors() {
		if matches(err) {
			refused++
		}
	}
	return refused > e.Won+e.Lost+e.Unknown-e.Need
}

// isConclusive reports whether err shows that the lock was held, a quorum was unreachable, or the client was
// overloaded. Matching ErrNoQuorum is not enough, because an interrupted attempt on healthy masters does too.
func isConclusive(err error) bool {
	if errors.Is(err, ErrHeld) || endedAtGate(err) {
		return true
	}
	failure, ok := errors.AsType[*QuorumError](err)
	return ok && failure.blockedBy(isMasterFailure)
}

// isMasterFailure reports whether err is from a master that failed or timed out, rather than one
// that refused the request or may still reply.
func isMasterFailure(err error) bool {
	master, ok := err.(*MasterError)
	return ok && !master.Pending() && !master.Refused()
}
