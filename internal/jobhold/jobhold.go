// Package jobhold lets the redlock command adjust a minimum hold when its job ends, record there that
// the job has failed, and find that mark in another run's hold.
package jobhold

import "time"

// The init function in redlock/jobhold.go sets these variables. A plain call would need a public name in
// package redlock, and this package cannot import that one's types.
var (
	// Settle changes the length of the minimum hold that the release of a *redlock.Lock leaves, though
	// never beyond the lease. If failed is true, the release marks that hold.
	Settle func(lock any, change time.Duration, failed bool)

	// IsMarked reports whether any master has the mark in the key of a redlock.Holder.
	IsMarked func(holder any) bool
)

// A Refusal is the error of a master on which another client holds the lock.
type Refusal interface {
	error

	// FailedOwner returns that client's owner if its hold has the mark, and otherwise "".
	FailedOwner() string
}
