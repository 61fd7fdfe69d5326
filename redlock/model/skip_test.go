//go:build !race

package model

import (
	"fmt"
	"testing"
)

// This model adds skips to that of shared_test.go. It begins when reader A has token 1 from a bare quorum.

func TestSkipKeepsBothGuarantees(t *testing.T) {
	requireSafe(t, newSkipping(sharingRules{clients: "RW", counter: skipBound}))
}

func TestSkipNeedsEachRule(t *testing.T) {
	for _, rules := range []sharingRules{
		{"RW", skipBound, false, skipNeedsNoQuorum},
		{"RW", skipBound, false, skipKeepsCounter},
		{"RW", skipBound, false, closedListSkips},
		{"RO", skipBound, true, boundIncluded},
		{"RR", 2, true, repairTakesAnyList},
		{"RR", skipBound, false, marksStay},
	} {
		t.Run(string(rules.defect), func(t *testing.T) { requireCounterexample(t, newSkipping(rules)) })
	}
}

const (
	skipNeedsNoQuorum  sharingDefect = "a reader opens a master without a quorum for its skip"
	skipKeepsCounter   sharingDefect = "a skip leaves the counter as it is"
	closedListSkips    sharingDefect = "a closed list agrees to a skip"
	boundIncluded      sharingDefect = "a repair treats the bound as skipped"
	repairTakesAnyList sharingDefect = "a repair takes over any list"
	marksStay          sharingDefect = "marks stay when the token changes"
)

const skipBound = 3

func newSkipping(r sharingRules) *machine[sharing] {
	m := newSharing(r)
	m.start.clients[0] = tokenClient{phase: granted, token: 1}
	for i := range majority {
		r.enter(&m.start.masters[i], 0, 1)
		if r.leases {
			m.start.masters[i].done[0] = 1 << 1
		}
	}
	m.violation = func(s sharing) string { return r.violation(s) + r.wrongNewcomer(&s) }
	r.onMasters(m)(r.skip, "A skips on %s")
	m.add(r.winSkip, "A wins its skip")
	r.onMasters(m)(r.reopen, "A repairs with the bound on %s")
	return m
}

// skip ignores whether the other entries have marks, because only progress needs that.
func (r sharingRules) skip(s *sharing, m *sharingMaster) bool {
	if m.readers&1 == 0 || m.token != 1 || !m.open() && r.defect != closedListSkips {
		return false
	}
	m.marks |= 1
	if r.defect != skipKeepsCounter {
		m.counter = max(m.counter, skipBound)
	}
	if !s.skipped {
		m.skips = 1
	}
	return true
}

func (r sharingRules) winSkip(s *sharing) bool {
	var agreeing masterSet
	for i := range s.masters {
		agreeing |= masterSet(s.masters[i].skips) << i
		s.masters[i].skips = 0
	}
	s.skipped = true
	return mayReopen(agreeing) || r.defect == skipNeedsNoQuorum
}

func (r sharingRules) reopen(s *sharing, m *sharingMaster) bool {
	bound := uint8(skipBound)
	if r.defect == boundIncluded {
		bound++
	}
	r.repair(s, m, 0, bound)
	if m.counter < bound {
		m.marks |= m.readers & 1
	}
	return s.skipped
}

// wrongNewcomer checks the token that a further reader would get at once from open lists. That saves the states of a third client.
func (r sharingRules) wrongNewcomer(s *sharing) string {
	var p pick
	for i, m := range s.masters {
		if m.writer == 0 && m.open() {
			p.granted[i] = 1 << m.token
		}
	}
	for c, earlier := range s.clients {
		for p.n = 1; p.n <= r.counter && earlier.phase == granted; p.n++ {
			tooLow := p.n < earlier.token || p.n == earlier.token && r.clients[c] == 'W'
			differs := p.n != earlier.token && s.hasMajority(c, earlier.token)
			if (tooLow || differs) && mayRead(p) {
				return fmt.Sprintf("%s has token %d, and a new reader gets %d", clientName(c), earlier.token, p.n)
			}
		}
	}
	return ""
}
