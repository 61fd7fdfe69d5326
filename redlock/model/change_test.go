//go:build !race

package model

import (
	"math/bits"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/internal/change"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// changing is one lock while an operator changes the masters. A tick is a second. A grant is one step, because the other models show what
// holds on a master that two quorums share.
type changing struct {
	deployed, oldest uint8 // the setups that clients use
	waited           int8  // since the last client of an earlier setup has ended

	// Of the last grant:
	setup   uint8
	masters uint8 // a bit for each that has its key and its counter
	life    int8  // of its lease or minimum hold
	lead    int8  // of its token over the true time

	lowList int8 // the life of a dead reader's list, whose token is not above that one

	broken string
}

// A procedure is what the operator follows. The real times may be other than those that the wait was computed from.
type procedure struct {
	setups         []change.Setup // the first is the old one
	real           change.Times
	wait           time.Duration
	keepsOldHolder bool // the operator goes on while a holder of an earlier setup still extends
}

func ticks(d time.Duration) int8 { return int8(d / time.Second) }

func quorumsOf(s change.Setup) (all []uint8) {
	var masters uint8
	for _, name := range s.Masters {
		masters |= 1 << (name[0] - 'A')
	}
	for set := masters; set > 0; set = (set - 1) & masters {
		if bits.OnesCount8(set) == s.Quorum {
			all = append(all, set)
		}
	}
	return all
}

func newChanging(p procedure) *machine[changing] {
	lowest, highest := ticks(p.real.Slowest-transport.Tolerance), ticks(p.real.Fastest+transport.Tolerance)
	hold, wait := ticks(max(p.real.Lease, p.real.MinHold)), ticks(p.wait)
	m := &machine[changing]{
		start:     changing{waited: wait, masters: quorumsOf(p.setups[0])[0], lead: ticks(p.real.Counter)},
		violation: func(s changing) string { return s.broken },
		canonical: func(s changing) changing { return s },
	}
	m.add(func(s *changing) bool {
		s.life, s.waited, s.lead = max(s.life-1, 0), min(s.waited+1, wait), max(s.lead-1, lowest-1)
		s.lowList = max(s.lowList-1, 0)
		return true
	}, "a second passes")
	m.add(func(s *changing) bool {
		s.deployed++
		return s.oldest == s.deployed-1 && s.waited == wait && int(s.deployed) < len(p.setups)
	}, "the first client gets the next setup")
	m.add(func(s *changing) bool {
		rolling := s.oldest < s.deployed
		s.oldest, s.waited = s.deployed, 0
		return rolling
	}, "the last client of the earlier setup ends")
	m.add(func(s *changing) bool {
		extends := s.life > 0 && (s.setup >= s.oldest || p.keepsOldHolder)
		s.life = hold
		return extends
	}, "the holder extends")
	m.add(func(s *changing) bool { s.life = 0; return true }, "the holder releases")
	m.add(func(s *changing) bool { s.masters = 0; return s.life+s.lowList == 0 && s.lead < lowest }, "the counters expire")
	m.add(func(s *changing) bool { s.lowList = ticks(p.real.Lease); return lowest <= s.lead }, "a reader begins a list on other masters, and dies")
	for i, setup := range p.setups {
		for _, quorum := range quorumsOf(setup) {
			for _, proposal := range []int8{lowest, highest} {
				m.add(func(s *changing) bool { return s.grant(uint8(i), quorum, proposal, hold) },
					"a client of %v gets the masters %04b, which count to at least %+d s", setup, quorum, proposal)
			}
		}
	}
	return m
}

func (s *changing) grant(setup, quorum uint8, proposal, hold int8) bool {
	meets := s.masters&quorum != 0
	switch {
	case setup < s.oldest || setup > s.deployed || meets && s.life > 0:
		return false
	case s.life > 0:
		s.broken = "two holders"
	case !meets && proposal <= s.lead:
		s.broken = "the token is out of order"
	case !meets && s.lowList > 0:
		s.broken = "a reader joins the list, and its token is out of order"
	}
	s.setup, s.masters, s.life, s.lead = setup, quorum, hold, max(s.lead, proposal)
	return true
}

func TestPlannedStepsKeepOneHolderAndOrderedTokens(t *testing.T) {
	const s = time.Second
	majorityOf := func(letters string) change.Setup {
		return change.Setup{Masters: strings.Split(letters, ""), Quorum: len(letters)/2 + 1}
	}
	longHold, otherClocks, counterAhead := change.Times{Lease: s, MinHold: 7 * s}, change.Times{Lease: s, Slowest: -s, Fastest: s}, change.Times{Lease: s, Counter: 8 * s}
	longLease := change.Times{Lease: 3 * s}
	for _, lists := range [][2]string{{"A", "ABC"}, {"ABC", "A"}, {"A", "B"}, {"ABC", "ABD"}, {"ABC", "DEF"}} {
		from, to := majorityOf(lists[0]), majorityOf(lists[1])
		setups := append([]change.Setup{from}, change.Plan(from, to)...)
		smaller := change.Setup{Masters: setups[1].Masters, Quorum: setups[1].Quorum - 1}
		t.Run(lists[0]+" to "+lists[1], func(t *testing.T) {
			for _, times := range []change.Times{longHold, longLease, otherClocks, counterAhead} {
				requireSafe(t, newChanging(procedure{setups: setups, real: times, wait: times.Wait()}))
			}
			shortest := change.Times{Lease: s}.Wait()
			for name, wrong := range map[string]procedure{
				"a step is left out":          {setups: []change.Setup{from, to}, real: longHold, wait: longHold.Wait()},
				"the quorum is smaller":       {setups: []change.Setup{from, smaller, to}, real: longHold, wait: longHold.Wait()},
				"a holder stays":              {setups: setups, real: longHold, wait: longHold.Wait(), keepsOldHolder: true},
				"the wait ignores the hold":   {setups: setups, real: longHold, wait: shortest},
				"the wait ignores the clocks": {setups: setups, real: otherClocks, wait: shortest},
				"the wait ignores a counter":  {setups: setups, real: counterAhead, wait: shortest},
				"the wait is only a lease":    {setups: setups, real: longLease, wait: longLease.Lease},
				"the wait ignores readers":    {setups: setups, real: longLease, wait: change.Times{}.Wait()},
			} {
				t.Run(name, func(t *testing.T) { requireCounterexample(t, newChanging(wrong)) })
			}
		})
	}
}
