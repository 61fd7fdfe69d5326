package agent

import (
	"sync"

	"github.com/quorumlock/quorumlock/chaos"
)

// breakpoints blocks a client at a chosen point inside its locking scheme.
type breakpoints struct {
	mu      sync.Mutex
	at      chaos.Point   // one-shot breakpoint, or "" if none is set
	reached chan struct{} // signaled when the client hits the breakpoint
	resume  chan struct{} // signaled to unblock the client
}

func (b *breakpoints) set(at chaos.Point) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.at = at
}

// pass is called when the client reaches the point at. If the breakpoint is set there, pass clears
// it and blocks until resumed.
func (b *breakpoints) pass(at chaos.Point) {
	b.mu.Lock()
	waits := b.at == at
	if waits {
		b.at = ""
	}
	b.mu.Unlock()
	if waits {
		b.reached <- struct{}{}
		<-b.resume
	}
}
