// Package play is plumbing of the chaos harness: it builds the playground, a page on which a reader
// injects faults into the simulation, and sees each run at once.
//
// The page's engine is the folder wasm, compiled for WebAssembly. It offers [Open] and [Search] to the scripts in the folder page.
// For the table of the reader's numbers, it offers [ReadFields] and [ReadAddress].
//
// The page's address describes what the reader sees:
//
//   - #plan= is followed by a URL-encoded plan, see docs/harness/search.md#replaying-a-break.
//   - #play=gc-pause,redlock,no-guard plays a scenario with a scheme and a guard.
//   - #numbers=preset=cron,go-on=yes,lease=10s fills in the form for the advice. The names are the flags of chaos odds.
package play

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/overview"
	"github.com/quorumlock/quorumlock/chaos/scenarios"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/chaos/sim"
)

// The bounds of an address, which can come from anywhere.
const (
	maxAddress  = 4000
	maxDuration = 30 * 24 * time.Hour
)

// Open plays the run of an address: #plan=PLAN, or #play=SCENARIO,SCHEME,GUARD.
func Open(address string) (*Run, error) {
	if len(address) > maxAddress {
		return nil, fmt.Errorf("the address has more than %d characters", maxAddress)
	}
	// A plus sign stands for a space, except in the name of this guard.
	address, err := url.QueryUnescape(strings.ReplaceAll(address, "reads+writes", "reads%2Bwrites"))
	if err != nil {
		return nil, err
	}
	kind, text, _ := strings.Cut(address, "=")
	switch names := strings.Split(text, ","); {
	case kind == "#plan":
		return openPlan(text)
	case kind == "#play" && len(names) == 3:
		return openScenario(names[0], names[1], names[2])
	}
	return nil, errors.New("want #plan=PLAN or #play=SCENARIO,SCHEME,GUARD")
}

// Parse returns a plan, and its scheme with the plan's number of masters.
func Parse(text string) (chaos.Scheme, sim.Plan, error) {
	plan, err := sim.ParsePlan(text)
	if err != nil {
		return chaos.Scheme{}, plan, err
	}
	scheme, err := schemes.ByName(plan.Scheme)
	if err == nil {
		err = plan.Fits(scheme)
	}
	plan.Scheme, scheme.Masters = scheme.Name, cmp.Or(plan.Masters, scheme.Masters)
	return scheme, plan, err
}

func openPlan(text string) (*Run, error) {
	scheme, plan, err := Parse(text)
	if err != nil {
		return nil, err
	}
	if _, err := sim.FaultByName(plan.Fault); err != nil {
		plan.Fault = "any" // the label is free text, and the page shows the plan in a command for a shell
	}
	r := &Run{Plan: plan, Seed: plan.Seed, Settings: plan.Settings(), Command: plan.Replay()}
	longest := plan.Work
	for _, f := range plan.Faults {
		longest = max(longest, f.At, f.Amount.Abs())
	}
	if longest > maxDuration {
		return nil, fmt.Errorf("the plan has a duration of %v: want at most %v", longest, maxDuration)
	}
	o := r.Trace.Run(scheme, plan)
	r.describe(scheme, o.History, o.Verdict, func(g chaos.Guard) chaos.Outcome {
		guarded := plan
		guarded.Guard = g
		return sim.Run(scheme, guarded, nil).Verdict.Outcome
	})
	r.Missing = r.missingInPlan()
	var story strings.Builder
	err = sim.WriteStory(&story, scheme, plan)
	r.Story = story.String()
	return r, err
}

func openScenario(name, lock, guardName string) (*Run, error) {
	scheme, err := schemes.ByName(lock)
	if err != nil {
		return nil, fmt.Errorf("the simulation runs only the locks of the harness: %w", err)
	}
	scenario, err1 := scenarios.ByName(name)
	guard, err2 := chaos.GuardByName(guardName)
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	r := &Run{Scenario: scenario.Name, Plan: sim.Plan{Scheme: scheme.Base(), Guard: guard, Workload: scenario.Load()}}
	if _, played := scenario.Expect[scheme.Base()][guard]; played {
		r.Command = fmt.Sprintf("make chaos SCENARIO=%s SCHEME=%s GUARD=%s", scenario.Name, scheme.Name, guard)
	}
	h, verdict, err := r.Trace.Play(scenario, scheme, guard)
	r.Story = h.String()
	r.describe(scheme, h, verdict, func(g chaos.Guard) chaos.Outcome {
		_, v, _ := sim.Play(scenario, scheme, g, nil)
		return v.Outcome
	})
	switch {
	case err != nil:
		r.Verdict = fmt.Sprintf("The script did not reach its end: %v.", err)
	case scheme.Masters < scenario.MinServers && len(faultKinds(h)) == 0:
		r.Outcome = chaos.Inconclusive
		r.Verdict = fmt.Sprintf("No fault happened, because the script needs at least %d masters.", scenario.MinServers)
	default:
		r.Why, r.Missing = r.explain(scheme.Name), missingInScript(scenario, scheme, h)
	}
	r.Stops = scenario.Name == overview.ServerDown && r.Outcome == chaos.Holds && scheme.Masters == scheme.Quorum()
	if r.Stops {
		r.Verdict = "Locking stops while the server is down, but no update was lost."
	}
	return r, nil
}

// Found is the result of a part of a search.
type Found struct {
	Reached int    // schedules in which the fault met a client
	Plan    string // that breaks the lock; "" if all held
	Faults  int    // of that plan
	Damage  bool   // at the resource
}

// Search plays n random schedules from the seed first on, with the lock, masters, kind of fault and guard of a plan.
func Search(text string, first, n int) (Found, error) {
	scheme, plan, err1 := Parse(text)
	fault, err2 := sim.FaultByName(plan.Fault)
	if err := cmp.Or(err1, err2); err != nil {
		return Found{}, err
	}
	cell := sim.Cell{Scheme: scheme, Fault: fault, Guard: plan.Guard, Workload: plan.Workload}
	if err := cell.Draw(0).Fits(scheme); err != nil {
		return Found{}, err
	}
	f := cell.Search(uint64(first), 1, n)
	if f.Worst == nil {
		return Found{Reached: f.Reached}, nil
	}
	f.Worst.Masters = plan.Masters
	return Found{f.Reached, f.Worst.String(), f.Worst.FaultCount(), f.Corruptions > 0}, nil
}

// PlanAddress returns the address of a plan.
func PlanAddress(plan string) string { return "#plan=" + url.PathEscape(plan) }
