package redlock

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/quorumlock/quorumlock/redlock/internal/lease"
	"github.com/quorumlock/quorumlock/redlock/internal/queue"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// Compare errors with these values by errors.Is. Each error of this package matches one of them, or the error of the caller's context.
// If a wait for a lock ended with its context, the error matches both.
var (
	// ErrHeld: another client has the lock, or is about to get it. Try again later.
	ErrHeld = queue.ErrHeld

	// ErrNoQuorum: too few masters carried out the request.
	ErrNoQuorum = errors.New("no quorum of masters")

	// ErrExpired: the lease has ended on the client's clock, or too few masters still have the key.
	ErrExpired = lease.ErrExpired

	// ErrLost: another client has the lock on a quorum of masters, or the lock was revoked ([Client.Revoke]).
	ErrLost = lease.ErrLost

	// ErrRevoked: the lock was revoked, so the masters keep it until the holder's release or the end of its lease. It also matches ErrLost.
	ErrRevoked = lease.ErrRevoked

	// ErrReleased: the lock has been released by its holder.
	ErrReleased = lease.ErrReleased

	// ErrInvalid: a setting or an argument was refused before any command was sent.
	ErrInvalid = errors.New("invalid")

	// ErrClosed: the client is closed. It also matches ErrInvalid.
	ErrClosed error = alsoInvalid("the client is closed")

	// ErrUnfit: [Client.Check] found masters that must not be used. It also matches ErrInvalid.
	ErrUnfit error = alsoInvalid("masters that must not be used")
)

// The errors of [Client.Do] and [Client.Lead] also say what has become of the function. They describe only the function of that call: if it
// returns the error of an inner Do, the outer error does not take these two over.
var (
	// ErrNotRun: the call did not get the lock, and has never called the function. Another call cannot do the work twice.
	ErrNotRun = errors.New("the function has not run")

	// ErrFinishedLate: the function has returned nil, but the lock had ended before. The work is done, so do not repeat it.
	ErrFinishedLate = errors.New("the function has finished, but after the lock had ended")
)

// A notRunError has the text of the reason, which names the acquisition.
type notRunError struct{ error }

func (e notRunError) Unwrap() []error { return []error{e.error, ErrNotRun} }

// withoutOutcome returns an error that matches all that err does, except for ErrNotRun and ErrFinishedLate. These come from another call,
// through the function's result or through the cause of a context. Most errors are returned as they are.
func withoutOutcome(err error) error {
	if errors.Is(err, ErrNotRun) || errors.Is(err, ErrFinishedLate) {
		return &otherCallError{err}
	}
	return err
}

// An otherCallError has no Unwrap, because errors.Is would look past it.
type otherCallError struct{ error }

func (e *otherCallError) As(target any) bool { return errors.As(e.error, target) }
func (e *otherCallError) Is(target error) bool {
	return target != ErrNotRun && target != ErrFinishedLate && errors.Is(e.error, target)
}

type alsoInvalid string

func (e alsoInvalid) Error() string        { return string(e) }
func (e alsoInvalid) Is(target error) bool { return target == ErrInvalid }

// The reasons why a single master did not grant. They do not match the errors above, which are about the quorum.
var (
	errGone       = errors.New("does not have the key: it was deleted, has expired, or was lost in a restart")
	errAhead      = errors.New("has a counter above the token")
	errStray      = errors.New("has granted another slot or token than the other masters")
	errNotAwaited = errors.New("was not waited for, because the outcome was already known")
)

// A heldError is the reason of a master on which another client has the key.
type heldError struct{ value, owner string }

// heldBy returns the error for a key with this value. It caches the last one, because most failed attempts find the same value.
func (c *core) heldBy(value string) *heldError {
	held := c.lastHolder.Load()
	if held == nil || held.value != value {
		held = &heldError{value, OwnerOf(value)}
		if value == transport.SharedHolder {
			held.owner = "readers"
		}
		c.lastHolder.Store(held)
	}
	return held
}

func (e *heldError) Error() string {
	if e.owner == "" {
		return "is held by another client"
	}
	return "is held by " + e.owner
}

// A RejoinError is the reason of a restarted master whose vote does not count yet, see [WithRejoinDelay].
type RejoinError struct {
	Left time.Duration // until its vote counts
}

func (e *RejoinError) Error() string {
	return fmt.Sprintf("has restarted, and counts again in %v (rejoin delay)", e.Left)
}

// A QuorumError says which operation failed, how the masters voted, and why. Get it with errors.As. It matches one of the errors above,
// and the error of each master.
type QuorumError struct {
	Op      string // acquire, extend, release, check, status, revoke
	Name    string // of the lock; empty for check
	Need    int    // the quorum
	Won     int    // masters that granted
	Lost    int    // masters that refused
	Unknown int    // masters that failed, do not count yet, or had not answered when the outcome was known
	Owner   string // of the lock, if another client has it and its name is known: see [WithOwner]

	// Errors has a *MasterError for each master that did not grant.
	//
	// Deprecated: Use [QuorumError.Masters], which needs no other module.
	Errors *multierror.Error

	kind error // ErrHeld, ErrNoQuorum, ErrExpired, ErrLost, lease.ErrRevoked or ErrUnfit
}

// Error returns the operation, the votes and the Reasons.
func (e *QuorumError) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "redlock: %s", e.Op)
	if e.Name != "" {
		fmt.Fprintf(&b, " %q", e.Name)
	}
	fmt.Fprintf(&b, ": %v", e.kind)
	if e.Owner != "" && (e.kind == ErrHeld || e.kind == ErrLost) {
		fmt.Fprintf(&b, ", %s", e.Owner)
	}
	yes, no := "granted", "refused"
	if e.Op == "check" {
		yes, no = "fit", "unfit"
	} else if e.Op == "status" || e.Op == "revoke" {
		yes = "answered"
	}
	fmt.Fprintf(&b, " (%d of %d masters %s, need %d", e.Won, e.Won+e.Lost+e.Unknown, yes, e.Need)
	if e.Lost > 0 {
		fmt.Fprintf(&b, "; %d %s", e.Lost, no)
	}
	b.WriteByte(')')

	separator := ": "
	for _, reason := range e.Reasons() {
		b.WriteString(separator + reason)
		separator = "; "
	}
	return b.String()
}

// Masters returns the error of each master that did not grant.
func (e *QuorumError) Masters() (all []*MasterError) {
	for _, err := range e.Errors.WrappedErrors() {
		if master, ok := err.(*MasterError); ok {
			all = append(all, master)
		}
	}
	return all
}

// Reasons returns each reason once, after the names of its masters. It leaves out masters that had not answered when the outcome was
// known, and masters that only repeat that Owner has the lock.
func (e *QuorumError) Reasons() []string {
	var reasons []string
	masters := map[string][]string{} // by reason
	for _, err := range e.Errors.WrappedErrors() {
		master, reason := "", err.Error()
		var node *MasterError
		if errors.As(err, &node) {
			if node.Pending() || e.repeats(node) {
				continue
			}
			master, reason = node.Node, node.Err.Error()
		}
		if masters[reason] == nil {
			reasons = append(reasons, reason)
		}
		masters[reason] = append(masters[reason], master)
	}
	for i, reason := range reasons {
		reasons[i] = strings.Join(masters[reason], ", ") + ": " + reason
	}
	return reasons
}

// repeats reports whether the reason of a master only says that Owner has the lock.
func (e *QuorumError) repeats(node *MasterError) bool {
	held, ok := node.Err.(*heldError)
	return ok && (e.kind == ErrHeld || e.kind == ErrLost) && held.owner == e.Owner
}

// Unwrap returns the error that it matches, and the error of each master.
func (e *QuorumError) Unwrap() []error {
	return append([]error{e.kind}, e.Errors.WrappedErrors()...)
}

// rejoinsIn returns the time until enough restarted masters count for a quorum. It returns 0 if these masters are not the reason.
func (e *QuorumError) rejoinsIn() time.Duration {
	var left []time.Duration
	for _, err := range e.Errors.WrappedErrors() {
		var rejoin *RejoinError
		if errors.As(err, &rejoin) {
			left = append(left, rejoin.Left)
		}
	}
	missing := e.Need - e.Won - e.Lost // masters that must answer before there is a quorum
	if missing <= 0 || missing > len(left) {
		return 0
	}
	slices.Sort(left)
	return left[missing-1]
}

// needsOperator reports whether no quorum can grant until an operator has corrected a master. Data of another type under a key
// counts only if it has lasted, because another program may be about to delete it.
func (e *QuorumError) needsOperator(lasted bool) bool {
	return e.blockedBy(func(err error) bool {
		return needsOperator(err) && (lasted || transport.CauseOf(err) != transport.CauseWrongType)
	})
}

// isPermanent reports whether the error of a master lasts until the program is changed.
func isPermanent(err error) bool {
	cause := transport.CauseOf(err)
	return cause == transport.CauseClosed || cause == transport.CauseCrossSlot
}

// blockedBy reports whether no quorum is left without the masters whose errors match.
func (e *QuorumError) blockedBy(matches func(error) bool) bool {
	refused := 0
	for _, err := range e.Errors.WrappedErrors() {
		if matches(err) {
			refused++
		}
	}
	return refused > e.Won+e.Lost+e.Unknown-e.Need
}

// A MasterError is the reason why one master did not grant.
type MasterError struct {
	Node string // the master's address if it is known, else "master 1" and so on
	Err  error
}

func (e *MasterError) Error() string { return e.Node + ": " + e.Err.Error() }

// Master returns the name of the master.
func (e *MasterError) Master() string { return e.Node }

// Refused reports whether the master answered and refused. It returns false if the master failed or did not answer in time.
func (e *MasterError) Refused() bool {
	var held *heldError
	return errors.As(e.Err, &held) || errors.Is(e.Err, errGone) || errors.Is(e.Err, errAhead) || errors.Is(e.Err, errStray)
}

// Pending reports whether the outcome was known before the master had answered or failed.
func (e *MasterError) Pending() bool { return e.Err == errNotAwaited }

// Unwrap returns the reason.
func (e *MasterError) Unwrap() error { return e.Err }

var errClosed = fmt.Errorf("redlock: %w", ErrClosed)

func invalid(format string, args ...any) error {
	return fmt.Errorf("redlock: %w: %s", ErrInvalid, fmt.Sprintf(format, args...))
}

// operatorAdvice has the causes that last until an operator acts.
var operatorAdvice = map[transport.Cause]string{
	transport.CauseWrongType:     "has other data under the lock's key or its counter's key; delete that data, or rename the lock",
	transport.CauseNoRights:      "does not give this user the rights that a lock needs",
	transport.CauseClosed:        "its go-redis client is closed; close that only after the lock client",
	transport.CauseCrossSlot:     "is a cluster, which never accepts a name with a closing brace and no hash tag; rename the lock",
	transport.CauseWrongPassword: "does not accept this client's user and password; correct them",
	transport.CauseNoPassword:    "asks for a password, and this client has none; give it one",
	transport.CauseBadCounter:    "has other data under the key of the lock's counter; delete that data",
}

// adviceFor returns what an operator can do about the error of a server. It returns "" if the error may end without an operator.
func adviceFor(err error) string { return operatorAdvice[transport.CauseOf(err)] }

// needsOperator reports whether the error of a master lasts until an operator acts.
func needsOperator(err error) bool { return adviceFor(err) != "" }

// addAdvice puts the advice in front of a master's error for the lock with this name.
func addAdvice(err error, name string, s *settings) error {
	if transport.DeniesKey(err) {
		return fmt.Errorf("%s: %s: %w", adviceFor(err), s.adviseKeys(name), err)
	}
	if transport.CauseOf(err) == transport.CauseNoRights {
		return fmt.Errorf("%s; `redlock doctor` names them: %w", adviceFor(err), err)
	}
	if advice := adviceFor(err); advice != "" {
		return fmt.Errorf("%s: %w", advice, err)
	}
	return err
}

// contextError returns the error of an operation that ended because its context did.
func contextError(ctx context.Context, op, name string) error {
	err := fmt.Errorf("redlock: %s %q: %w", op, name, ctx.Err())
	if cause := context.Cause(ctx); !errors.Is(cause, ctx.Err()) {
		err = fmt.Errorf("%w: %w", err, cause)
	}
	return err
}

// withLastFailure adds the error of the last attempt to err.
func withLastFailure(err, last error) error {
	if last == nil {
		return err
	}
	return fmt.Errorf("%w; last attempt: %w", err, last)
}

// sentinels has the error that each failure matches.
var sentinels = map[vote.Outcome]error{vote.NoQuorum: ErrNoQuorum, vote.Busy: ErrHeld, vote.Expired: ErrExpired, vote.Lost: ErrLost}

// reason returns a *MasterError that says why a master did not grant. It returns nil if the master granted.
func (r *round) reason(master int) error {
	if why := r.refusal(master); why != nil {
		return &MasterError{Node: r.core.masters.Name(master), Err: r.addEviction(master, why)}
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
			reasons[master] = MasterError{Node: r.core.masters.Name(master), Err: r.addEviction(master, why)}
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
