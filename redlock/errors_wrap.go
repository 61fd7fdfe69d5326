package redlock

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/internal/rejoin"
	"github.com/quorumlock/quorumlock/redlock/internal/lease"
)

// This file builds the errors that calls return, so that each matches exactly the values in errors.go that it should.

// A notRunError makes an acquisition error match ErrNotRun as well, without changing its message.
type notRunError struct{ err error }

func (e notRunError) Error() string   { return e.err.Error() }
func (e notRunError) Unwrap() []error { return []error{e.err, ErrNotRun} }

// withoutOutcome returns an error that matches everything err does except ErrNotRun and
// ErrFinishedLate. If err matches either one, it came from a different call to Do, by way of the
// function's result or a context's cause, and our caller would mistake it for the outcome of its
// own call.
func withoutOutcome(err error) error {
	if errors.Is(err, ErrNotRun) || errors.Is(err, ErrFinishedLate) {
		return &maskedError{err, []error{ErrNotRun, ErrFinishedLate}}
	}
	return err
}

// withoutFalseCancel takes the error of a call whose lock has expired or been lost, and hides
// context.Canceled in it, because callers take that error for a shutdown. It hides nothing if ctx,
// the caller's context, was canceled by anything other than a lock.
func withoutFalseCancel(ctx context.Context, err error) error {
	if !errors.Is(err, context.Canceled) {
		return err
	}
	if _, byLock := context.Cause(ctx).(*lease.Error); ctx.Err() == context.Canceled && !byLock {
		return err
	}
	return &maskedError{err, []error{context.Canceled}}
}

// A maskedError hides some errors in the error it wraps. It implements Is and As rather than Unwrap,
// which would let errors.Is find the hidden errors.
type maskedError struct {
	err    error
	hidden []error
}

func (e *maskedError) Error() string      { return e.err.Error() }
func (e *maskedError) As(target any) bool { return errors.As(e.err, target) }
func (e *maskedError) Is(target error) bool {
	return !slices.Contains(e.hidden, target) && errors.Is(e.err, target)
}

// An alsoInvalid is an error that has its own message but also matches ErrInvalid.
type alsoInvalid string

func (e alsoInvalid) Error() string        { return string(e) }
func (e alsoInvalid) Is(target error) bool { return target == ErrInvalid }

// A delayError is a master's reason during a delay. It wraps a [RejoinError] for users, and a
// [rejoin.Delay] for the redlock command.
type delayError struct{ rejoin.Delay }

func (e delayError) Unwrap() []error { return []error{&RejoinError{e.Left, e.Cause}, e.Delay} }

var errClosed = fmt.Errorf("redlock: %w", ErrClosed)

// invalid returns a formatted error that wraps ErrInvalid.
func invalid(format string, args ...any) error {
	return fmt.Errorf("redlock: %w: %s", ErrInvalid, fmt.Sprintf(format, args...))
}

// contextError returns the error for an operation that stopped because ctx is done.
func contextError(ctx context.Context, op, name string) error {
	var err error = &operationError{op, name, ctx.Err()}
	if cause := context.Cause(ctx); !errors.Is(cause, ctx.Err()) {
		err = fmt.Errorf("%w: %w", err, cause)
	}
	return err
}

// An operationError formats its message only on demand. Under overload, thousands of callers give up each
// second, and package fmt would double the stack of each.
type operationError struct {
	op, name string
	err      error
}

func (e *operationError) Error() string {
	return fmt.Sprintf("redlock: %s %q: %v", e.op, e.name, e.err)
}
func (e *operationError) Unwrap() error { return e.err }

// withLastFailure annotates err with the error from the last attempt. If last is nil, it returns
// err unchanged.
func withLastFailure(err, last error) error {
	if last == nil {
		return err
	}
	return &interruptedError{cause: err, last: last}
}

// An interruptedError reports why an acquisition was cut short, usually because its context is
// done, and why its last attempt had failed.
type interruptedError struct{ cause, last error }

// operationPrefix matches the start of a message, such as `redlock: acquire "NAME": `.
var operationPrefix = regexp.MustCompile(`^redlock: \w+ "(\\.|[^"\\])*": `)

// Error joins the two messages, omitting the part of the second that repeats the first.
func (e *interruptedError) Error() string {
	cause, last := e.cause.Error(), e.last.Error()
	if strings.HasPrefix(last, cause) { // the last attempt was itself interrupted
		return last
	}
	last = strings.TrimPrefix(last, operationPrefix.FindString(cause))
	if endedAtGate(e.last) { // there may have been no attempt
		return cause + "; " + last
	}
	return cause + "; last attempt: " + strings.TrimPrefix(last, "redlock: ")
}

func (e *interruptedError) Unwrap() []error { return []error{e.cause, e.last} }

// An overruledError explains why a grant was overruled. It wraps only the vetoes and delays among
// the votes, because a lost lock must not match the errors of a failed attempt.
type overruledError struct{ votes *QuorumError }

func (e overruledError) Error() string { return strings.Join(e.votes.Reasons(), "; ") }

func (e overruledError) Unwrap() (causes []error) {
	for _, m := range e.votes.Masters() {
		switch m.Err.(type) {
		case vetoError, delayError:
			causes = append(causes, m)
		}
	}
	return causes
}

// withoutFalseOutage returns the error that a [Trace] receives in place of err. Operators alert on
// ErrNoQuorum, so it is left out if the masters merely had no time to reply.
func withoutFalseOutage(err error) error {
	interrupted, ok := err.(*interruptedError)
	if ok && errors.Is(err, ErrNoQuorum) && !isConclusive(err) {
		return unansweredError{interrupted}
	}
	return err
}

// An unansweredError hides ErrNoQuorum in the error it wraps. Like [maskedError], it has no
// Unwrap method. It still yields the [QuorumError], which shows where the attempt may have left keys.
type unansweredError struct{ err *interruptedError }

func (e unansweredError) Error() string { return e.err.cause.Error() }

func (e unansweredError) As(target any) bool { return errors.As(e.err, target) }

func (e unansweredError) Is(target error) bool {
	return target != ErrNoQuorum && errors.Is(e.err, target)
}
