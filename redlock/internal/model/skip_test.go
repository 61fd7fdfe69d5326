//go:build long && !race

package model

import (
	"fmt"
	"testing"
)

// This model adds skips to that of shared_test.go. In a skip, a reader has a quorum agree never to
// grant the tokens between its own and a bound. It may then open masters whose counters are in that
// range. The model begins when reader A has its token from a bare quorum.
//
// In a list of clients, R is a reader, W is a writer, and O is a reader that does not mark its entry.
//
// A master is open if new readers may join its list of readers, and closed otherwise. It is open while
// its counter equals the list's token, or while a reader's entry has a mark.
//
// Each step changes a copy of the state and reports whether it was possible. The search discards the
// copy if it was not, so a step may check its precondition last.

// This quick search runs without leases, so it checks that tokens stay ordered and that the writer's
// is unique. TestFullSkipKeepsBothGuarantees also checks mutual exclusion.
func TestSkipKeepsTokensOrdered(t *testing.T) {
	requireSafe(t, newSkipping(sharingRules{clients: "RW", maxCounter: skipBound}))
}

// The search finds a violation as soon as one rule is missing.
func TestSkipNeedsEachRule(t *testing.T) {
	tests := []sharingRules{
		{defect: skipNeedsNoQuorum, clients: "RW", maxCounter: skipBound},
		{defect: skipKeepsCounter, clients: "RW", maxCounter: skipBound},
		{defect: closedListSkips, clients: "RW", maxCounter: skipBound},
		{defect: boundIncluded, clients: "RO", maxCounter: skipBound, leases: true},
		{defect: repairTakesAnyList, clients: "RR", maxCounter: 2, leases: true},
		{defect: marksStay, clients: "RR", maxCounter: skipBound},
	}
	for _, rules := range tests {
		t.Run(string(rules.defect), func(t *testing.T) { requireCounterexample(t, newSkipping(rules)) })
	}
}

// The incorrect variants of a skip.
const (
	skipNeedsNoQuorum  sharingDefect = "a reader opens a master without a quorum for its skip"
	skipKeepsCounter   sharingDefect = "a skip leaves the counter as it is"
	closedListSkips    sharingDefect = "a closed list agrees to a skip"
	boundIncluded      sharingDefect = "a repair treats the bound as skipped"
	repairTakesAnyList sharingDefect = "a repair takes over any list"
	marksStay          sharingDefect = "marks stay when the token changes"
)

const (
	readerA   = 0 // the client that skips
	tokenOfA  = 1
	skipBound = 3 // A skips the tokens above its own and below this one
)

// newSkipping returns the model of newSharing, in which reader A already holds the lock and may
// skip.
func newSkipping(r sharingRules) *machine[sharing] {
	model := newSharing(r)
	model.start.clients[readerA] = tokenClient{phase: granted, token: tokenOfA}
	for i := range majority {
		r.enter(&model.start.masters[i], readerA, tokenOfA)
		if r.leases {
			model.start.masters[i].done[readerA] = 1 << tokenOfA
		}
	}
	model.violation = func(s sharing) string { return r.violation(s) + r.newReaderViolation(&s) }

	r.addOnEachMaster(model, r.skip, "A skips on %s")
	model.add(r.winSkip, "A wins its skip")
	r.addOnEachMaster(model, r.reopen, "A repairs with the bound on %s")
	return model
}

// skip runs A's skip on master m. It ignores whether the other entries have marks, which matters
// only for progress.
func (r sharingRules) skip(s *sharing, m *sharingMaster) bool {
	listsA := hasBit(m.readers, readerA) && m.token == tokenOfA
	agrees := m.open() || r.defect == closedListSkips
	if !listsA || !agrees {
		return false
	}

	m.marks |= 1 << readerA
	if r.defect != skipKeepsCounter {
		m.counter = max(m.counter, skipBound)
	}
	if !s.skipped {
		m.skips = 1
	}
	return true
}

// winSkip completes A's skip, if package vote accepts the replies.
func (r sharingRules) winSkip(s *sharing) bool {
	var agreeing masterSet
	for i := range s.masters {
		agreeing |= masterSet(s.masters[i].skips) << i
		s.masters[i].skips = 0
	}
	s.skipped = true
	return mayReopen(agreeing) || r.defect == skipNeedsNoQuorum
}

// reopen runs a repair that A sends after its skip. It opens a master whose counter is below the bound.
func (r sharingRules) reopen(s *sharing, m *sharingMaster) bool {
	bound := uint8(skipBound)
	if r.defect == boundIncluded {
		bound++
	}

	r.repair(s, m, readerA, bound)
	if m.counter < bound {
		m.marks |= m.readers & (1 << readerA)
	}
	return s.skipped
}

// newReaderViolation checks the token that a further reader would get at once from open lists. That
// saves the states of a third client.
func (r sharingRules) newReaderViolation(s *sharing) string {
	var p pick
	for i, m := range s.masters {
		if m.writer == 0 && m.open() {
			p.granted[i] = 1 << m.token
		}
	}

	for c, earlier := range s.clients {
		if earlier.phase != granted {
			continue
		}
		// Try each token that the new reader might accept.
		for p.n = 1; p.n <= r.maxCounter; p.n++ {
			tooLow := p.n < earlier.token || (p.n == earlier.token && r.clients[c] == writerRole)
			differsFromHolder := p.n != earlier.token && s.hasMajority(c, earlier.token)
			if (tooLow || differsFromHolder) && mayRead(p) {
				return fmt.Sprintf("%s has token %d, and a new reader gets %d", clientName(c), earlier.token, p.n)
			}
		}
	}
	return ""
}
