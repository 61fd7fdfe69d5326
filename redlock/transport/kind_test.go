package transport_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/redlock/transport"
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

func TestKnownSlotIsRequestedLikeAnOrdinaryLock(t *testing.T) {
	for _, slot := range []int16{0, 249} {
		for _, op := range []transport.Op{transport.OpConfirm, transport.OpExtend, transport.OpAcquire, transport.OpRepair} {
			onlySlot := op == transport.OpAcquire || op == transport.OpRepair // the others imply it
			kind := transport.Kind{Slots: 250, Slot: slot, OnlySlot: onlySlot}

			forSlot := scriptArguments(transport.Request{Op: op, Name: "lock", Kind: kind})
			ordinary := scriptArguments(transport.Request{Op: op, Name: transport.SlotKey("lock", int(slot))})

			assert.Equal(t, ordinary, forSlot, "%v of slot %d", op, slot)
		}
	}
}

func TestReleaseOfAKnownSlotNamesNoOther(t *testing.T) {
	kind := transport.Kind{Slots: 250, Slot: 9, OnlySlot: true}

	words := scriptArguments(transport.Request{Op: transport.OpRelease, Name: "lock", Kind: kind})

	keys := slices.DeleteFunc(words, func(word string) bool { return !strings.Contains(word, ":slot:") })
	assert.Equal(t, []string{"{lock}:slot:9", "{lock}:slot:9:fence"}, keys)
}
