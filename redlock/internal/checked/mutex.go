//go:build !checkmutex

// Package checked has the mutex that all parts of the client use. A goroutine that holds such a
// mutex must not lock a second one, send a request, deliver a reply or call a trace. So the mutexes
// need no order, and cannot deadlock. With the build tag checkmutex, which make test-race sets, a
// second mutex or a reply under a mutex causes a panic.
package checked

import "sync"

// A Mutex is a mutex that a goroutine may lock only while it holds no other Mutex. This build does
// not check that rule.
type Mutex = sync.Mutex

// AssertUnlocked marks a place at which the goroutine must hold no Mutex. Only a build with the tag
// checkmutex checks that.
func AssertUnlocked() {}
