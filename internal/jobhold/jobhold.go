// Package jobhold lets the redlock command record in a minimum hold that its job has failed, and
// find that mark in another run's hold. Package redlock sets these functions during initialization,
// because the mark is not part of its API.
package jobhold

import "time"

var (
	// Mark makes the release of a *redlock.Lock mark its minimum hold. If the hold has less than
	// atLeast left, Mark prolongs it to that time, though never beyond the lease.
	Mark func(lock any, atLeast time.Duration)

	// IsMarked reports whether any master has the mark in the key of a redlock.Holder.
	IsMarked func(holder any) bool

	// Refuser returns the owner of the marked hold that has caused an acquisition's error, or "".
	Refuser func(err error) (owner string)
)
