// Package runs builds the results that the tests of the reports render, in Go and in a browser.
//
// A run consists of cells. Each Cell is the result for one lock (Scheme), one scenario or simulated
// fault (Fault), and one check at the resource (Guard). A Story is the history of events behind a
// cell. The figures are arbitrary, but many of them appear in the golden files.
package runs

import (
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check/figures"
	"github.com/quorumlock/quorumlock/chaos/internal/odds"
	"github.com/quorumlock/quorumlock/chaos/internal/overview"
	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/chaos/internal/report/internal/histories"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

const noLock, plainLock, oneMaster, fiveMasters = "no-lock", "single", "redlock-one", "redlock"

var (
	fixtureSchemes = []string{
		"no-lock", "local-mutex", "setnx", "setnx-expire", "blind-del", "get-then-del", "single",
		"single-watchdog", "redlock-naive", "redlock", "redlock-watchdog", "redlock-one",
	}
	// fixtureGuards is ordered from weakest to strongest.
	fixtureGuards = []chaos.Guard{chaos.NoGuard, chaos.GuardWrites, chaos.GuardReadsWrites, "cas"}
)

// Smallest returns a made-up run with four scenarios and no search.
func Smallest() (report.Results, []report.Story) { return MadeUp(0, 0) }

// Largest returns a made-up run of the largest realistic size.
func Largest() (report.Results, []report.Story) { return MadeUp(29, 20) }

// MadeUp returns a run with measurements, scenarios on real servers, and optionally a search. The
// arguments say what it has in addition to its four basic scenarios.
func MadeUp(extraScenarios, searchedFaults int) (report.Results, []report.Story) {
	allGranted, noneGranted := figures.Availability{Granted: 20, Tried: 20}, figures.Availability{Tried: 20}
	r := report.Results{
		Meta: report.Meta{
			Commit: "0123456789ab", Go: "go1.26.8", Redis: "redis-server 7.0.15", Nodes: "process",
			CPUs: 2, Started: time.Date(2026, 12, 1, 8, 0, 0, 0, time.UTC), DurationS: 183,
		},
		Table: new(odds.Compute(odds.Defaults())),
		Run:   &report.Run{CPU: "Example CPU @ 2.10GHz", Command: "chaos run --nodes process"},
		Measures: []figures.Measures{
			{
				Scheme:       "single",
				AcquireP50MS: .11,
				AcquireP99MS: .42,
				AcquireN:     200,
				Down:         []figures.Availability{allGranted, noneGranted},
				FailoverMS:   812,
				Latency: []figures.Latency{
					{RoundTripMS: 0, AcquireMS: figures.Sample{Median: .11, Noise: .01}},
					{RoundTripMS: 10, AcquireMS: figures.Sample{Median: 10.12, Noise: .1}},
				},
				PairsPerS: figures.Sample{Median: 5000, Noise: 500},
			},
			{
				Scheme:       "redlock",
				AcquireP50MS: .34,
				AcquireP99MS: 1.2,
				AcquireN:     200,
				Down:         []figures.Availability{allGranted, allGranted, allGranted, noneGranted},
			},
		},
	}
	liveCells, liveStories := madeUpScenarios(extraScenarios)
	simCells, simStories := madeUpSearch(searchedFaults)
	r.Cells = slices.Concat(liveCells, simCells)
	return r, slices.Concat(liveStories, simStories)
}

// madeUpScenarios returns cells of runs on real servers, each with a story. For variety, the
// scenarios cycle through two to five locks, and through the guard that they need.
func madeUpScenarios(extra int) (cells []report.Cell, stories []report.Story) {
	scenarios := []string{"gc-pause", "gc-pause-before-write-of-2", "clock-jump", "oversell"}
	for range extra {
		scenarios = append(scenarios, fmt.Sprintf("scenario-number-%d", len(scenarios)+1))
	}
	schemes := []string{"single", "redlock", "redlock-naive", "setnx", "no-lock"}

	for i, scenario := range scenarios {
		// A guard's strength is its index in fixtureGuards.
		neededStrength := 1 + i%3
		lockCount := 2 + i%4
		for _, scheme := range schemes[:lockCount] {
			for strength, guard := range fixtureGuards {
				protected := strength >= neededStrength
				c := LiveCell(scenario, scheme, guard, protected)
				cells = append(cells, c)
				stories = append(stories, report.Story{
					Key:    c.Key(),
					Source: `Kleppmann, "Protecting a resource with a lock"`,
					About:  "1 is stopped between its last check and its write, for longer than its lease",
					Events: madeUpHistory(scenario, protected),
				})
			}
		}
	}
	return cells, stories
}

// LiveCell returns a cell that holds if its guard protected the data, and breaks otherwise.
func LiveCell(scenario, scheme string, guard chaos.Guard, protected bool) report.Cell {
	c := report.Cell{
		World: report.Live, Scheme: scheme, Fault: scenario, Guard: guard,
		Workload: "counter", Runs: 1, Reached: 1, Available: 1, Overlaps: 1,
	}
	c.Replay = fmt.Sprintf("make chaos NODES=process SCENARIO=%s SCHEME=%s GUARD=%s", scenario, scheme, guard)
	if protected {
		c.Verdict, c.Refusals = chaos.Holds, 1
	} else {
		c.Verdict, c.Corruptions = chaos.Breaks, 1
	}
	c.Expected = c.Verdict
	// A large run also has one inconclusive cell.
	if scenario == "scenario-number-8" && scheme == "redlock" && guard == chaos.GuardWrites {
		c.Verdict, c.Reached = chaos.Inconclusive, 0
	}
	return c
}

// madeUpHistory returns the history for a scenario of madeUpScenarios.
func madeUpHistory(scenario string, protected bool) chaos.History {
	switch scenario {
	case "clock-jump":
		return histories.ClockJump()
	case "oversell":
		return histories.Long()
	}
	if protected {
		return histories.FencedPause()
	}
	return histories.UnfencedPause()
}

// madeUpSearch returns cells of a search, and a story for each one that breaks. The guard that a
// lock needs varies with the lock and the fault.
func madeUpSearch(faultCount int) (cells []report.Cell, stories []report.Story) {
	const replayBreak = "make replay PLAN='%s client-pause no-guard counter 2x1 4 1@7:pause,913ms'"
	for i := range faultCount {
		fault := fmt.Sprintf("kind-of-fault-%d", i+1)
		for j, scheme := range fixtureSchemes {
			neededStrength := (i + j) % len(fixtureGuards)
			for strength, guard := range fixtureGuards {
				c := report.Cell{
					World: report.Sim, Scheme: scheme, Fault: fault, Guard: guard, Workload: "any",
					Runs: 1500, Reached: 1400, Available: 1500,
					Expected: chaos.Holds, Verdict: chaos.Holds, Replay: "make search SCHEME=" + scheme,
				}
				if strength < neededStrength {
					c.Expected, c.Verdict = chaos.Breaks, chaos.Breaks
					c.Faults, c.Corruptions = 1, 1
					c.Replay = fmt.Sprintf(replayBreak, scheme)
					stories = append(stories, report.Story{
						Key:    c.Key(),
						About:  "a client, or two, stop for longer than the lease",
						Events: histories.UnfencedPause(),
					})
				}
				cells = append(cells, c)
			}
		}
	}
	return cells, stories
}

// Overview simulates the scenarios of the table and the text around it, as a complete run.
func Overview() report.Results {
	r, _ := Smallest()
	r.Cells = nil
	for _, scenario := range scenarios.All() {
		isCited := scenario.Name == "minority-down" || scenario.Name == "failover-after-wrong-clock"
		if !overview.Has(scenario.Name, fiveMasters, chaos.NoGuard) && !isCited {
			continue
		}
		for _, name := range []string{plainLock, "redlock-published", oneMaster, fiveMasters} {
			scheme, _ := schemes.ByName(name) // these names are built in
			for _, guard := range scenario.Guards(name) {
				c, _ := simulate(scenario, scheme, guard)
				r.Cells = append(r.Cells, c)
			}
		}
	}
	return r
}

// Short simulates the scenarios of a short run, and returns their results and stories.
func Short() (r report.Results, stories []report.Story) {
	r.Meta = report.Meta{Redis: "redis-server 7.0.15", Nodes: "process", CPUs: 2, Short: true}
	for _, scenario := range scenarios.All() {
		for _, scheme := range schemes.All() {
			for _, guard := range chaos.AllGuards() {
				if report.Cites(report.Live, scenario.Name, scheme.Name, guard) {
					c, events := simulate(scenario, scheme, guard)
					r.Cells = append(r.Cells, c)
					stories = append(stories, report.Story{Key: c.Key(), Events: events})
				}
			}
		}
	}
	return r, stories
}

// simulate returns a cell as if the scenario had run on real servers, and its events.
func simulate(scenario chaos.Scenario, scheme chaos.Scheme, guard chaos.Guard) (report.Cell, chaos.History) {
	events, v, _ := sim.Play(scenario, scheme, guard, nil) // an error makes v inconclusive
	return report.Cell{
		World: report.Live, Fault: scenario.Name, Scheme: scheme.Name, Guard: guard, Workload: string(scenario.Load()),
		Runs: 1, Overlaps: v.Overlaps, Corruptions: v.Corruptions,
		Verdict: v.Outcome, Expected: scenario.Expect[scheme.Name][guard],
	}, events
}

// Answered returns a run, and its stories, whose report has the whole overview and every
// sentence of the answer.
func Answered() (report.Results, []report.Story) {
	pause := report.Key{World: report.Live, Scheme: fiveMasters, Fault: "gc-pause", Guard: chaos.NoGuard}
	return Overview(), []report.Story{{Key: pause, Events: histories.UnfencedPause()}}
}
