package report

import (
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
)

func TestTerminalSaysWhatBrokeHeldAndWasNotTriedInOneScenario(t *testing.T) {
	run := func(resource, scheme string, guard chaos.Guard, verdict chaos.Outcome) Cell {
		fault := strings.TrimSuffix("gc-pause/"+resource, "/")
		return Cell{World: Live, Fault: fault, Resource: resource, Scheme: scheme, Guard: guard, Verdict: verdict}
	}
	r := Results{Cells: []Cell{
		run("", fiveMasters, chaos.NoGuard, chaos.Breaks),
		run("", fiveMasters, chaos.GuardWrites, chaos.Holds),
		run("", "redlock-six", chaos.NoGuard, chaos.Breaks),
		run("file", fiveMasters, chaos.GuardWrites, chaos.Inconclusive),
	}}
	want := sentences(`In gc-pause:
		- With the lock alone, redlock and redlock-six BROKE.
		- With fencing of writes only, redlock held. Not tried with redlock-six.
		- Not tried: fencing of reads and writes, optimistic locking.
		In gc-pause/file:
		- With fencing of writes only, redlock had an inconclusive run (NOT as expected).
		- Not tried: the lock alone, fencing of reads and writes, optimistic locking.
		Fencing only the writes is not enough in general: see the scenario`, oldHolderFirst+".")
	if got := sentences(printed(t, r.Terminal)); !strings.HasSuffix(got, want) {
		t.Errorf("got\n%s\nwant it to end with\n%s", got, want)
	}
}
