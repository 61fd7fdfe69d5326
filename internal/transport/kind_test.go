package transport_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// scriptArguments returns the keys and arguments that the script receives for r.
func scriptArguments(r transport.Request) (words []string) {
	r.Value, r.Token, r.TTL = "value", 7, time.Second
	transport.RunScript([]transport.Call{{Request: &r}}, func(keys, args []string) string {
		words = slices.Concat(keys, args)
		return ""
	})
	return words
}

// Once the client knows its slot, the cost of a request must not grow with the number of slots.
func TestKnownSlotIsRequestedLikeAnOrdinaryLock(t *testing.T) {
	const slots = 250
	tests := []struct {
		op       transport.Op
		onlySlot bool // implied by confirm and extend
	}{
		{op: transport.OpConfirm},
		{op: transport.OpExtend},
		{op: transport.OpAcquire, onlySlot: true},
		{op: transport.OpRepair, onlySlot: true},
	}
	for _, tt := range tests {
		t.Run(tt.op.String(), func(t *testing.T) {
			for _, slot := range []int16{0, slots - 1} {
				kind := transport.Kind{Slots: slots, Slot: slot, OnlySlot: tt.onlySlot}

				forSlot := scriptArguments(transport.Request{Op: tt.op, Name: "lock", Kind: kind})
				ordinary := scriptArguments(transport.Request{Op: tt.op, Name: transport.SlotKey("lock", int(slot))})

				assert.Equal(t, ordinary, forSlot, "slot %d", slot)
			}
		})
	}
}

func TestReleaseOfAKnownSlotNamesNoOther(t *testing.T) {
	kind := transport.Kind{Slots: 250, Slot: 9, OnlySlot: true}

	words := scriptArguments(transport.Request{Op: transport.OpRelease, Name: "lock", Kind: kind})

	keys := slices.DeleteFunc(words, func(word string) bool { return !strings.Contains(word, ":slot:") })
	assert.Equal(t, []string{"{lock}:slot:9", "{lock}:slot:9:fence"}, keys)
}
