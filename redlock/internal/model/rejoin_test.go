//go:build long && !race

package model

import (
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/internal/rejoin"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
)

// A master is young from its restart until it has been up for the rejoin delay, and old after that.
// All times are in ticks.

// At most one client considers the lock valid, although any master may lose all its data at any
// time, any number of times. The votes of a master do not count until it has been up for the rejoin
// delay.
func TestRejoinDelayKeepsOneHolder(t *testing.T) {
	const ttl, delay = 2, 2 // the shortest safe delay is one lease
	requireSafe(t, newRejoin(leaseBounds{clients: 2, ttl: ttl}, delay, noLeaseDefect))
}

// The search finds two holders as soon as one rule is missing.
func TestRejoinDelayNeedsEachRule(t *testing.T) {
	const ttl = 2
	tests := []struct {
		name   string
		delay  uint8
		defect leaseDefect
	}{
		{name: "there is no delay", delay: 0},
		{name: "the delay is shorter than the lease", delay: ttl - 1},
		{name: "a client reads the uptime before the vote, not with it", delay: ttl, defect: uptimeBeforeVote},
		{name: "young masters count while a majority is young", delay: ttl, defect: youngMajorityCounts},
		{name: "young masters count for an extension", delay: ttl, defect: youngExtensionCounts},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			requireCounterexample(t, newRejoin(leaseBounds{clients: 2, ttl: ttl}, tt.delay, tt.defect))
		})
	}
}

// By default, a master that has lost its keys in a restart or an eviction has no vote only on
// acquires, so that holders keep their locks. At most one client considers the lock valid, provided
// that no master loses a key between its vote and that attempt's grant.
func TestDelayOfAcquiresKeepsOneHolder(t *testing.T) {
	const ttl, delay = 2, 2
	requireSafe(t, newLoss(leaseBounds{clients: 2, ttl: ttl}, delay, noLeaseDefect, sparesOpenVotes))
}

// The search finds two holders as soon as one rule or the assumption is missing.
func TestDelayOfAcquiresNeedsEachRule(t *testing.T) {
	const ttl = 2
	tests := []struct {
		name   string
		delay  uint8
		defect leaseDefect
		timing lossTiming
	}{
		{name: "there is no delay", delay: 0},
		{name: "the delay is shorter than the lease", delay: ttl - 1},
		{name: "a client looks for a loss before the vote, not with it", delay: ttl, defect: uptimeBeforeVote},
		{name: "young masters count while a majority is young", delay: ttl, defect: youngMajorityCounts},
		{name: "a master loses a key between its vote and the grant", delay: ttl, timing: atAnyTime},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			requireCounterexample(t, newLoss(leaseBounds{clients: 2, ttl: ttl}, tt.delay, tt.defect, tt.timing))
		})
	}
}

// A lossTiming says when a master may lose its keys.
type lossTiming int

const (
	sparesOpenVotes lossTiming = iota // not while an open acquire round counts the master's grant
	atAnyTime
)

// newLoss returns the model of the default rule.
func newLoss(b leaseBounds, delay uint8, defect leaseDefect, timing lossTiming) *machine[lease] {
	m := newLease(b, defect+onlyAcquiresWait)
	addLosses(m, b, defect, func(s *lease, i int) bool {
		for c, client := range s.clients {
			if timing == sparesOpenVotes && client.phase == acquiring && hasBit(s.masters[i].yes, c) {
				return false
			}
		}
		return s.restart(i, delay)
	})
	return m
}

// newRejoin returns the model of the lease, with masters that lose their data.
func newRejoin(b leaseBounds, delay uint8, defect leaseDefect) *machine[lease] {
	m := newLease(b, defect)
	addLosses(m, b, defect, func(s *lease, i int) bool { return s.restart(i, delay) })
	return m
}

// addLosses adds the steps in which a master loses its data, and those that the defect needs.
func addLosses(m *machine[lease], b leaseBounds, defect leaseDefect, lose func(s *lease, i int) bool) {
	for i := range masterCount {
		m.add(func(s *lease) bool { return lose(s, i) }, "%s loses its data", masterName(i))
		if defect != uptimeBeforeVote {
			continue
		}
		for c := range b.clients {
			m.add(func(s *lease) bool { return s.readUptime(c, i) },
				"%s reads the uptime of %s", clientName(c), masterName(i))
		}
	}
}

// restart erases master i's data. Its earlier grants still count, because the clients have received
// them.
func (s *lease) restart(i int, delay uint8) bool {
	m := &s.masters[i]
	m.holder, m.left = 0, 0
	m.young = delay
	return true
}

// readUptime lets client c learn, in a separate request, that master i is not young.
func (s *lease) readUptime(c, i int) bool {
	if s.clients[c].round == 0 || s.masters[i].young > 0 {
		return false
	}
	s.masters[i].wasOld |= 1 << c
	return true
}

// counts reports whether client c counts a grant that master i gives it now.
func (s *lease) counts(c, i int, defect leaseDefect) bool {
	op := transport.OpAcquire
	if s.clients[c].round.op() == extend {
		op = transport.OpExtend
	}
	if defect >= onlyAcquiresWait {
		if op != transport.OpAcquire {
			return true
		}
		defect -= onlyAcquiresWait
	}

	// The state records only how much of the delay is left, so the uptime for package vote is derived
	// from an arbitrary delay. A tick is a second, and the master overstates its uptime by one second,
	// as Redis may.
	const delay = time.Minute
	uptime := delay - time.Duration(s.masters[i].young)*time.Second + time.Second
	old := !vote.BacksLease(op) || rejoin.AfterStart(delay, uptime) == 0

	switch defect {
	case uptimeBeforeVote:
		return hasBit(s.masters[i].wasOld, c)
	case youngMajorityCounts:
		return old || s.youngMasters() >= majority
	case youngExtensionCounts:
		return old || s.clients[c].round.op() == extend
	default:
		return old
	}
}

// youngMasters returns the number of masters that are within their rejoin delay.
func (s *lease) youngMasters() (count int) {
	for _, m := range s.masters {
		if m.young > 0 {
			count++
		}
	}
	return count
}
