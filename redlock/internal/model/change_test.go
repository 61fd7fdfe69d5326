//go:build long && !race

package model

import (
	"math/bits"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/internal/change"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// An operator replaces the masters by rolling out a series of setups, each a list of masters with a
// quorum, and waits after each rollout. This model checks that the lock has one holder and ordered
// tokens throughout. Tokens follow the masters' clocks, so a token can be ahead of true time.

// changes lists the changes to check. Each letter is a master.
var changes = []struct{ from, to string }{
	{from: "A", to: "ABC"},
	{from: "ABC", to: "A"},
	{from: "A", to: "B"},
	{from: "ABC", to: "ABD"},
	{from: "ABC", to: "DEF"},
}

// In each of these deployments, a different time determines the wait. Slowest and Fastest are the
// offsets of the masters' clocks from true time, and Counter is that of the largest counter.
var (
	longHold     = change.Times{Lease: time.Second, MinHold: 7 * time.Second}
	longLease    = change.Times{Lease: 3 * time.Second}
	otherClocks  = change.Times{Lease: time.Second, Slowest: -time.Second, Fastest: time.Second}
	counterAhead = change.Times{Lease: time.Second, Counter: 8 * time.Second}
)

// majorityOf returns a setup with one master per letter.
func majorityOf(letters string) change.Setup {
	return change.Setup{Masters: strings.Split(letters, ""), Quorum: len(letters)/2 + 1}
}

// plannedSetups returns the old setup, followed by the steps that package change plans.
func plannedSetups(from, to change.Setup) []change.Setup {
	return append([]change.Setup{from}, change.Plan(from, to)...)
}

func TestPlannedStepsKeepOneHolderAndOrderedTokens(t *testing.T) {
	deployments := map[string]change.Times{
		"a long minimum hold": longHold,
		"a long lease":        longLease,
		"wrong clocks":        otherClocks,
		"a counter is ahead":  counterAhead,
	}
	for _, c := range changes {
		t.Run(c.from+" to "+c.to, func(t *testing.T) {
			setups := plannedSetups(majorityOf(c.from), majorityOf(c.to))

			for name, times := range deployments {
				t.Run(name, func(t *testing.T) {
					requireSafe(t, newChanging(procedure{setups: setups, actual: times, wait: times.Wait()}))
				})
			}
		})
	}
}

// The search finds a violation as soon as the operator deviates from the procedure.
func TestChangingMastersNeedsEachRule(t *testing.T) {
	// This wait suffices for a 1 s lease with no minimum hold, exact clocks and no counter ahead.
	basicWait := change.Times{Lease: time.Second}.Wait()
	for _, c := range changes {
		t.Run(c.from+" to "+c.to, func(t *testing.T) {
			from, to := majorityOf(c.from), majorityOf(c.to)
			setups := plannedSetups(from, to)
			direct := []change.Setup{from, to}
			firstStep := setups[1]
			smallQuorum := []change.Setup{from, {Masters: firstStep.Masters, Quorum: firstStep.Quorum - 1}, to}
			mistakes := map[string]procedure{
				"a step is left out":    {setups: direct, actual: longHold, wait: longHold.Wait()},
				"the quorum is smaller": {setups: smallQuorum, actual: longHold, wait: longHold.Wait()},
				"a holder stays":        {setups: setups, actual: longHold, wait: longHold.Wait(), keepsOldHolder: true},

				"the wait ignores the hold":   {setups: setups, actual: longHold, wait: basicWait},
				"the wait ignores the clocks": {setups: setups, actual: otherClocks, wait: basicWait},
				"the wait ignores a counter":  {setups: setups, actual: counterAhead, wait: basicWait},
				"the wait is only a lease":    {setups: setups, actual: longLease, wait: longLease.Lease},

				// A dead reader keeps a low token in use for one more lease, which this wait leaves out.
				"the wait ignores readers": {setups: setups, actual: longLease, wait: change.Times{}.Wait()},
			}

			for name, wrong := range mistakes {
				t.Run(name, func(t *testing.T) { requireCounterexample(t, newChanging(wrong)) })
			}
		})
	}
}

// changing is the state of one lock while an operator changes the masters. A tick is a second. A
// grant is a single step, because the other models show what holds on a master that two quorums
// share.
type changing struct {
	deployed, oldest uint8 // the indexes of the newest and the oldest setup in use
	waited           int8  // ticks since the last client of an earlier setup exited

	// The latest grant.
	setup   uint8 // the index of its client's setup
	masters uint8 // a bit for each master that has its key and its counter
	life    int8  // the rest of its lease or minimum hold
	lead    int8  // how far its token is ahead of true time

	lowList int8 // the TTL of a dead reader's list whose token is not above the latest grant's

	broken string // the violated guarantee, or ""
}

// A procedure is the plan that the operator follows.
type procedure struct {
	setups         []change.Setup // starting with the old setup
	actual         change.Times   // may differ from the times that wait was computed from
	wait           time.Duration  // the pause between two steps
	keepsOldHolder bool           // the operator continues while a holder of an earlier setup still extends
}

// lowestLead and highestLead bound how far a new token can be ahead of true time.
func (p procedure) lowestLead() int8  { return ticks(p.actual.Slowest - transport.Tolerance) }
func (p procedure) highestLead() int8 { return ticks(p.actual.Fastest + transport.Tolerance) }

// hold returns how long a grant lasts unless it is extended or released.
func (p procedure) hold() int8 { return ticks(max(p.actual.Lease, p.actual.MinHold)) }

// ticks converts a duration to ticks of the model.
func ticks(d time.Duration) int8 { return int8(d / time.Second) }

// quorumsOf returns every smallest quorum of a setup, as a bit set in which master A is bit 0.
func quorumsOf(s change.Setup) (all []uint8) {
	var masters uint8
	for _, name := range s.Masters {
		masters |= 1 << (name[0] - 'A')
	}

	for set := masters; set > 0; set = (set - 1) & masters { // visits each subset
		if bits.OnesCount8(set) == s.Quorum {
			all = append(all, set)
		}
	}
	return all
}

// newChanging returns the model of an operator who follows p while clients use the lock.
// Each step changes a copy of the state and reports whether it was possible. The search discards the
// copy if it was not, so a step may check its precondition last.
func newChanging(p procedure) *machine[changing] {
	m := &machine[changing]{
		start: changing{
			waited:  ticks(p.wait),
			masters: quorumsOf(p.setups[0])[0], // any quorum of the old setup
			lead:    ticks(p.actual.Counter),
		},
		violation: func(s changing) string { return s.broken },
		canonical: func(s changing) changing { return s },
	}

	m.add(func(s *changing) bool { return s.tick(p) }, "a second passes")

	// The operator rolls out the setups.
	m.add(func(s *changing) bool { return s.beginRollout(p) }, "the first client gets the next setup")
	m.add((*changing).finishRollout, "the last client of the earlier setup ends")

	// The keys and counters change between two grants.
	m.add(func(s *changing) bool { return s.extend(p) }, "the holder extends")
	m.add((*changing).release, "the holder releases")
	m.add(func(s *changing) bool { return s.expireCounters(p) }, "the counters expire")
	m.add(func(s *changing) bool { return s.abandonList(p) }, "a reader begins a list on other masters, and dies")

	// Any quorum of a setup may grant the lock.
	for i, setup := range p.setups {
		for _, quorum := range quorumsOf(setup) {
			for _, proposal := range []int8{p.lowestLead(), p.highestLead()} {
				m.add(func(s *changing) bool { return s.grant(uint8(i), quorum, proposal, p.hold()) },
					"a client of %v gets the masters %04b, which count to at least %+d s", setup, quorum, proposal)
			}
		}
	}
	return m
}

// tick advances true time by a second.
func (s *changing) tick(p procedure) bool {
	s.life = max(s.life-1, 0)
	s.waited = min(s.waited+1, ticks(p.wait))
	s.lead = max(s.lead-1, p.lowestLead()-1)
	s.lowList = max(s.lowList-1, 0)
	return true
}

// beginRollout deploys the next setup, once the operator has waited after the previous rollout.
func (s *changing) beginRollout(p procedure) bool {
	stepIsComplete := s.oldest == s.deployed && s.waited == ticks(p.wait)
	s.deployed++
	return stepIsComplete && int(s.deployed) < len(p.setups)
}

// finishRollout retires the earlier setup, and starts the operator's wait.
func (s *changing) finishRollout() bool {
	rolling := s.oldest < s.deployed
	s.oldest, s.waited = s.deployed, 0
	return rolling
}

// extend renews the latest grant, as long as its client is running.
func (s *changing) extend(p procedure) bool {
	extends := s.life > 0 && (s.setup >= s.oldest || p.keepsOldHolder)
	s.life = p.hold()
	return extends
}

// release ends the latest grant.
func (s *changing) release() bool {
	s.life = 0
	return true
}

// expireCounters deletes the counters of a free lock, once every new token would exceed them.
func (s *changing) expireCounters(p procedure) bool {
	s.masters = 0
	return s.life == 0 && s.lowList == 0 && s.lead < p.lowestLead()
}

// abandonList leaves a dead reader's list whose token is not above the latest grant's.
func (s *changing) abandonList(p procedure) bool {
	s.lowList = ticks(p.actual.Lease)
	return p.lowestLead() <= s.lead
}

// grant gives the lock to a client of a setup, and records whether that breaks a guarantee.
func (s *changing) grant(setup, quorum uint8, proposal, hold int8) bool {
	inUse := s.oldest <= setup && setup <= s.deployed
	overlaps := s.masters&quorum != 0 // the quorum shares a master with the latest grant
	switch {
	case !inUse, overlaps && s.life > 0:
		return false
	case s.life > 0:
		s.broken = "two holders"
	case !overlaps && proposal <= s.lead:
		s.broken = "the token is out of order"
	case !overlaps && s.lowList > 0:
		s.broken = "a reader joins the list, and its token is out of order"
	}

	s.setup = setup
	s.masters = quorum
	s.life = hold
	s.lead = max(s.lead, proposal)
	return true
}
