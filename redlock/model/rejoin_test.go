//go:build !race

package model

import (
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// At most one client considers the lock valid, although any master may lose all its data at any time, any number of times.
// The votes of a master do not count until it has been up for the rejoin delay.
func TestRejoinDelayKeepsOneHolder(t *testing.T) {
	requireSafe(t, newRejoin(leaseBounds{clients: 2, ttl: 2}, 2, noLeaseDefect))
}

// The search finds two holders as soon as one rule is missing.
func TestRejoinDelayNeedsEachRule(t *testing.T) {
	for _, wrong := range []struct {
		name   string
		delay  uint8
		defect leaseDefect
	}{
		{"there is no delay", 0, noLeaseDefect},
		{"the delay is shorter than the lease", 1, noLeaseDefect},
		{"a client reads the uptime before the vote, not with it", 2, uptimeBeforeVote},
		{"young masters count while a majority is young", 2, youngMajorityCounts},
		{"young masters count for an extension", 2, youngExtensionCounts},
	} {
		t.Run(wrong.name, func(t *testing.T) {
			requireCounterexample(t, newRejoin(leaseBounds{clients: 2, ttl: 2}, wrong.delay, wrong.defect))
		})
	}
}

// newRejoin returns the model of the lease, with masters that lose their data. A master is young until it has been up for
// the delay, in ticks.
func newRejoin(b leaseBounds, delay uint8, defect leaseDefect) *machine[lease] {
	m := newLease(b, defect)
	for i := range masterCount {
		m.add(func(s *lease) bool { return s.restart(i, delay) }, "%s restarts without its data", masterName(i))
		if defect != uptimeBeforeVote {
			continue
		}
		for c := range b.clients {
			m.add(func(s *lease) bool { return s.readUptime(c, i) }, "%s reads the uptime of %s", clientName(c), masterName(i))
		}
	}
	return m
}

// restart has a master lose its data. The grants that it gave before still count, because the clients have them.
func (s *lease) restart(i int, delay uint8) bool {
	m := &s.masters[i]
	m.holder, m.left, m.young = 0, 0, delay
	return true
}

func (s *lease) readUptime(c, i int) bool {
	if s.clients[c].round == 0 || s.masters[i].young > 0 {
		return false
	}
	s.masters[i].wasOld |= 1 << c
	return true
}

// counts reports whether the client counts a grant that the master gives it now.
func (s *lease) counts(c, i int, defect leaseDefect) bool {
	op := transport.OpAcquire
	if s.clients[c].round.op() == extend {
		op = transport.OpExtend
	}
	// Only the rest of the delay matters, so any delay will do. A tick is a second, and the master reports one too many.
	const delay = time.Minute
	uptime := delay - time.Duration(s.masters[i].young)*time.Second + time.Second
	old := !vote.BacksLease(op) || vote.RejoinsIn(delay, uptime) == 0
	switch defect {
	case uptimeBeforeVote:
		return s.masters[i].wasOld>>c&1 == 1
	case youngMajorityCounts:
		return old || s.youngMasters() >= majority
	case youngExtensionCounts:
		return old || s.clients[c].round.op() == extend
	default:
		return old
	}
}

func (s *lease) youngMasters() (count int) {
	for _, m := range s.masters {
		if m.young > 0 {
			count++
		}
	}
	return count
}
