package transport

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// Any slot may be reserved for a client that has disappeared, so the script needs the keys of all
// slots, even if the waiter wanted only one.
func TestLeaveRequestNamesAllSlots(t *testing.T) {
	const (
		slots  = 3
		ticket = ""
		wake   = false
	)
	r := LeaveRequest(Kind{Slots: slots, Slot: 1, OnlySlot: true}, "lock", ticket, wake)

	new(Masters).prepare(&r)

	for slot := range slots {
		assert.Contains(t, r.kindKeys, SlotKey("lock", slot))
	}
}
