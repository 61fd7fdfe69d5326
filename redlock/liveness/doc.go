// Package liveness has only tests. They run many clients of package redlock in virtual time, with their own goroutines, against masters
// in memory. They search for calls that hang, races without a winner, waiters that sleep or starve, and keys that stay.
package liveness
