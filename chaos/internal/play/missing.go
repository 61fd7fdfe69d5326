package play

import (
	"fmt"
	"maps"
	"slices"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// The reader can combine any run with any lock, but not every fault applies to every lock. The
// functions in this file point out the faults that did not occur, so that a lock never appears to
// have survived them.

// missingInPlan returns notes about planned faults that did not occur or that hit an unused master.
func (r *Run) missingInPlan() (notes []string) {
	for i, f := range r.Plan.Faults {
		_, happened := r.Trace.Injected[i]
		switch {
		case f.Master >= sim.MasterName(r.Plan.Masters):
			note := fmt.Sprintf("This lock does not use master %s, so a fault there has no effect.", f.Master)
			notes = append(notes, note)
		case !happened:
			notes = append(notes, "A fault did not happen, because the run never reached that point.")
		}
	}
	slices.Sort(notes)
	return slices.Compact(notes)
}

// missingInScript returns a note for each kind of fault that the scenario injects with its intended
// lock but that is absent from h.
func missingInScript(scenario chaos.Scenario, scheme chaos.Scheme, h chaos.History) (notes []string) {
	intended, err := schemes.ByName(intendedLock(scenario))
	if err != nil || intended.Name == scheme.Name {
		return nil
	}
	full, _, _ := sim.Play(scenario, intended, chaos.NoGuard, nil)
	for _, kind := range faultKinds(full) {
		switch {
		case slices.Contains(faultKinds(h), kind): // the fault occurred, so it needs no note
		case kind == chaos.FaultPartition && scheme.Masters == 1:
			notes = append(notes, "One server has no majority to split, so this run has no partition.")
		default:
			note := fmt.Sprintf("With this lock, the script skips the %q fault that it injects with %s.",
				kind, intended.Name)
			notes = append(notes, note)
		}
	}
	return notes
}

// intendedLock returns a lock that the scenario was written for, or "" if it applies to any lock.
func intendedLock(scenario chaos.Scenario) string {
	if _, ok := scenario.Expect["redlock"]; ok {
		return "redlock"
	}
	if len(scenario.Expect) == 0 {
		return ""
	}
	return slices.Min(slices.Collect(maps.Keys(scenario.Expect)))
}

func faultKinds(h chaos.History) (kinds []chaos.FaultKind) {
	for _, e := range h {
		if e.Fault != "" && !slices.Contains(kinds, e.Fault) {
			kinds = append(kinds, e.Fault)
		}
	}
	return kinds
}
