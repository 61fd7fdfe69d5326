//go:build long && !race

package model

import (
	"fmt"
	"testing"
)

// This file models a lock with two slots on three masters. The search tries the steps of newSlots in
// every order, and calls violation on each state. A method that is a step changes the state, and
// reports whether the step is possible.

// Three clients want one of two slots. No two of them consider the same slot theirs.
func TestSlotsHaveOneHolderEach(t *testing.T) { requireSafe(t, newSlots(noSlotDefect)) }

// Each defect removes one rule of the protocol, and the search must then find too many holders.
func TestSlotsNeedEachRule(t *testing.T) {
	defects := []slotDefect{anySlotCounts, acquireMovesKey, choiceChanges}
	for _, defect := range defects {
		t.Run(string(defect), func(t *testing.T) { requireCounterexample(t, newSlots(defect)) })
	}
}

// A slotDefect is an incorrect variant of the protocol.
type slotDefect string

const (
	noSlotDefect    slotDefect = ""
	anySlotCounts   slotDefect = "each master admits two clients, and a majority decides"
	acquireMovesKey slotDefect = "a repeated acquire moves the key to another free slot"
	choiceChanges   slotDefect = "an attempt chooses a second slot"
)

const slotCount = 2

func otherSlot(slot int) int { return 1 - slot }

// slots is one state. It needs no clock: lease_test.go shows that a client stops counting a grant
// before the key expires.
type slots struct {
	masters [masterCount]slotMaster
	chosen  [maxClients]uint8 // bit s: the client has sent a request for slot s alone
}

// A slotMaster has one key per slot.
type slotMaster struct {
	holder  [slotCount]uint8 // bit c: the key has the value of client c
	counted [slotCount]uint8 // bit c: client c counts a grant of this key
}

// newSlots returns the model of clients that each ask for any slot, and then commit to one.
func newSlots(defect slotDefect) *machine[slots] {
	m := &machine[slots]{canonical: slots.canonical, violation: func(s slots) string { return s.violation(defect) }}
	for c := range maxClients {
		name, clientBit := clientName(c), uint8(1)<<c
		for slot := range slotCount {
			m.add(func(s *slots) bool { return s.choose(c, slot, defect) }, "%s chooses slot %d", name, slot)

			for i := range masterCount {
				at := masterName(i)
				m.add(func(s *slots) bool { return s.masters[i].takeAny(clientBit, slot, defect) },
					"%s's acquire gets slot %d on %s", name, slot, at)
				m.add(func(s *slots) bool { return hasBit(s.chosen[c], slot) && s.masters[i].take(clientBit, slot) },
					"%s's request for slot %d reaches %s", name, slot, at)
				m.add(func(s *slots) bool { return s.masters[i].expire(clientBit, slot) },
					"%s's key for slot %d expires on %s", name, slot, at)
			}
		}
	}
	return m
}

// choose commits client c to a slot, which an attempt may do only once.
func (s *slots) choose(c, slot int, defect slotDefect) bool {
	first := s.chosen[c] == 0
	s.chosen[c] |= 1 << slot
	return first || defect == choiceChanges
}

// expire deletes a client's key for a slot.
func (m *slotMaster) expire(clientBit uint8, slot int) bool {
	m.holder[slot] &^= clientBit
	m.counted[slot] &^= clientBit
	return true
}

// takeAny runs an acquire that accepts any slot. The model lets the master pick any free one.
func (m *slotMaster) takeAny(clientBit uint8, slot int, defect slotDefect) bool {
	keepsOtherSlot := m.holder[otherSlot(slot)] == clientBit && defect != acquireMovesKey
	if m.holder[slot] != 0 || keepsOtherSlot {
		return false
	}
	return m.take(clientBit, slot)
}

// take runs an acquire or a repair for one slot. It deletes the client's key of the other slot.
func (m *slotMaster) take(clientBit uint8, slot int) bool {
	m.holder[otherSlot(slot)] &^= clientBit
	if m.holder[slot] == 0 {
		m.holder[slot] = clientBit
		m.counted[slot] |= clientBit
	}
	return true
}

// hasMajority reports whether a client counts a majority of grants for any slots.
func (s *slots) hasMajority(c int) bool {
	var votes uint8
	for _, m := range s.masters {
		if hasBit(m.counted[0]|m.counted[1], c) {
			votes++
		}
	}
	return votes >= majority
}

// mayTake reports whether the grants that a client counts may give it a slot. The real
// package vote makes that decision.
func (s *slots) mayTake(c, slot int) bool {
	p := pick{n: uint8(slot)}
	for i, m := range s.masters {
		for n, clients := range m.counted {
			if hasBit(clients, c) {
				p.granted[i] |= 1 << n
			}
		}
	}
	return mayTakeSlot(p)
}

// violation describes how the state has too many holders, or returns "" if it is safe.
func (s slots) violation(defect slotDefect) string {
	// With this defect, no client has a particular slot, so the violation is a third holder.
	if defect == anySlotCounts && s.hasMajority(0) && s.hasMajority(1) && s.hasMajority(2) {
		return "A, B and C are all in"
	}

	for slot := range slotCount {
		holds := func(c int) bool { return hasBit(s.chosen[c], slot) && s.mayTake(c, slot) }
		for a := range maxClients {
			b := (a + 1) % maxClients // with three clients, this covers every pair
			if holds(a) && holds(b) {
				return fmt.Sprintf("%s and %s both have slot %d", clientName(a), clientName(b), slot)
			}
		}
	}
	return ""
}

// canonical sorts the masters, so that the search skips states that differ only in their order.
func (s slots) canonical() slots {
	s.masters = sorted(s.masters, func(m slotMaster) uint64 {
		return packed(m.holder[0], m.holder[1], m.counted[0], m.counted[1])
	})
	return s
}
