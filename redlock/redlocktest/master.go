package redlocktest

import (
	"sync"

	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/internal/transport/memory"
	"github.com/quorumlock/quorumlock/redlock"
)

// A steeredMaster overrides the choices that a client leaves to chance with those most likely to
// expose a bug.
//
// Every lock and slot starts from the same token, as if all were requested in the same microsecond,
// so a guard that compares tokens from different locks admits two holders. Both calls also request
// the same slot first, so that one can take it over from the other.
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
