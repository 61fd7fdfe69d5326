// Package jobhold lets the redlock command adjust a minimum hold when its job ends, record there that
// the job has failed, and find that mark in another run's hold. Package redlock sets these functions
// during initialization, because they are not part of its API.
package jobhold

import "time"

var (
	// Settle changes the length of the minimum hold that the release of a *redlock.Lock leaves, though
	// never beyond the lease. If failed is true, the release marks that hold.
	Settle func(lock any, change time.Duration, failed bool)

	// IsMarked reports whether any master has the mark in the key of a redlock.Holder.
	IsMarked func(holder any) bool

	// Refuser returns the owner of the marked hold that has caused an acquisition's error, or "".
	Refuser func(err error) (owner string)
)
