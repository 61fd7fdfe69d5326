package main

import (
	"math/bits"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// counted is the counter of a slot, as a master has reported it.
type counted struct {
	slot  int
	token redlock.Token
}

// noteCounter notes the counter in a reply that grants or confirms.
func (w *watch) noteCounter(master int, g *grant, call *transport.Call) {
	if call.Reply.Status != transport.Done || call.Op != transport.OpAcquire && call.Op != transport.OpConfirm {
		return
	}
	if g.counted == nil {
		g.counted = map[counted]uint{}
	}
	g.counted[counted{slotOf(call.Request, call.Reply), call.Reply.Token}] |= 1 << master
}

// checkToken checks the token of a new grant. earlier is how many grants were returned before the client asked.
func (t *trial) checkToken(h *hold, earlier int) {
	token := h.Token()
	if token == 0 {
		t.violated(tokens, "a grant without a token")
	}
	for i, other := range t.granted {
		switch {
		case other.Slot() != h.Slot():
		case other.Token() == token && !(other.reads() && h.reads()):
			t.violated(tokens, "token %d was granted twice", token)
		case other.Token() > token && i < earlier:
			t.violated(tokens, "token %d was granted after %d had been", token, other.Token())
		}
	}
	if masters := bits.OnesCount(h.grant.counted[counted{h.Slot(), token}]); masters < majority {
		t.violated(tokens, "only %d masters have counted token %d in slot %d", masters, token, h.Slot())
	}
	t.granted = append(t.granted, h)
}
