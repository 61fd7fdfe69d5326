package plan

import (
	"strconv"

	"github.com/quorumlock/quorumlock/redlock"
)

// A Kind is a way to hold a lock: as a reader, or in one of that many slots. A writer has a single
// slot.
type Kind int

const (
	Reader Kind = iota
	Writer
	TwoSlots
	ThreeSlots
)

// WithSlots returns the kind of a lock with n slots.
func WithSlots(n int) Kind { return Kind(n) }

func (k Kind) String() string {
	switch k {
	case Reader:
		return "reader"
	case Writer:
		return "writer"
	}
	return strconv.Itoa(int(k)) + " slots"
}

// MaxSlots is the largest number of slots that a generated plan uses.
const MaxSlots = 3

// Slots returns the number of slots of a lock of kind k. Readers share a single one.
func (k Kind) Slots() int { return max(int(k), 1) }

// Option returns the option that requests a lock of kind k.
func (k Kind) Option() redlock.Option {
	if k == Reader {
		return redlock.WithShared()
	}
	return redlock.WithSlots(int(k))
}
