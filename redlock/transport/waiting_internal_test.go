package transport

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestLeaveRequestNamesAllSlots(t *testing.T) {
	const slots = 3
	r := LeaveRequest(Kind{Slots: slots, Slot: 1, OnlySlot: true}, "lock", "", false)

	new(Masters).prepare(&r)

	for slot := range slots {
		assert.Contains(t, r.extraKeys(), SlotKey("lock", slot))
	}
}
