package agent

import (
	"sync"

	"github.com/quorumlock/quorumlock/chaos"
)

// breakpoints let a client wait at a point inside its scheme.
type breakpoints struct {
	mu      sync.Mutex
	at      chaos.Point   // where to wait once; "" for nowhere
	reached chan struct{} // receives a value when the client waits there
	resume  chan struct{} // a value lets it continue
}

func (b *breakpoints) set(at chaos.Point) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.at = at
}

// pass waits if the breakpoint is set at this point, and removes it.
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
