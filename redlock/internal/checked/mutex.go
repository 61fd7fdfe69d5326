//go:build !checkmutex

// Package checked has the mutex of the client. A goroutine that holds one takes no other one, sends no request and delivers no reply. So the
// mutexes need no order, and cannot deadlock. With the build tag checkmutex, a goroutine that breaks this rule panics.
package checked

import "sync"

// A Mutex is the only one that its goroutine holds.
type Mutex = sync.Mutex

// AssertUnlocked states that this goroutine holds no Mutex.
func AssertUnlocked() {}
