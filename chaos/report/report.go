// Package report is plumbing of the chaos harness: it presents the results of a run. It writes
// results.json and results-stories.json for programs, a summary for a terminal, RESULTS.md and
// report.html for readers. Package check decides the verdicts. Every conclusion here is computed
// from the cells and measurements of the run.
//
// results.json has the counts of all runs, see [Results]. results-stories.json has their events, with
// times in nanoseconds since the start of each run.
package report

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/odds"
)

// Results has the results of a run: the content of results.json.
type Results struct {
	Meta       Meta        `json:"meta"`
	Run        *Run        `json:"run,omitempty"`
	Locks      []Lock      `json:"locks,omitempty"` // those that are programs of their own
	Cells      []Cell      `json:"cells"`
	Table      *odds.Table `json:"table,omitempty"` // for the numbers of the run; nil in a partial run
	BreakRates []BreakRate `json:"odds,omitempty"`
	Measures   []Measures  `json:"measures,omitempty"` // one for each scheme
	Pauses     []Pauses    `json:"pauses,omitempty"`   // of an idle process, and of a busy one
	Disk       []DiskCost  `json:"disk,omitempty"`

	// Comparison is a run with other systems, for the claims and the advice about them. It may be nil.
	Comparison *Results `json:"-"`
}

// Run describes the machine and the command, so that a reader can repeat the run.
type Run struct {
	CPU     string `json:"cpu"`                 // model
	Command string `json:"command" show:"code"` // as typed
}

// Meta describes the versions and the time of a run.
type Meta struct {
	Commit    string    `json:"commit"` // of this project, with "+changes" if the tree had changes
	Go        string    `json:"go"`
	Redis     string    `json:"redis"`             // the server and its version
	Nodes     string    `json:"nodes"`             // the kind of masters, unless a cell names another
	Missing   string    `json:"missing,omitempty"` // other locks whose servers could not run
	CPUs      int       `json:"cpus"`
	Started   time.Time `json:"started"`
	DurationS float64   `json:"duration_s"`        // seconds
	Partial   string    `json:"partial,omitempty"` // why the run was not complete; "" if it was
}

// The worlds in which cells are tested.
const (
	Live = "live" // real masters and client processes
	Sim  = "sim"  // the simulation

	Progress = "progress" // the simulation, where it judges how long clients wait; its cells have the fields of Sim, and Others
)

// Cell is the result of one combination of scheme, fault and guard. Counts are sums over the runs.
type Cell struct {
	World       string        `json:"world"`
	Scheme      string        `json:"scheme"`
	Fault       string        `json:"fault"` // Live: the scenario, and its resource if that is not in memory
	Guard       chaos.Guard   `json:"guard"`
	Workload    string        `json:"workload"`
	Resource    string        `json:"resource,omitempty"` // Live: "file", "redis" or "postgres"; "" if it is in memory
	Nodes       string        `json:"nodes,omitempty"`    // Live: the kind of masters; "" if it is that of Meta
	Runs        int           `json:"runs"`
	Overlaps    int           `json:"overlaps"`           // two clients in the critical section at once
	Holders     int           `json:"holders,omitempty"`  // Live, a lock with several holders: the most at once
	Corruptions int           `json:"corruptions"`        // writes that did damage
	Repeated    int           `json:"repeated,omitempty"` // Live: values written again, such as items sold twice
	Refusals    int           `json:"refusals"`           // operations that the guard refused
	Others      string        `json:"others,omitempty"`   // Live: other failures, as text
	Reached     int           `json:"reached"`            // runs that reached the state that they test
	Available   int           `json:"available"`          // runs after which a client could get the lock again
	Expected    chaos.Outcome `json:"expected"`
	Verdict     chaos.Outcome `json:"verdict"`
	Why         string        `json:"why,omitempty"`              // Live: why the cell is inconclusive
	Faults      int           `json:"faults,omitempty"`           // Sim: the fewest independent faults that broke the lock
	Seed        uint64        `json:"seed"`                       // Sim
	Plan        string        `json:"plan,omitempty" show:"code"` // Sim: the run that breaks
	Replay      string        `json:"replay"`                     // the command that repeats the run

	Mistake *chaos.Mistake `json:"mistake,omitempty"` // Live: the mistake that the scenario has named

	StallMS float64 `json:"stall_ms,omitempty"` // Live: the longest stall of the machine during the last run
	Busy    bool    `json:"busy,omitempty"`     // Live: the cell is inconclusive because of that stall
}

// AsExpected reports whether the verdict is the expected one. If nothing is expected, every conclusive verdict is. So is a cell that a
// busy machine left without a verdict.
func (c Cell) AsExpected() bool {
	return c.Busy || c.Verdict == c.Expected || c.Expected == chaos.Unknown && c.Verdict != chaos.Inconclusive
}

// Exit returns the exit status of the harness.
func (r Results) Exit() int {
	status := 0
	if slices.ContainsFunc(r.Cells, func(c Cell) bool { return c.Busy }) {
		status = 2
	}
	for _, c := range r.Unexpected() {
		if c.Verdict != chaos.Inconclusive {
			return 1
		}
		status = 2
	}
	return status
}

// Unexpected returns the cells whose verdict is not the expected one.
func (r Results) Unexpected() []Cell {
	return slices.DeleteFunc(slices.Clone(r.Cells), Cell.AsExpected)
}

// Add adds the cells of another shard of the same search. For a cell in both shards it adds up the counts, and prefers a break.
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
		fewer := c.Faults > 0 && (c.Faults < sum.Faults || sum.Faults == 0)
		if c.Verdict == chaos.Breaks && sum.Verdict != chaos.Breaks || sum.Verdict == chaos.Inconclusive || fewer {
			sum.Verdict, sum.Seed, sum.Plan, sum.Replay, sum.Faults = c.Verdict, c.Seed, c.Plan, c.Replay, c.Faults
			sum.Others, sum.Expected = c.Others, c.Expected
		}
	}
	r.Meta.DurationS = max(r.Meta.DurationS, other.Meta.DurationS)
}

// Save writes results.json.
func (r Results) Save(path string) error { return save("the results", path, r) }

// Load reads the results.json of any release.
func Load(path string) (Results, error) {
	r, err := load[Results]("the results", path)
	r.upgrade()
	return r, err
}
