//go:build !checkmutex

// Package checked has the mutex of the client. A goroutine that holds one takes no other one, sends no
// request, delivers no reply and calls no trace. So the mutexes need no order, and cannot deadlock.
// With the build tag checkmutex, which make test-race sets, a second mutex or a reply under a mutex
// causes a panic.
package checked

import "sync"

// A Mutex is the only one that its goroutine holds.
type Mutex = sync.Mutex

// AssertUnlocked states that this goroutine holds no Mutex.
func AssertUnlocked() {}
