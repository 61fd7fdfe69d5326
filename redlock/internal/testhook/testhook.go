// Package testhook gives package redlocktest the access to a client that other programs must not have.
package testhook

import "github.com/quorumlock/quorumlock/clock"

// Package redlock sets these functions. Each client is a *redlock.Client.
var (
	// Clock returns the clock of a client.
	Clock func(client any) clock.Clock

	// EndLease ends a client's lease of a lock, if it has one. The result calls the trace, and lets the client's next caller try.
	EndLease func(client any, name string, kind error) (announce func())
)
