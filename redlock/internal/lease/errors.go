package lease

import (
	"errors"
	"fmt"
	"strings"
)

// Reasons why a lease is no longer valid. They are documented in package redlock.
var (
	ErrExpired  = errors.New("lease expired")
	ErrLost     = errors.New("lock lost to another client")
	ErrReleased = errors.New("lock already released")
)

// ErrRevoked indicates that an operator revoked the lease. It matches ErrLost under [errors.Is] but
// uses a different message, because no other client holds the lock yet.
var ErrRevoked error = alsoLost("revoked by an operator")

// ErrOverruled indicates that a reply that arrived after the grant has shown the grant to be unsafe.
// It matches ErrLost.
var ErrOverruled error = alsoLost("another client may hold it, as a late reply has shown")

// An alsoLost is an error that matches ErrLost without including its message.
type alsoLost string

func (e alsoLost) Error() string        { return string(e) }
func (e alsoLost) Is(target error) bool { return target == ErrLost }

// An Error explains why the named lock is no longer valid. It wraps Kind, such as ErrExpired, and
// appends Detail to the message.
type Error struct {
	Name   string
	Kind   error
	Detail string
}

func (e *Error) Error() string {
	return fmt.Sprintf("redlock: lock %q: %v%s", e.Name, e.Kind, e.Detail)
}
func (e *Error) Unwrap() error { return e.Kind }

// ExtensionDetail wraps the error from a failed extension for use in a message that already names
// the lock. The result omits the operation and the lock name.
func ExtensionDetail(name string, err error) error { return &extensionDetail{name, err} }

type extensionDetail struct {
	name string
	err  error
}

func (e *extensionDetail) Error() string {
	return strings.TrimPrefix(e.err.Error(), fmt.Sprintf("redlock: extend %q: ", e.name))
}

func (e *extensionDetail) Unwrap() error { return e.err }
