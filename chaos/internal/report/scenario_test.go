package report

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/english"
)

func TestTerminalSummarizesASingleScenarioByGuard(t *testing.T) {
	const inMemory = "" // the default resource
	run := func(resource, scheme string, guard chaos.Guard, verdict chaos.Outcome) Cell {
		fault := strings.TrimSuffix("gc-pause/"+resource, "/")
		return Cell{World: Live, Fault: fault, Resource: resource, Scheme: scheme, Guard: guard, Verdict: verdict}
	}
	r := Results{Cells: []Cell{
		run(inMemory, fiveMasters, chaos.NoGuard, chaos.Breaks),
		run(inMemory, fiveMasters, chaos.GuardWrites, chaos.Holds),
		run(inMemory, "redlock-six", chaos.NoGuard, chaos.Breaks),
		run("file", fiveMasters, chaos.GuardWrites, chaos.Inconclusive),
	}}

	got := english.Sentences(render(t, r.Terminal))

	want := english.Sentences(`In gc-pause:
		- With the lock alone, redlock and redlock-six BROKE.
		- With fencing of writes only, redlock stayed safe. Not tried with redlock-six.
		- Not tried: fencing of reads and writes, optimistic locking.
		In gc-pause/file:
		- With fencing of writes only, redlock had an inconclusive run.
		- Not tried: the lock alone, fencing of reads and writes, optimistic locking.
		Fencing only the writes is not enough in general: see the scenario`, oldHolderFirst+".")
	ending := got[max(0, len(got)-len(want)):]
	assert.Equal(t, want, ending, "full output:\n%s", got)
}

// An outage scenario also holds if the lock is rightly refused, so the verdict alone would hide that
// locking stopped.
func TestTerminalReportsWhetherLockingStoppedInAnOutage(t *testing.T) {
	const stopped = "stayed safe, but locking stopped while the server was down."
	tests := []struct{ scenario, scheme, want string }{
		{scenario: "server-down", scheme: "redlock", want: "stayed safe and available."},
		{scenario: "server-down", scheme: "redlock-one", want: stopped},
		{scenario: "server-down", scheme: "redlock/2", want: stopped},   // a quorum needs both masters
		{scenario: "server-down", scheme: "mine", want: "stayed safe."}, // its number of masters is unknown
		{scenario: "minority-down", scheme: "redlock", want: "stayed safe and available."},
		{scenario: "majority-down", scheme: "redlock", want: "stayed safe, but locking stopped during the outage."},
		{scenario: "majority-hangs", scheme: "redlock", want: "stayed safe, but locking stopped during the outage."},
	}
	for _, tt := range tests {
		t.Run(tt.scenario+"/"+tt.scheme, func(t *testing.T) {
			cell := Cell{
				World: Live, Fault: tt.scenario, Scheme: tt.scheme, Guard: chaos.NoGuard, Verdict: chaos.Holds,
			}

			got := english.Sentences(render(t, Results{Cells: []Cell{cell}}.Terminal))

			assert.Contains(t, got, tt.scheme+" "+tt.want)
		})
	}
}
