package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/internal/diagnosis"
	"github.com/quorumlock/quorumlock/internal/manual"
	"github.com/quorumlock/quorumlock/internal/rejoin"
	"github.com/quorumlock/quorumlock/redlock"
)

// A checkup is the result of a health check.
type checkup struct {
	health   redlock.Health
	optedOut bool  // --rejoin-delay 0
	err      error // describes the masters, unless health lists none
}

// report returns the report for a quorum of need. A master counts as unavailable if a client that
// starts now would ignore its vote.
func (c checkup) report(need int) report {
	health, err := c.health, c.err
	health.Masters = slices.Clone(health.Masters)
	voters, caches := 0, 0 // caches are the voters that have evicted keys
	for i := range health.Masters {
		m := &health.Masters[i]
		standing := diagnosis.Standing(*m)
		addStanding(m, standing)
		if len(m.Errors) == 0 {
			voters++
			if standing.HasEvicted {
				caches++
			}
		}
	}
	if err == nil && voters < need {
		err = redlock.ErrNoQuorum
	}
	r := newReport(health, err, need)
	evicts := func(m redlock.MasterHealth) bool { return diagnosis.Standing(m).Delay.AfterEviction() }
	switch {
	case errors.Is(err, redlock.ErrNoQuorum) && slices.ContainsFunc(health.Masters, evicts):
		r.Summary += "; a cache grants no locks for as long as it keeps evicting"
	case err == nil && voters-caches < need && !c.optedOut:
		r.Summary += "; locking will stop whenever the masters that have evicted keys are full again"
	}
	return r
}

// addStanding adds a master's delay and its earlier evictions to a copy of its findings.
func addStanding(m *redlock.MasterHealth, s rejoin.Standing) {
	m.Findings = slices.DeleteFunc(slices.Clone(m.Findings), func(f redlock.Finding) bool {
		return f.Code == redlock.FindingRestarted && s.Delay.Left > 0 // the delay covers that risk
	})
	for i, f := range m.Findings {
		if f.Code == redlock.FindingEviction && s.HasEvicted {
			m.Findings[i].Err = fmt.Errorf("it has evicted keys before, and will again whenever it is full: %w", f.Err)
		}
	}
	// An explicit delay has its own finding, and is never shorter than the default one after a restart.
	if s.Delay.AfterEviction() || s.Delay.Left > 0 && !hasFinding(*m, redlock.FindingRejoining) {
		m.Add(redlock.Finding{Code: redlock.FindingRejoining, Err: s.Delay})
	}
}

// adviceForDelay returns the remedies from the client's own error, with the opt-out as a flag.
func adviceForDelay(d rejoin.Delay) string {
	return strings.ReplaceAll(rejoin.Advice(d.Cause), rejoin.OptOut, rejoin.OptOutFlag+" or "+rejoin.OptOut) +
		"; see " + manual.URL("docs/operate/masters-reference.md#restarted-masters")
}
