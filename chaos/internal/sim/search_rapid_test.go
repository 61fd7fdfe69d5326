//go:build !race

package sim

import (
	"flag"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
)

// A failed test prints the command that replays it, so rapid need not save the case to a file.
func init() { flag.Set("rapid.nofailfile", "true") }

// Fencing of reads and writes must protect the data, whichever faults are combined. The one exception
// is a clock that jumps back, which together with data loss could repeat a token (see
// lostMemoryAndClock). The generated amounts are all positive, so that does not happen here.
func TestReadWriteGuardHoldsUnderAnyFaults(t *testing.T) {
	s := schemeNamed(t, "redlock")
	var r Runner
	defer r.Close()

	rapid.Check(t, func(t *rapid.T) {
		plan := plans(s, chaos.GuardReadsWrites).Draw(t, "plan")

		run := r.Run(s, plan, nil)

		t.Logf("%s\n%s", plan.Replay(), abridge(run.History, false)) // rapid prints this only after a failure
		require.Zero(t, run.Verdict.Corruptions, "corrupting writes")
		require.Zero(t, run.Verdict.Overdue, "grants that had expired by the client's own clock")
		require.Zero(t, run.Verdict.TokenFaults, "duplicate or out-of-order tokens")
	})
}

// plans generates plans with a stale write and any combination of other faults. In contrast, a
// search combines only the injections of one fault.
func plans(s chaos.Scheme, guard chaos.Guard) *rapid.Generator[Plan] {
	return rapid.Custom(func(t *rapid.T) Plan {
		p := Plan{
			Scheme: s.Name,
			Fault:  "any",
			Guard:  guard,
			Waits:  s.Waits,

			// Together, the work and the pause outlast client 1's lease.
			Work:   TTL / 2,
			Faults: []Injection{{Client: "1", BeforeWrite: true, Fault: pauses.name, Amount: TTL * 3 / 4}},

			Workload: rapid.SampledFrom(chaos.Workloads()).Draw(t, "workload"),
			Clients:  rapid.IntRange(2, 3).Draw(t, "clients"),
			Rounds:   rapid.IntRange(1, 2).Draw(t, "rounds"),
			Seed:     rapid.Uint64Range(0, 1000).Draw(t, "seed"),
		}

		for i := range rapid.IntRange(0, 4).Draw(t, "faults") {
			kind := rapid.SampledFrom(injections).Draw(t, fmt.Sprintf("fault %d", i))
			p.Faults = append(p.Faults, drawInjectionOfKind(t, kind, p.Clients, s.Masters))
		}
		return p
	})
}

// drawInjectionOfKind places a fault at a random step of a random client.
func drawInjectionOfKind(t *rapid.T, kind injection, clients, masters int) Injection {
	f := Injection{
		Client: strconv.Itoa(rapid.IntRange(1, clients).Draw(t, "client")),
		Step:   rapid.IntRange(1, 24).Draw(t, "step"),
		Fault:  kind.name,
	}
	if kind.onMaster {
		f.Master = string(rune('A' + rapid.IntRange(0, masters-1).Draw(t, "master")))
	}
	if kind.amount != noAmount {
		f.Amount = time.Duration(rapid.Int64Range(1, longest.Milliseconds()).Draw(t, "ms")) * time.Millisecond
	}
	return f
}

// hasExpectedRow reports whether expected.go has a row for f. A progress fault needs none.
func hasExpectedRow(f Fault) bool {
	return f.Progress || letter("redlock", f.Name, chaos.NoGuard) != 0
}

// searchRow searches f, and formats the results as a row of expected.go. It leaves out the same
// combinations as the row of client-pause.
func searchRow(f Fault, schedules uint64) string {
	header, _, _ := strings.Cut(strings.TrimSpace(expected), "\n")
	columns := regexp.MustCompile(`\S+ *`).FindAllString(header, -1) // with their padding
	row := fmt.Sprintf("%-*s ", len(columns[0])-1, f.Name)
	for _, column := range columns[1:] {
		scheme, _ := schemes.ByName(strings.TrimSpace(column))
		letters := ""
		for _, guard := range chaos.Guards() {
			switch {
			case letter(scheme.Name, "client-pause", guard) == '-':
				letters += "-"
			case breaksWithin(Cell{Scheme: scheme, Fault: f, Guard: guard}, schedules):
				letters += "B"
			default:
				letters += "."
			}
		}
		row += fmt.Sprintf("%-*s", len(column), letters)
	}
	return strings.TrimSpace(row)
}

// breaksWithin reports whether one of the first schedules of a cell breaks.
func breaksWithin(c Cell, schedules uint64) bool {
	var r Runner
	defer r.Close()
	for seed := range schedules {
		if r.Run(c.Scheme, c.Draw(seed), nil).Verdict.Outcome == chaos.Breaks {
			return true
		}
	}
	return false
}

// assertExpectedOutcomes searches each cell, and checks that it has its expected outcome.
func assertExpectedOutcomes(t *testing.T, cells []Cell, schedules int) {
	t.Helper()
	for cell, found := range SearchAll(t.Context(), cells, Budget{Schedules: schedules}, new(Progress)) {
		ok := assert.Equal(t, cell.Expected, found.Outcome(), "%s after %d schedules", cellName(cell), found.Runs)
		if !ok && found.Worst != nil {
			t.Log(describeRun(cell, *found.Worst))
		}
	}
}

// cellName identifies a cell in a failure message.
func cellName(c Cell) string {
	return fmt.Sprintf("%s/%s/%s", c.Scheme.Name, c.Fault.Name, c.Guard)
}

// boundaryCells returns up to two cells for each scheme and fault: the one with the strongest guard
// that breaks, and the one with the weakest guard that holds.
func boundaryCells() (cells []Cell) {
	all := Cells(schemes.All(), Faults(), chaos.Guards(), randomWorkloads)
	// The cells of one scheme and fault are adjacent, ordered from the weakest guard to the strongest.
	hasWeakestGuard := func(i int) bool { return all[i].Guard == chaos.Guards()[0] }
	hasStrongestGuard := func(i int) bool { return i+1 == len(all) || hasWeakestGuard(i+1) }
	breaks := func(i int) bool { return all[i].Expected == chaos.Breaks }

	for i, cell := range all {
		lastToBreak := breaks(i) && (hasStrongestGuard(i) || !breaks(i+1))
		firstToHold := !breaks(i) && (hasWeakestGuard(i) || breaks(i-1))
		if lastToBreak || firstToHold {
			cells = append(cells, cell)
		}
	}
	return cells
}
