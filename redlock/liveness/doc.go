// Package liveness has only tests. They make concurrent calls of package redlock on real goroutines, in virtual time, against masters in
// memory. They search for calls that hang, data races and keys that stay. Package chaos/sim has the searches that need no concurrency.
package liveness
