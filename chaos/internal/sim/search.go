package sim

import (
	"slices"
	"strconv"

	"github.com/quorumlock/quorumlock/chaos"
)

// A Finding is the result of a search.
type Finding struct {
	Runs        int
	Events      int
	Reached     int // conclusive runs: a fault, if any was planned, may have affected a client
	Overlaps    int
	Corruptions int
	Refusals    int
	Starved     int        // runs in which a client gave up
	Worst       *Plan      // worst break, with the fewest faults found; nil if none
	Stall       chaos.Kind // progress failure in Worst, if any
	severity    int        // severity of Worst
}

// Search runs the plans for n seeds: first, first+stride and so on. It stops at the first plan that
// corrupts the resource or, for a progress fault, at the first break. It then shrinks the worst
// plan that it found.
func (c Cell) Search(first, stride uint64, n int) (f Finding) {
	if c.Fault.Progress {
		return c.searchProgress(first, stride, n)
	}
	var r Runner
	defer r.Close()
	for i := uint64(0); i < uint64(n) && f.severity < damage; i++ {
		f.add(r.try(c.Scheme, c.Draw(first+i*stride)))
	}
	if f.Worst != nil {
		short := r.shrink(c.Scheme, *f.Worst, f.severity)
		f.Worst = &short
	}
	return f
}

// try runs one plan of a search. A run that holds does not count if it met only the partition that
// accompanies its fault.
func (r *Runner) try(scheme chaos.Scheme, plan Plan) Finding {
	w, outcome := r.run(scheme, plan, nil)
	missedFault := !w.mainFaultApplied && slices.ContainsFunc(plan.Faults, Injection.isMainFault)
	if missedFault && outcome.Verdict.Outcome == chaos.Holds {
		outcome.Verdict.Outcome = chaos.Inconclusive
	}
	return outcome.finding(plan)
}

// simplify searches n seeds for a break that is at least as severe as f.Worst but needs fewer
// independent faults.
func (c Cell) simplify(f *Finding, first, stride uint64, n int) {
	var r Runner
	defer r.Close()
	for i := uint64(0); i < uint64(n) && f.Worst.FaultCount() > 1; i++ {
		plan := c.Draw(first + i*stride)
		if plan.FaultCount() < f.Worst.FaultCount() && r.Run(c.Scheme, plan, nil).severity() >= f.severity {
			short := r.shrink(c.Scheme, plan, f.severity)
			f.Worst = &short
		}
	}
}

// damage is the highest severity: the resource was corrupted. A deadlock ranks below it, and all
// other breaks, such as overlapping holders that corrupt nothing, rank lowest. Because damage ends
// a search, searchProgress assigns it to any break.
const damage = 3

func (o Outcome) severity() int {
	switch v := o.Verdict; {
	case v.Outcome != chaos.Breaks:
		return 0
	case v.Corruptions > 0:
		return damage
	case v.Deadlocks > 0:
		return 2
	}
	return 1
}

// finding summarizes a single run as a Finding.
func (o Outcome) finding(plan Plan) Finding {
	v := o.Verdict
	f := Finding{
		Runs:        1,
		Events:      o.Events,
		Overlaps:    v.Overlaps,
		Corruptions: v.Corruptions,
		Refusals:    v.Refusals,
		Starved:     min(v.Deadlocks, 1),
	}
	if v.Outcome != chaos.Inconclusive {
		f.Reached = 1
	}
	if f.severity = o.severity(); f.severity > 0 {
		f.Worst, f.Stall = &plan, v.Stall
	}
	return f
}

func (f *Finding) add(g Finding) {
	f.Runs += g.Runs
	f.Events += g.Events
	f.Reached += g.Reached
	f.Overlaps += g.Overlaps
	f.Corruptions += g.Corruptions
	f.Refusals += g.Refusals
	f.Starved += g.Starved
	if g.severity > f.severity {
		f.Worst, f.Stall, f.severity = g.Worst, g.Stall, g.severity
	}
}

// shrink removes faults, work, rounds and clients from plan for as long as the break stays at least
// as severe.
func (r *Runner) shrink(scheme chaos.Scheme, plan Plan, atLeast int) Plan {
	for smaller := r.smaller(scheme, plan, atLeast); smaller != nil; smaller = r.smaller(scheme, plan, atLeast) {
		plan = *smaller
	}
	return plan
}

// smaller returns plan with one element removed, or nil if every removal makes the break less
// severe.
func (r *Runner) smaller(scheme chaos.Scheme, plan Plan, atLeast int) *Plan {
	for i := range plan.Faults {
		p := plan.withoutFault(i)
		if r.Run(scheme, p, nil).severity() >= atLeast {
			return &p
		}
	}
	if plan.Work > 0 {
		p := plan
		p.Work = 0
		if found := r.searchNeighbors(scheme, p, atLeast); found != nil {
			return found
		}
	}
	if plan.Rounds > 1 {
		p := plan
		p.Rounds--
		if found := r.searchNeighbors(scheme, p, atLeast); found != nil {
			return found
		}
	}
	if plan.Clients > 2 {
		p := plan
		p.Clients--
		p.Faults = slices.Clone(plan.Faults)
		for i := range p.Faults {
			if p.Faults[i].Client == strconv.Itoa(plan.Clients) {
				p.Faults[i].Client = "1"
			}
		}
		return r.searchNeighbors(scheme, p, atLeast)
	}
	return nil
}

// searchNeighbors looks for an equally severe plan with the same faults, injected at earlier steps
// or run with different delays. This is needed because removing part of a plan shifts the remaining
// steps earlier.
func (r *Runner) searchNeighbors(scheme chaos.Scheme, plan Plan, atLeast int) *Plan {
	const seeds = 8
	last := 0
	for _, f := range plan.Faults {
		last = max(last, f.Step)
	}
	for seed := range uint64(seeds) {
		for earlier := range max(last, 1) {
			p := plan
			if seed > 0 { // try the plan's own seed first, and then 0, 1 and so on
				p.Seed = seed - 1
			}
			p.Faults = slices.Clone(plan.Faults)
			for i := range p.Faults {
				if p.Faults[i].Step > 0 {
					p.Faults[i].Step = max(p.Faults[i].Step-earlier, 1)
				}
			}
			if r.Run(scheme, p, nil).severity() >= atLeast {
				return &p
			}
		}
	}
	return nil
}

// NearbyBreak returns a plan that breaks the lock by injecting the same faults a few steps earlier
// or later. It returns nil if it finds none, if plan already breaks the lock, or if plan contains a
// fault that is not tied to a step.
func NearbyBreak(scheme chaos.Scheme, plan Plan) *Plan {
	var r Runner
	defer r.Close()
	hasNoStep := func(i Injection) bool { return i.Step == 0 }
	timed := plan.checksProgress() || slices.ContainsFunc(plan.Faults, hasNoStep)
	if timed || r.Run(scheme, plan, nil).severity() > 0 {
		return nil
	}
	plan.Faults = slices.Clone(plan.Faults)
	// searchNeighbors only moves faults earlier, so start with them a few steps later.
	for i, f := range plan.Faults {
		if f.Step > 1 { // the first step is the same in every version
			plan.Faults[i].Step = min(f.Step, 100) + usualMasters // the cap bounds the search
		}
	}
	return r.searchNeighbors(scheme, plan, 1)
}
