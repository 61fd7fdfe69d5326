package chaos

import "fmt"

// A Share is the part of a lock that one client holds. The zero value represents an exclusive lock.
type Share struct {
	// Limit is the maximum number of holders of a semaphore.
	Limit int16 `json:"limit,omitempty"`
	// Slot is the semaphore slot, or NoSlot. Each slot has its own tokens and protects its own
	// value.
	Slot int16 `json:"slot,omitempty"`
	// Reader indicates that the client only reads, and may share the lock with other readers.
	Reader bool `json:"reader,omitempty"`
}

// NoSlot is the Slot value for a semaphore that only counts its holders.
const NoSlot = -1

// ShareOf returns the share that hold represents. Schemes that allow multiple holders report it
// through a Share method on the hold.
func ShareOf(hold Hold) Share {
	if h, ok := hold.(interface{ Share() Share }); ok {
		return h.Share()
	}
	return Share{}
}

func (s Share) describe() string {
	switch {
	case s.Reader:
		return "the lock as a reader"
	case s.Slot == NoSlot:
		return fmt.Sprintf("the lock for %d holders", s.Limit)
	case s.Limit > 0:
		return fmt.Sprintf("slot %d of the lock for %d holders", s.Slot, s.Limit)
	}
	return "the lock"
}
