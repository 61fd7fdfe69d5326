package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/overview"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// This file converts stored results that have the names in ../sim/stored_names.go or the verdict
// "unreached", or that record a plan, a resource or a refused operation only as free text. It also
// recognizes results whose clients sent no holders, or counted the vote of a restarted master.

func (k *Key) upgrade() {
	k.Scheme = sim.StoredScheme(k.Scheme)
	k.Fault = sim.StoredFault(k.Fault)
	k.Guard = chaos.Guard(sim.StoredGuard(string(k.Guard)))
}

func (r *Results) upgrade() {
	if len(r.Locks) > 0 {
		return // such results need no conversion, and a user's lock can have any name
	}
	for i := range r.Cells {
		r.Cells[i].upgrade()
	}
	for i, m := range r.Measures {
		r.Measures[i].Scheme = sim.StoredScheme(m.Scheme)
	}
}

func (c *Cell) upgrade() {
	k := c.Key()
	k.upgrade()
	c.Scheme, c.Fault, c.Guard = k.Scheme, k.Fault, k.Guard
	c.Replay = upgradeCommand(c.Replay)
	if c.Verdict == "unreached" {
		c.Verdict = chaos.Inconclusive
	}
	if plan, ok := strings.CutPrefix(c.Replay, "make replay PLAN="); ok && c.Plan == "" {
		c.Plan = strings.Trim(plan, "'")
	}
	if _, place, _ := strings.Cut(c.Replay, " RESOURCE="); place == "redis" || place == "postgres" {
		c.Resource = place
	}
	if plan, err := sim.ParsePlan(c.Plan); err == nil && c.predatesHolders() {
		plan.Bare = true // otherwise the replay would not show the break
		c.Plan, c.Replay = plan.String(), strings.Replace(c.Replay, c.Plan, plan.String(), 1)
	}
}

// The simulated fault and the scenario that, like wrongClockThenLoss, combine a wrong clock with
// data loss, and the fault and scenario that do so with bare tokens.
const lostMemoryAndClock, crashAfterWrongClock, bareToken = "lost-memory-and-clock", "crash-after-wrong-clock", "bare-token"

func repeatsToken(fault string) bool {
	return fault == lostMemoryAndClock || fault == crashAfterWrongClock || fault == wrongClockThenLoss
}

// predatesHolders reports whether c ran this project's client with bare tokens, although it would
// now send holders. Only such a run expects a repeated token to defeat fencing. A lock with readers
// is still expected to break, but not to corrupt data.
func (c Cell) predatesHolders() bool {
	if c.Guard != chaos.GuardReadsWrites || c.Expected != chaos.Breaks || !repeatsToken(c.subject()) {
		return false
	}
	scheme, _ := schemes.ByName(c.Scheme)
	return scheme.HasHolders || ownClient(c) && c.corrupted()
}

// dropHolders adapts c to results whose clients sent no holders. They have no evidence about
// holders, and their runs of a wrong clock and data loss are the ones with bare tokens.
func (c *claim) dropHolders() {
	c.Finding = strings.Replace(c.Finding, holdersFinding, "", 1)
	c.Trials = slices.DeleteFunc(c.Trials, func(t trial) bool { return repeatsToken(t.at.fault) })
	for i, t := range c.Trials {
		if t.at.fault == bareToken {
			c.Trials[i].at.fault = map[string]string{Sim: lostMemoryAndClock, Live: wrongClockThenLoss}[t.world]
		}
	}
}

// predatesDelay reports whether c ran this project's client without its delay after a restart. Only
// such a run expects one empty restart to break five masters.
func (c Cell) predatesDelay() bool {
	return c.Scheme == fiveMasters && isEmptyRestart(c.Fault) && c.Expected == chaos.Breaks
}

func isEmptyRestart(fault string) bool {
	return fault == overview.EmptyRestart || fault == "master-amnesia"
}

// dropDelay adapts c to results whose client counted every vote. They have no evidence about the
// delay, and their empty restart has the role of FLUSHALL.
func (c *claim) dropDelay() {
	c.Finding = strings.Replace(c.Finding, delayFinding, "", 1)
	c.Trials = slices.DeleteFunc(c.Trials, func(t trial) bool {
		return t.at.fault == "crash-all" || t.at.scheme == fiveMasters && isEmptyRestart(t.at.fault)
	})
	for i, t := range c.Trials {
		if t.at.fault == "flush" {
			c.Trials[i].at.fault = overview.EmptyRestart
		}
	}
}

// upgrade updates the names in s. It also recovers the operation of each refusal from its text,
// which has the form "read: REASON" or "write of VALUE: REASON".
func (s *Story) upgrade() {
	s.Key.upgrade()
	s.Replay = upgradeCommand(s.Replay)
	for i := range s.Events {
		e := &s.Events[i]
		if e.Kind != chaos.Refused || e.Op != "" {
			continue
		}
		op, reason, _ := strings.Cut(e.Text, ": ")
		if op == "read" {
			e.Op, e.Text = chaos.Read, reason
		} else if _, err := fmt.Sscanf(op, "write of %d", &e.Value); err == nil {
			e.Op, e.Text = chaos.Wrote, reason
		}
	}
}

// upgradeCommand updates the names in a make command, so that the command still runs.
func upgradeCommand(command string) string {
	translate := map[string]func(string) string{"SCHEME": sim.StoredScheme, "FAULT": sim.StoredFault, "GUARD": sim.StoredGuard}
	words := strings.Split(command, " ")
	for i, word := range words {
		variable, name, ok := strings.Cut(word, "=")
		if current := translate[variable]; ok && current != nil {
			words[i] = variable + "=" + current(name)
		}
	}
	return strings.Join(words, " ")
}
