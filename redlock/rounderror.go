package redlock

import (
	"context"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/quorumlock/quorumlock/redlock/internal/lease"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// sentinels has the error that each failure matches.
var sentinels = map[vote.Outcome]error{vote.NoQuorum: ErrNoQuorum, vote.Busy: ErrHeld, vote.Expired: ErrExpired, vote.Lost: ErrLost}

// reason returns a *MasterError that says why a master did not grant. It returns nil if the master granted.
func (r *round) reason(master int) error {
	if why := r.refusal(master); why != nil {
		return &MasterError{Node: r.core.masters.Name(master), Err: why}
	}
	return nil
}

func (r *round) refusal(master int) error {
	switch v := &r.Votes[master]; {
	case v.Answer == vote.Pending && r.TimedOut:
		return transport.TooLate(r.Timeout)
	case v.Answer == vote.Pending:
		return errNotAwaited
	case v.Answer == vote.Failed:
		return transport.RedactError(addAdvice(v.Err, r.Name, r.settings))
	case v.RejoinSeconds > 0:
		return &RejoinError{Left: time.Duration(v.RejoinSeconds) * time.Second}
	case v.Answer == vote.Held:
		return r.core.heldBy(v.Holder)
	case v.Stray:
		return errStray
	case v.Answer == vote.Gone || v.Answer == vote.Elsewhere:
		return errGone
	case v.Answer == vote.Ahead:
		return errAhead
	}
	return nil
}

// newError returns the error of the round. kind is the sentinel that it matches. The caller holds mu.
func (r *round) newError(kind error) *QuorumError {
	op := r.Op
	if op == transport.OpConfirm {
		op = transport.OpAcquire // callers do not know of the confirm round
	}
	if kind == ErrLost && r.Revoked() {
		kind = lease.ErrRevoked
	}
	e := &QuorumError{Op: op.String(), Name: r.Name, Need: r.settings.need, Won: r.Yes(), kind: kind}
	holder, _ := r.Holder()
	e.Owner = r.core.heldBy(holder).owner
	e.Errors = &multierror.Error{Errors: make([]error, 0, len(r.Votes))}
	reasons := make([]MasterError, len(r.Votes)) // one allocation for all: under contention, attempts fail often
	for master := range r.Votes {
		if why := r.refusal(master); why != nil {
			reasons[master] = MasterError{Node: r.core.masters.Name(master), Err: why}
			e.Errors.Errors = append(e.Errors.Errors, &reasons[master])
		}
	}
	e.Unknown = r.Unknown()
	e.Lost = len(r.Votes) - e.Won - e.Unknown
	return e
}

// acquireError returns the error of a failed acquire or confirm round.
func (r *round) acquireError(ctx context.Context) error {
	r.mu.Lock()
	err := r.newError(sentinels[vote.Refusal(&r.Ballot)])
	r.mu.Unlock() // ctx may be that of a lock, which has its own mutex
	if ctx.Err() != nil {
		return withLastFailure(contextError(ctx, "acquire", r.Name), err)
	}
	return err
}

// fail works like newError for a caller that does not hold mu.
func (r *round) fail(kind error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.newError(kind)
}
