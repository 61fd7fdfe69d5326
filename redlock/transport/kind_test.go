package transport_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

func scriptArguments(r transport.Request) (words []string) {
	r.Value, r.Token, r.TTL = "value", 7, time.Second
	transport.RunScript([]transport.Call{{Request: &r}}, func(keys, args []string) string {
		words = slices.Concat(keys, args)
		return ""
	})
	return words
}

func TestRequestForAKnownSlotIsThatOfAnOrdinaryLock(t *testing.T) {
	for _, slot := range []int16{0, 249} {
		for _, op := range []transport.Op{transport.OpConfirm, transport.OpExtend, transport.OpAcquire, transport.OpRepair} {
			kind := transport.Kind{Slots: 250, Slot: slot, OnlySlot: op == transport.OpAcquire || op == transport.OpRepair}
			got := scriptArguments(transport.Request{Op: op, Name: "lock", Kind: kind})
			want := scriptArguments(transport.Request{Op: op, Name: transport.SlotKey("lock", int(slot))})
			if !slices.Equal(got, want) {
				t.Errorf("%v of slot %d sends %q, want %q", op, slot, got, want)
			}
		}
	}
}

func TestReleaseOfAKnownSlotNamesNoOther(t *testing.T) {
	words := scriptArguments(transport.Request{Op: transport.OpRelease, Name: "lock", Kind: transport.Kind{Slots: 250, Slot: 9, OnlySlot: true}})
	keys := slices.DeleteFunc(words, func(word string) bool { return !strings.Contains(word, ":slot:") })
	if want := []string{"{lock}:slot:9", "{lock}:slot:9:fence"}; !slices.Equal(keys, want) {
		t.Errorf("the release names %q, want %q", keys, want)
	}
}
