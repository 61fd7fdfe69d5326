package transport

import (
	"slices"
	"testing"
)

func TestLeaveRequestNamesAllSlots(t *testing.T) {
	const slots = 3
	r := LeaveRequest(Kind{Slots: slots, Slot: 1, OnlySlot: true}, "lock", "", false)
	new(Masters).prepare(&r)
	for slot := range slots {
		if !slices.Contains(r.extraKeys(), any(SlotKey("lock", slot))) {
			t.Errorf("the keys %q lack slot %d", r.extraKeys(), slot)
		}
	}
}
