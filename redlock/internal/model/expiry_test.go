//go:build long && !race

package model

import (
	"fmt"
	"testing"
)

// The token proof needs one fact about the master that two quorums share: after its decisive answer
// to one client, the reply whose counter becomes that client's token, it gives another client only
// larger counters. This model checks that fact for counters that expire. Clients may propose,
// confirm and repair any number at any time, so neither their clocks nor other masters' matter.
//
// Each step changes a copy of the state and reports whether it was possible. The search discards the
// copy if it was not, so a step may check its precondition last.

// A counter may be one tolerance ahead of the clock, and a later proposal one tolerance behind a clock
// that has also stepped back. The counter must outlast that whole distance, so that every proposal
// after its expiry is larger.
func TestTokensStayOrderedIfCountersExpire(t *testing.T) {
	for tolerance := range int8(3) {
		for back := range int8(3) {
			t.Run(fmt.Sprintf("tolerance %d, clock back by %d", tolerance, back), func(t *testing.T) {
				shortestSafeRetention := 2*tolerance + back + 1
				requireSafe(t, newExpiry(expiryRules{
					tolerance: tolerance,
					back:      back,
					retention: shortestSafeRetention,
				}))
			})
		}
	}
}

// The search finds tokens out of order as soon as one rule is missing.
func TestExpiringCountersNeedEachRule(t *testing.T) {
	tests := map[string]func(*expiryRules){
		"the retention is one tick shorter":                       func(r *expiryRules) { r.retention-- },
		"a proposal may be far behind the clock":                  func(r *expiryRules) { r.noFloor = true },
		"a proposal may be far behind if the lock has a counter":  func(r *expiryRules) { r.floorOnlyAtFirst = true },
		"a counter that is ahead of the clock lives no longer":    func(r *expiryRules) { r.fixedLife = true },
		"the key outlives the counter, because its TTL is longer": func(r *expiryRules) { r.longTTL = true },
	}
	for name, breakRule := range tests {
		t.Run(name, func(t *testing.T) {
			rules := expiryRules{tolerance: 1, back: 1, retention: 4} // safe until changed: 2*1 + 1 + 1
			breakRule(&rules)

			requireCounterexample(t, newExpiry(rules))
		})
	}
}

// Times and counters are in ticks, up to lastTick.
const lastTick = 12

// expiryRules selects a variant of the model. See "When a counter expires" in
// docs/design/proofs/tokens.md.
type expiryRules struct {
	tolerance int8 // how far a proposal may be from the clock
	back      int8 // how far the clock may be behind the latest time that it has shown
	retention int8 // how long a counter lasts

	// Incorrect variants, described in TestExpiringCountersNeedEachRule.
	noFloor, floorOnlyAtFirst, fixedLife, longTTL bool
}

// An expiry is one state of the shared master. A gets its decisive answer first, and then B.
type expiry struct {
	clock          int8
	latest         int8 // the latest time that the clock has shown
	counter        int8 // 0 if there is no counter
	until          int8 // when the counter expires
	acquired       bool // the key has the value of the client that has no decisive answer yet
	tokenA, tokenB int8 // the decisive answers to A and B, or 0
}

// newExpiry returns the model of the shared master under the given rules.
func newExpiry(r expiryRules) *machine[expiry] {
	m := &machine[expiry]{
		start:     expiry{clock: 1, latest: 1},
		violation: expiry.violation,
		canonical: func(s expiry) expiry { return s },
	}

	m.add(func(s *expiry) bool { return s.tick(r) }, "the clock ticks")
	m.add(func(s *expiry) bool { return s.stepBack(r) }, "the clock steps back")
	m.add((*expiry).decide, "the client takes the counter as its token")

	for n := int8(1); n <= lastTick; n++ {
		m.add(func(s *expiry) bool { return s.acquire(r, n) }, "an acquire proposes %d", n)
		m.add(func(s *expiry) bool { return s.confirm(r, n) }, "the client confirms %d", n)
		m.add(func(s *expiry) bool { return s.repair(r, n) }, "an earlier holder repairs with %d", n)
	}
	return m
}

func (s expiry) violation() string {
	if s.tokenB != 0 && s.tokenB <= s.tokenA {
		return fmt.Sprintf("A has token %d, and B has token %d", s.tokenA, s.tokenB)
	}
	return ""
}

// tick advances the clock. The lock key expires with the counter at the latest.
func (s *expiry) tick(r expiryRules) bool {
	s.clock++
	s.latest = max(s.latest, s.clock)
	if s.counter != 0 && s.clock >= s.until {
		s.counter, s.until = 0, 0
		s.acquired = s.acquired && r.longTTL
	}
	return s.clock <= lastTick
}

// stepBack sets the clock back by one tick, if the rules allow it.
func (s *expiry) stepBack(r expiryRules) bool {
	s.clock--
	return s.clock >= max(s.latest-r.back, 1)
}

// acquire sets the key and raises the counter. The clock replaces a proposal that is outside the
// tolerance.
func (s *expiry) acquire(r expiryRules, proposal int8) bool {
	hasFloor := !r.noFloor && (s.counter == 0 || !r.floorOnlyAtFirst)
	tooHigh := proposal > s.clock+r.tolerance
	tooLow := hasFloor && proposal < s.clock-r.tolerance
	if tooHigh || tooLow {
		proposal = s.clock
	}

	s.acquired = true
	return s.setCounter(r, max(s.counter+1, proposal))
}

// confirm raises the counter to n for the client that has the key.
func (s *expiry) confirm(r expiryRules, n int8) bool {
	return s.acquired && s.counter <= n && s.setCounter(r, n)
}

// repair gives the key to an earlier holder, whose token is n.
func (s *expiry) repair(r expiryRules, n int8) bool {
	s.acquired = false
	return s.setCounter(r, max(s.counter, n))
}

// setCounter sets the counter to n and prolongs it. It returns false beyond the model's bounds, or once
// B has its answer.
func (s *expiry) setCounter(r expiryRules, n int8) bool {
	s.counter = n
	s.until = max(s.until, s.clock+r.retention)
	if !r.fixedLife {
		s.until = max(s.until, n-r.tolerance+r.retention)
	}
	return n <= lastTick && s.tokenB == 0
}

// decide makes the counter the decisive answer to the current client.
func (s *expiry) decide() bool {
	answered := s.acquired && s.counter != 0
	s.acquired = false
	if s.tokenA == 0 {
		s.tokenA = s.counter
	} else {
		s.tokenB = s.counter
	}
	return answered
}
