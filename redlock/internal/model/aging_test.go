//go:build long && !race

package model

import (
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/internal/rejoin"
)

// This model consists of one master and its clock: the master that a writer's quorum shares with
// the readers' quorums. There is no fixed number of readers, and they may propose, repair and skip
// any token at any time. The master must neither admit a reader below the writer nor skip the
// writer's token.
//
// The readers on a master form a list and share one token. A repair is the request with which a holder
// sets its key on a master that lacks it. A skip raises the counter to a bound, so that the tokens in
// between are never granted.
//
// Each step changes a copy of the state and reports whether it was possible. The search discards the
// copy if it was not, so a step may check its precondition last.

func TestAgingKeepsReadersAboveAWriter(t *testing.T) {
	tests := map[string]counterFate{
		"the counter expires":                      expires,
		"the counter is lost":                      isLost,
		"the counter is lost, with a rejoin delay": isLostWithRejoinDelay,
	}
	for name, fate := range tests {
		t.Run(name, func(t *testing.T) { requireSafe(t, newAging(agingRules{fate: fate})) })
	}
}

// The search finds a violation as soon as one rule is missing.
func TestAgingNeedsEachRule(t *testing.T) {
	tests := map[string]agingRules{
		"a late repair ignores the clock":        {fate: expires, noFloor: true},
		"a skip does not prolong the counter":    {fate: expires, skipKeepsLife: true},
		"an old token begins a list":             {fate: isLost, anyAge: true},
		"a rejoining master takes readers' keys": {fate: isLostWithRejoinDelay, admitsEarly: true},
	}
	for name, rules := range tests {
		t.Run(name, func(t *testing.T) { requireCounterexample(t, newAging(rules)) })
	}
}

// Times and tokens are in ticks.
const (
	agingTolerance = 1                    // how far a proposal may be from the master's clock
	agingRetention = 2*agingTolerance + 1 // how long a counter lasts; see expiry_test.go
	writerToken    = 5                    // in the middle, so that readers can get tokens on both sides
	lastAgingTick  = 10                   // bounds the search
)

// A counterFate is the way in which the master's counter disappears.
type counterFate int

const (
	expires               counterFate = iota
	isLost                            // only readers that start a list after the tolerance are checked
	isLostWithRejoinDelay             // every reader that counts the master's vote is checked
)

// agingRules selects a variant of the model.
type agingRules struct {
	fate counterFate

	// Incorrect variants, described in TestAgingNeedsEachRule.
	noFloor, skipKeepsLife, anyAge, admitsEarly bool
}

// aging is one state of the master.
type aging struct {
	clock       int8
	restartedAt int8 // when the master restarted, or 0
	counter     int8
	expiresAt   int8 // when the counter expires
	token       int8 // the token of the current or the last reader list
	listed      bool // a reader list exists
	open        bool // the list admits further readers

	written   bool // the master has granted the writer's token
	skipped   bool // the master has skipped the writer's token
	lowReader bool // the master has admitted a reader that is not above the writer
}

// newAging returns the model of one master whose counter expires or is lost.
func newAging(r agingRules) *machine[aging] {
	m := &machine[aging]{
		start:     aging{clock: 1},
		violation: aging.violation,
		canonical: func(s aging) aging { return s },
	}

	m.add((*aging).tick, "the clock ticks")
	m.add((*aging).emptyList, "the readers leave")
	m.add((*aging).expireToken, "the last token expires")
	m.add(func(s *aging) bool { return s.write(r) }, "the writer gets token %d", writerToken)

	for n := int8(1); n <= lastAgingTick; n++ {
		m.add(func(s *aging) bool { return s.read(r, n) }, "a reader proposes %d", n)
		m.add(func(s *aging) bool { return s.failAttempt(n) }, "a failed attempt proposes %d", n)
		m.add(func(s *aging) bool { return s.skip(r, n) }, "a reader skips to %d", n)
		if r.fate == expires {
			addAgingRepairs(m, r, n)
		}
	}

	if r.fate != expires {
		m.add((*aging).restart, "the master restarts without its data")
	}
	return m
}

// addAgingRepairs adds a reader's repairs of token, with each possible bound.
func addAgingRepairs(m *machine[aging], r agingRules, token int8) {
	for bound := token; bound <= lastAgingTick; bound++ {
		// No reader has the writer's token, or has won a skip over it.
		sparesWriter := token > writerToken || (token < writerToken && bound <= writerToken)
		if sparesWriter {
			m.add(func(s *aging) bool { return s.repair(r, token, bound) },
				"a reader repairs %d with the bound %d", token, bound)
		}
	}
}

func (s aging) violation() string {
	switch {
	case s.lowReader:
		return "the reader's token is not above the writer's"
	case s.written && s.skipped && s.restartedAt == 0:
		return "the writer has a skipped token"
	}
	return ""
}

// tick advances the clock. The reader list expires together with the counter.
func (s *aging) tick() bool {
	s.clock++
	if s.clock >= s.expiresAt {
		s.counter, s.expiresAt, s.token = 0, 0, 0
		s.listed, s.open = false, false
	}
	return s.clock <= lastAgingTick
}

// emptyList removes all readers. The master remembers their token.
func (s *aging) emptyList() bool {
	s.listed, s.open = false, false
	return true
}

// expireToken deletes the token of a list that no longer exists.
func (s *aging) expireToken() bool {
	s.token = 0
	return !s.listed
}

// failAttempt runs an acquire that is rolled back, and so only raises the counter.
func (s *aging) failAttempt(proposal int8) bool {
	return !s.listed && s.setCounter(s.nextToken(proposal))
}

// restart erases the master's data, which matters only after the writer's grant.
func (s *aging) restart() bool {
	*s = aging{clock: s.clock, restartedAt: s.clock, written: s.written}
	return s.written
}

// rejoining reports whether the master is still within its rejoin delay. A tick is a second.
func (s *aging) rejoining(r agingRules) bool {
	if r.fate != isLostWithRejoinDelay || s.restartedAt == 0 {
		return false
	}
	uptime := time.Duration(s.clock-s.restartedAt) * time.Second
	return rejoin.AfterStart(2*agingTolerance*time.Second, uptime) > 0
}

// floor returns the lowest proposal that the master accepts.
func (s *aging) floor() int8 { return s.clock - agingTolerance }

// nextToken returns the token for an acquire. The clock replaces a proposal that is outside the tolerance.
func (s *aging) nextToken(proposal int8) int8 {
	if proposal < s.floor() || proposal > s.clock+agingTolerance {
		proposal = s.clock
	}
	return max(s.counter+1, proposal)
}

// setCounter sets the counter to n and prolongs it. It reports whether n is within the model's bounds.
func (s *aging) setCounter(n int8) bool {
	s.counter = n
	s.expiresAt = max(s.expiresAt, max(s.clock, n-agingTolerance)+agingRetention)
	return n <= lastAgingTick
}

// write runs the writer's acquire and confirmation. A token survives the loss of a counter only if
// it is near the clock.
func (s *aging) write(r agingRules) bool {
	possible := !s.written && !s.listed && s.nextToken(s.floor()) <= writerToken
	nearClock := writerToken <= s.clock+agingTolerance
	s.written = true
	return possible && (nearClock || r.fate == expires) && s.setCounter(writerToken)
}

// read runs a reader's acquire, and records whether its token is too low.
func (s *aging) read(r agingRules, proposal int8) bool {
	listIsClosed := s.listed && !s.open
	sitsOut := s.rejoining(r) && !r.admitsEarly
	if listIsClosed || sitsOut {
		return false
	}

	recent := s.token >= s.floor() || r.anyAge
	reuses := s.token > 0 && s.token == s.counter && recent
	if !s.listed && !reuses {
		s.token = s.nextToken(proposal)
	}

	// Without a rejoin delay, a master that has lost its counter can rely only on its clock. The
	// guarantee then covers only a new list, once the lowest valid proposal is above the writer's
	// token.
	lostCounter := r.fate == isLost && s.restartedAt > 0
	excused := lostCounter && (s.listed || s.floor() <= writerToken)
	tooLow := s.written && s.token <= writerToken
	s.lowReader = tooLow && !s.rejoining(r) && !excused

	s.listed, s.open = true, true
	return s.setCounter(s.raisedCounter(r))
}

// raisedCounter returns the counter after a reader's request. If it differs from the list's token, it also
// catches up with the clock.
func (s *aging) raisedCounter(r agingRules) int8 {
	if s.counter == s.token || r.noFloor {
		return max(s.counter, s.token)
	}
	return max(s.counter, s.token, s.floor())
}

// skip raises the counter to bound, so that the tokens between the list's and bound are never granted.
func (s *aging) skip(r agingRules, bound int8) bool {
	if !s.open || bound > s.clock+agingTolerance {
		return false
	}

	if s.token < writerToken && writerToken < bound {
		s.skipped = true
	}
	s.counter = max(s.raisedCounter(r), bound)
	return r.skipKeepsLife || s.setCounter(s.counter)
}

// repair runs a reader's repair, which skips nothing if bound equals token. It may replace any
// list's token, because its reader may be alone.
func (s *aging) repair(r agingRules, token, bound int8) bool {
	staysOpen := s.open && s.token == token
	s.token, s.listed = token, true
	s.setCounter(s.raisedCounter(r))
	s.open = staysOpen || s.counter == token || s.counter < bound
	return true
}
