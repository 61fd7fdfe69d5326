//go:build checkmutex

package leaf

import (
	"runtime"
	"strings"
	"sync"
)

// holders has the goroutines that hold a Mutex.
var holders sync.Map

// A Mutex is the only one that its goroutine holds.
type Mutex struct {
	mu     sync.Mutex
	holder string
}

// Lock panics if this goroutine holds a Mutex.
func (m *Mutex) Lock() {
	id := goroutine()
	if _, holds := holders.Swap(id, nil); holds {
		panic("leaf: a goroutine takes a second mutex")
	}
	m.mu.Lock()
	m.holder = id
}

// Unlock implements [sync.Locker].
func (m *Mutex) Unlock() {
	holders.Delete(m.holder)
	m.mu.Unlock()
}

// AssertUnlocked panics if this goroutine holds a Mutex.
func AssertUnlocked() {
	if _, holds := holders.Load(goroutine()); holds {
		panic("leaf: a goroutine holds a mutex where it must not")
	}
}

// goroutine returns the number of this goroutine. A stack begins with "goroutine 7 [running]".
func goroutine() string {
	var stack [32]byte
	return strings.Fields(string(stack[:runtime.Stack(stack[:], false)]))[1]
}
