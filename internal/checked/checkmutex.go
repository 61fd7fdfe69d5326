//go:build checkmutex

package checked

import "sync"

// holders is the set of goroutines that currently hold a Mutex.
var holders sync.Map

// A Mutex must not be locked by a goroutine that already holds another Mutex. This build enforces
// the rule.
type Mutex struct {
	mu     sync.Mutex
	holder uintptr
}

// Lock locks m. It panics if this goroutine already holds a Mutex.
func (m *Mutex) Lock() {
	id := goroutine()
	if _, holds := holders.Swap(id, nil); holds {
		panic("checked: a goroutine locked a second mutex")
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
		panic("checked: a goroutine holds a mutex where it must not")
	}
}
