package redlocktest

import (
	"sync"

	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
	"github.com/quorumlock/quorumlock/redlock/transport/memory"
)

// A steeredMaster replaces what a client leaves to chance by the choice that shows most.
//
// Each lock and each slot counts from the same token, as if all were requested in the same microsecond. So a guard that compares the tokens
// of different locks lets two holders in. And both calls ask for the same slot first, so that one can take it over from the other.
type steeredMaster struct {
	*fake.Master
	mu    *sync.Mutex
	token redlock.Token
	slot  int
}

func (m steeredMaster) Serve(q transport.Queue) {
	memory.Serve(q, func(sent *transport.Request) transport.Reply {
		r := *sent
		if r.Op == transport.OpAcquire && !r.Shared {
			r.Token = m.token
			if r.AnySlot {
				r.Slot = int16(m.slot) % r.Slots
			}
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		return m.Run(&r)
	})
}
