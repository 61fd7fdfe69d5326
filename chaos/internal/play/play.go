// Package play builds the playground, a web page where a reader injects faults into the simulation
// and sees the result immediately. It is an implementation detail of the chaos harness.
//
// The page's engine is the command in the wasm folder, compiled to WebAssembly. It exposes [Open]
// and [Search] to the scripts in the page folder, along with [ReadFields] and [ReadAddress], which
// compute advice from the reader's own numbers.
//
// The page's URL fragment, called its address here, encodes what the reader sees:
//
//   - #plan= is followed by a URL-encoded plan; see docs/harness/search.md#replaying-a-break.
//   - #play=gc-pause,redlock,no-guard runs a scenario with the given scheme and guard.
//   - #numbers=preset=cron,go-on=yes,lease=10s fills in the advice form. The keys are the flag
//     names of "chaos odds".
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
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// Limits on an address, which is untrusted input.
const (
	maxAddress  = 4000
	maxDuration = 30 * 24 * time.Hour
)

// Open simulates the run described by address, which has the form #plan=PLAN or
// #play=SCENARIO,SCHEME,GUARD.
func Open(address string) (*Run, error) {
	if len(address) > maxAddress {
		return nil, fmt.Errorf("the URL is longer than %d characters", maxAddress)
	}
	// QueryUnescape turns every plus sign into a space, so first escape the one in the guard name
	// "reads+writes".
	address, err := url.QueryUnescape(strings.ReplaceAll(address, "reads+writes", "reads%2Bwrites"))
	if err != nil {
		return nil, err
	}
	kind, text, _ := strings.Cut(address, "=")
	switch names := strings.Split(text, ","); {
	case kind == "#plan":
		return openPlan(text)
	case kind == "#play" && len(names) == 3:
		return openScenario(names[0], sim.StoredScheme(names[1]), sim.StoredGuard(names[2]))
	}
	return nil, errors.New("expected #plan=PLAN or #play=SCENARIO,SCHEME,GUARD")
}

// Parse parses a plan and returns it along with its scheme, adjusted to the plan's number of
// masters.
func Parse(text string) (chaos.Scheme, sim.Plan, error) {
	plan, err := sim.ParsePlan(text)
	if err != nil {
		return chaos.Scheme{}, plan, err
	}
	scheme, err := schemes.ByName(plan.Scheme)
	if err != nil {
		return chaos.Scheme{}, plan, err
	}
	if err := plan.Fits(scheme); err != nil {
		return chaos.Scheme{}, plan, err
	}
	plan.Scheme = scheme.Name
	scheme.Masters = cmp.Or(plan.Masters, scheme.Masters)
	return scheme, plan, nil
}

// openPlan parses a plan and runs it in the simulation.
func openPlan(text string) (*Run, error) {
	scheme, plan, err := Parse(text)
	if err != nil {
		return nil, err
	}
	if _, err := sim.FaultByName(plan.Fault); err != nil {
		// The label is untrusted text, and the page shows the plan as part of a shell command.
		plan.Fault = "any"
	}
	r := &Run{Plan: plan, Seed: plan.Seed, Settings: plan.Settings(), Command: plan.Replay()}
	longest := plan.Work
	for _, f := range plan.Faults {
		longest = max(longest, f.At, f.Amount.Abs())
	}
	if longest > maxDuration {
		return nil, fmt.Errorf("the plan has a duration of %v, but the maximum is %v", longest, maxDuration)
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

// openScenario runs the named scenario in the simulation. A script that fails to finish is reported
// in the run's verdict rather than as an error.
func openScenario(name, lock, guardName string) (*Run, error) {
	scheme, err := schemes.ByName(lock)
	if err != nil {
		return nil, fmt.Errorf("the simulation runs only the built-in locks: %w", err)
	}
	scenario, err1 := scenarios.ByName(name)
	guard, err2 := chaos.GuardByName(guardName)
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	r := &Run{
		Scenario: scenario.Name,
		Plan:     sim.Plan{Scheme: scheme.Base(), Guard: guard, Workload: scenario.Load()},
	}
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
	case scheme.Masters < scenario.MinServers && len(faultKinds(h)) == 0:
		r.Outcome = chaos.Inconclusive
		r.Verdict = fmt.Sprintf("No fault happened, because the script needs at least %d masters.", scenario.MinServers)
	case err != nil:
		r.Verdict = fmt.Sprintf("The script did not finish: %v.", err)
	default:
		r.Why = r.explain(scheme.Name)
		r.Missing = missingInScript(scenario, scheme, h)
	}
	r.Stops = scenario.Name == overview.ServerDown && r.Outcome == chaos.Holds && scheme.Masters == scheme.Quorum()
	if r.Stops {
		r.Verdict = "Locking stopped while the server was down, but no update was lost."
	}
	return r, nil
}

// Found is the result of one call to [Search].
type Found struct {
	Reached int    // number of conclusive schedules; see [sim.Finding]
	Plan    string // a plan that breaks the lock; "" if the lock always held
	Faults  int    // number of faults in Plan
	Damage  bool   // whether data at the resource was corrupted
}

// Search runs up to n random schedules, using consecutive seeds starting at first, and stops early
// as [sim.Cell.Search] does. It takes the lock, number of masters, kind of fault, guard and
// workload from the plan in text.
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

// PlanAddress returns the URL fragment that opens plan in the playground.
func PlanAddress(plan string) string { return "#plan=" + url.PathEscape(plan) }
