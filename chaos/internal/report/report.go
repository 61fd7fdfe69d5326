// Package report presents the results of a chaos run. It is an implementation detail of the chaos
// harness.
//
// It writes results.json and results-stories.json for programs, and a terminal summary, RESULTS.md
// and report.html for people. Verdicts come from package check, and every conclusion in a report is
// computed from the run's cells and measurements.
//
// results.json holds the counts for all runs; see [Results]. results-stories.json holds their
// events, with times in nanoseconds since the start of each run.
package report

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check/figures"
	"github.com/quorumlock/quorumlock/chaos/internal/odds"
	"github.com/quorumlock/quorumlock/chaos/internal/shard"
)

// Results holds the results of a run, as stored in results.json.
type Results struct {
	Meta       Meta               `json:"meta"`
	Run        *Run               `json:"run,omitempty"`
	Locks      []Lock             `json:"locks,omitempty"` // external locks only
	Cells      []Cell             `json:"cells"`
	Table      *odds.Table        `json:"table,omitempty"` // odds; nil if partial, or short without numbers
	BreakRates []BreakRate        `json:"odds,omitempty"`
	Measures   []figures.Measures `json:"measures,omitempty"` // one per scheme
	Pauses     []figures.Pauses   `json:"pauses,omitempty"`   // in an idle process, then in a busy one
	Disk       []figures.DiskCost `json:"disk,omitempty"`
	Shards     []shard.Shard      `json:"shards,omitempty"` // one per chaos search; a stored search may have none

	// Comparison optionally holds the results of a run that included other systems. It is used for
	// claims and advice about those systems.
	Comparison *Results `json:"-"`
}

// A Run records the machine and the command, so that a reader can reproduce the results.
type Run struct {
	CPU     string `json:"cpu"`                 // model name
	Command string `json:"command" show:"code"` // as typed
}

// Meta records when a run took place and which versions it used.
type Meta struct {
	Commit    string    `json:"commit"` // project commit, plus "+changes" if dirty
	Go        string    `json:"go"`
	Redis     string    `json:"redis"`             // server name and version
	Nodes     string    `json:"nodes"`             // kind of masters, unless a cell overrides it
	Missing   string    `json:"missing,omitempty"` // external locks whose servers could not run
	CPUs      int       `json:"cpus"`
	Started   time.Time `json:"started"`
	DurationS float64   `json:"duration_s"`        // seconds
	Partial   string    `json:"partial,omitempty"` // why the run is incomplete; "" if complete
	Short     bool      `json:"short,omitempty"`   // the run had only the cells of [Cites], and measured no lock
}

// A world is an environment in which cells are tested.
const (
	Live = "live" // real masters and client processes
	Sim  = "sim"  // the simulation

	// Progress is the part of the simulation that checks how long clients wait. Its cells use the
	// same fields as Sim cells, plus Others.
	Progress = "progress"
)

// A Cell is the result for one combination of scheme (a lock implementation), fault and guard (the
// check made by the protected resource). Counts are totals over all of its runs. Field comments
// that start with Live or Sim apply only to that world.
type Cell struct {
	World    string      `json:"world"`
	Scheme   string      `json:"scheme"`
	Fault    string      `json:"fault"` // Live: scenario, plus resource unless in memory
	Guard    chaos.Guard `json:"guard"`
	Workload string      `json:"workload"`
	Resource string      `json:"resource,omitempty"` // Live: file, redis or postgres; "" for memory
	Nodes    string      `json:"nodes,omitempty"`    // Live: kind of masters; "" means Meta.Nodes
	Runs     int         `json:"runs"`
	Overlaps int         `json:"overlaps"` // two clients in the critical section at once
	// Live: for a lock that allows several holders, the peak number of holders.
	Holders     int `json:"holders,omitempty"`
	Corruptions int `json:"corruptions"` // writes that corrupted data
	// Live: values written more than once, such as items sold twice.
	Repeated  int           `json:"repeated,omitempty"`
	Refusals  int           `json:"refusals"`         // operations that the guard refused
	Others    string        `json:"others,omitempty"` // Live: other failures, as text
	Reached   int           `json:"reached"`          // runs that reached the state under test
	Available int           `json:"available"`        // runs after which the lock could be acquired
	Expected  chaos.Outcome `json:"expected"`
	Verdict   chaos.Outcome `json:"verdict"`
	Why       string        `json:"why,omitempty"` // Live: why it is inconclusive, unless Busy
	// Sim: the fewest independent faults that broke the lock.
	Faults int    `json:"faults,omitempty"`
	Seed   uint64 `json:"seed"`                       // Sim: seed of Plan
	Plan   string `json:"plan,omitempty" show:"code"` // Sim: plan that breaks the lock
	Replay string `json:"replay"`                     // command that reproduces the run

	Mistake *chaos.Mistake `json:"mistake,omitempty"` // Live: bug diagnosed by the scenario

	StallMS float64 `json:"stall_ms,omitempty"` // Live: longest machine stall in the last run
	Busy    bool    `json:"busy,omitempty"`     // Live: that stall made the cell inconclusive

	// Live: masters of this kind cannot have the fault. Only the run's own summary needs it.
	LacksFault bool `json:"-"`
}

// AsExpected reports whether the cell does not contradict its expected verdict. An inconclusive cell
// shows nothing, so it contradicts nothing; see [Cell.Missed].
func (c Cell) AsExpected() bool {
	return !c.decided() || c.Expected == chaos.Unknown || c.Verdict == c.Expected
}

// Missed reports whether the cell lacks a verdict that it should have had.
func (c Cell) Missed() bool {
	return c.Verdict == chaos.Inconclusive && (c.Busy || c.Expected != chaos.Inconclusive)
}

// Exit returns the harness's exit status: 1 if any verdict was unexpected, otherwise 2 if any cell
// has missed its verdict, and otherwise 0.
func (r Results) Exit() int {
	switch {
	case len(r.Unexpected()) > 0:
		return 1
	case slices.ContainsFunc(r.Cells, Cell.Missed):
		return 2
	}
	return 0
}

// Unexpected returns the cells for which [Cell.AsExpected] is false.
func (r Results) Unexpected() []Cell {
	return slices.DeleteFunc(slices.Clone(r.Cells), Cell.AsExpected)
}

// Add merges another shard of the same search into r. If a cell appears in both, the counts are
// summed and a break takes precedence over other verdicts. Of two breaks, Add keeps the one that
// needed fewer faults.
func (r *Results) Add(other Results) {
	index := map[Key]int{}
	for i, c := range r.Cells {
		index[c.Key()] = i
	}
	for _, c := range other.Cells {
		i, ok := index[c.Key()]
		if !ok {
			index[c.Key()] = len(r.Cells)
			r.Cells = append(r.Cells, c)
			continue
		}
		sum := &r.Cells[i]
		sum.Runs += c.Runs
		sum.Overlaps += c.Overlaps
		sum.Corruptions += c.Corruptions
		sum.Refusals += c.Refusals
		sum.Reached += c.Reached
		sum.Available += c.Available
		fewerFaults := c.Faults > 0 && (c.Faults < sum.Faults || sum.Faults == 0)
		if c.Verdict == chaos.Breaks && sum.Verdict != chaos.Breaks || sum.Verdict == chaos.Inconclusive || fewerFaults {
			sum.Verdict, sum.Seed, sum.Plan, sum.Replay, sum.Faults = c.Verdict, c.Seed, c.Plan, c.Replay, c.Faults
			sum.Others, sum.Expected = c.Others, c.Expected
		}
	}
	r.Shards = append(r.Shards, other.Shards...)
	r.Meta.Short = r.Meta.Short || other.Meta.Short
	r.Meta.DurationS = max(r.Meta.DurationS, other.Meta.DurationS)
}

// Save writes r to path in the results.json format.
func (r Results) Save(path string) error { return save("the results", path, r) }

// Load reads a results.json file in any of its formats.
func Load(path string) (Results, error) {
	r, err := load[Results]("the results", path)
	r.upgrade()
	return r, err
}
