//go:build !checkmutex

// Package checked provides the mutex used throughout the client. While holding one, a goroutine
// must not lock another, send a request, deliver a reply or call a trace hook. This rules out
// deadlocks without the need for a lock order. Under the checkmutex build tag, which make test-race
// sets, locking a second mutex or delivering a reply while holding one panics.
package checked

import "sync"

// A Mutex must not be locked by a goroutine that already holds another Mutex. This build does not
// enforce the rule.
type Mutex = sync.Mutex

// AssertUnlocked asserts that the calling goroutine holds no Mutex. It is a no-op without the
// checkmutex build tag.
func AssertUnlocked() {}
