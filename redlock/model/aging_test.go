//go:build !race

package model

import (
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/vote"
)

// This model has the master that the quorum of one writer shares with those of readers, and its clock. The readers are not counted: they
// propose, repair and skip any numbers at any time. The master must not admit a reader below the writer, nor skip the writer's token.

func TestAgingKeepsReadersAboveAWriter(t *testing.T) {
	for _, fate := range []counterFate{expires, isLost, isLostWithRejoinDelay} {
		requireSafe(t, newAging(agingRules{fate: fate}))
	}
}

func TestAgingNeedsEachRule(t *testing.T) {
	for name, rules := range map[string]agingRules{
		"a late repair ignores the clock":        {fate: expires, noFloor: true},
		"a skip does not prolong the counter":    {fate: expires, skipKeepsLife: true},
		"an old token begins a list":             {fate: isLost, anyAge: true},
		"a rejoining master takes readers' keys": {fate: isLostWithRejoinDelay, admitsEarly: true},
	} {
		t.Run(name, func(t *testing.T) { requireCounterexample(t, newAging(rules)) })
	}
}

// Times and tokens are in ticks.
const (
	agingTolerance = 1
	agingRetention = 2*agingTolerance + 1
	writerToken    = 5
	lastAgingTick  = 10
)

type counterFate int

const (
	expires               counterFate = iota
	isLost                            // only a reader that begins a list after the tolerance must be above the writer
	isLostWithRejoinDelay             // each reader that counts the master must be
)

type agingRules struct {
	fate counterFate

	noFloor, skipKeepsLife, anyAge, admitsEarly bool // wrong variants
}

type aging struct {
	clock, started int8 // started is 0 until the master restarts
	counter, until int8
	token          int8 // of the list, or of the last one
	listed, marked bool

	written, skipped bool // the master has done so with the writer's token
	lowReader        bool
}

func newAging(r agingRules) *machine[aging] {
	m := &machine[aging]{start: aging{clock: 1}, violation: aging.violation, canonical: func(s aging) aging { return s }}
	m.add((*aging).tick, "the clock ticks")
	m.add(func(s *aging) bool { s.listed, s.marked = false, false; return true }, "the readers leave")
	m.add(func(s *aging) bool { s.token = 0; return !s.listed }, "the last token expires")
	m.add(func(s *aging) bool { return s.write(r) }, "the writer gets token %d", writerToken)
	for n := int8(1); n <= lastAgingTick; n++ {
		m.add(func(s *aging) bool { return s.read(r, n) }, "a reader proposes %d", n)
		m.add(func(s *aging) bool { return !s.listed && s.count(s.next(n)) }, "a failed attempt proposes %d", n)
		m.add(func(s *aging) bool { return s.skip(r, n) }, "a reader skips to %d", n)
		for bound := n; bound <= lastAgingTick && r.fate == expires; bound++ {
			if sparesWriter := n > writerToken || n < writerToken && bound <= writerToken; sparesWriter {
				m.add(func(s *aging) bool { return s.repair(r, n, bound) }, "a reader repairs %d with the bound %d", n, bound)
			}
		}
	}
	if r.fate != expires {
		m.add((*aging).restart, "the master restarts without its data")
	}
	return m
}

func (s aging) violation() string {
	switch {
	case s.lowReader:
		return "the reader's token is not above the writer's"
	case s.written && s.skipped && s.started == 0:
		return "the writer has a skipped token"
	}
	return ""
}

func (s *aging) tick() bool {
	if s.clock++; s.clock >= s.until {
		s.counter, s.until, s.token, s.listed, s.marked = 0, 0, 0, false, false
	}
	return s.clock <= lastAgingTick
}

func (s *aging) restart() bool {
	*s = aging{clock: s.clock, started: s.clock, written: s.written}
	return s.written
}

func (s *aging) rejoining(r agingRules) bool {
	uptime := time.Duration(s.clock-s.started) * time.Second
	return r.fate == isLostWithRejoinDelay && s.started > 0 && vote.RejoinsIn(2*agingTolerance*time.Second, uptime) > 0
}

func (s *aging) floor() int8 { return s.clock - agingTolerance }

func (s *aging) next(proposal int8) int8 {
	if proposal < s.floor() || proposal > s.clock+agingTolerance {
		proposal = s.clock
	}
	return max(s.counter+1, proposal)
}

func (s *aging) count(n int8) bool {
	s.counter, s.until = n, max(s.until, max(s.clock, n-agingTolerance)+agingRetention)
	return n <= lastAgingTick
}

// write is an acquire and a confirmation. A token survives the loss of a counter only if it is near the clock.
func (s *aging) write(r agingRules) bool {
	possible := !s.written && !s.listed && s.next(s.floor()) <= writerToken
	nearClock := writerToken <= s.clock+agingTolerance
	s.written = true
	return possible && (nearClock || r.fate == expires) && s.count(writerToken)
}

func (s *aging) read(r agingRules, proposal int8) bool {
	if s.listed && !s.marked || s.rejoining(r) && !r.admitsEarly {
		return false
	}
	reuses := s.token > 0 && s.token == s.counter && (s.token >= s.floor() || r.anyAge)
	if !s.listed && !reuses {
		s.token = s.next(proposal)
	}
	excused := r.fate == isLost && s.started > 0 && (s.listed || s.floor() <= writerToken)
	s.lowReader = s.written && s.token <= writerToken && !s.rejoining(r) && !excused
	s.listed, s.marked = true, true
	return s.count(s.raised(r))
}

func (s *aging) raised(r agingRules) int8 {
	if s.counter == s.token || r.noFloor {
		return max(s.counter, s.token)
	}
	return max(s.counter, s.token, s.floor())
}

func (s *aging) skip(r agingRules, bound int8) bool {
	if !s.marked || bound > s.clock+agingTolerance {
		return false
	}
	s.skipped = s.skipped || s.token < writerToken && writerToken < bound
	s.counter = max(s.raised(r), bound)
	return r.skipKeepsLife || s.count(s.counter)
}

// repair is a plain one if the bound is the token. It may change any token, because its reader may be alone.
func (s *aging) repair(r agingRules, token, bound int8) bool {
	staysOpen := s.marked && s.token == token
	s.token, s.listed = token, true
	s.count(s.raised(r))
	s.marked = staysOpen || s.counter == token || s.counter < bound
	return true
}
