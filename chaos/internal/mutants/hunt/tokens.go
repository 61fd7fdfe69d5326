package main

import (
	"math/bits"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// A slotCounter is the value of a slot's counter as reported by a master.
type slotCounter struct {
	slot  int
	token redlock.Token
}

// noteCounter records the counter from a successful acquire or confirm reply.
func (w *watch) noteCounter(master int, g *grant, call *transport.Call) {
	if call.Reply.Status != transport.Done || call.Op != transport.OpAcquire && call.Op != transport.OpConfirm {
		return
	}
	if g.counters == nil {
		g.counters = map[slotCounter]uint{}
	}
	g.counters[slotCounter{slotOf(call.Request, call.Reply), call.Reply.Token}] |= 1 << master
}

// checkToken checks the token of a new grant and appends the grant to t.granted. The earlier
// argument is the number of grants that had been returned when the client requested the lock.
func (t *trial) checkToken(h *hold, earlier int) {
	token := h.Token()
	if token == 0 {
		t.violated(tokens, "a grant without a token")
	}
	for i, other := range t.granted {
		switch {
		case other.Slot() != h.Slot(): // each slot has its own tokens
		case other.Token() == token && !(other.reads() && h.reads()):
			t.violated(tokens, "token %d was granted twice", token)
		case other.Token() > token && i < earlier:
			t.violated(tokens, "token %d was granted after token %d", token, other.Token())
		}
	}
	if masters := bits.OnesCount(h.grant.counters[slotCounter{h.Slot(), token}]); masters < majority {
		t.violated(tokens, "only %d masters have recorded token %d in slot %d", masters, token, h.Slot())
	}
	t.granted = append(t.granted, h)
}
