package lease

import (
	"errors"
	"fmt"
)

// The reasons for which a lease ends. Package redlock describes them.
var (
	ErrExpired  = errors.New("lease expired")
	ErrLost     = errors.New("lock lost to another client")
	ErrReleased = errors.New("lock already released")
)

// ErrRevoked is the reason for the end of a lease that an operator has revoked. It also matches
// ErrLost, but does not have that error's text, because no other client has the lock yet.
var ErrRevoked error = alsoLost("revoked by an operator")

// An alsoLost is an error that has its own text, and matches ErrLost.
type alsoLost string

func (e alsoLost) Error() string        { return string(e) }
func (e alsoLost) Is(target error) bool { return target == ErrLost }

// An Error is the error of a lock that has ended.
type Error struct {
	Name   string
	Kind   error
	Detail string
}

func (e *Error) Error() string {
	return fmt.Sprintf("redlock: lock %q: %v%s", e.Name, e.Kind, e.Detail)
}
func (e *Error) Unwrap() error { return e.Kind }
