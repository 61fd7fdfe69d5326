package play

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/scenarios"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/chaos/sim"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

const twoClients = " any no-guard counter 2x1x80ms 138 "

func mustOpen(t *testing.T, address string) *Run {
	t.Helper()
	r, err := Open(address)
	testenv.NoError(t, err)
	return r
}

func TestExamplesHoldUntilTheReaderFollowsTheHint(t *testing.T) {
	follow := strings.NewReplacer(",180ms", ",600ms", ",60ms", ",400ms", "@700ms", "@40ms")
	for _, e := range examples {
		before, after := mustOpen(t, PlanAddress(e.Plan)), mustOpen(t, PlanAddress(follow.Replace(e.Plan)))
		if before.Outcome != chaos.Holds || after.Outcome != chaos.Breaks || after.Mend != chaos.GuardReadsWrites {
			t.Errorf("%s:\n%s\nand then, mended by %q:\n%s", e.Name, before.Story, after.Mend, after.Story)
		}
	}
}

func TestOpenRunsEachScenarioAsExpected(t *testing.T) {
	for _, s := range scenarios.All() {
		for scheme, outcomes := range s.Expect {
			for guard, want := range outcomes {
				address := "#play=" + s.Name + "," + scheme + "," + string(guard)
				if r := mustOpen(t, address); r.Outcome != want {
					t.Errorf("%s %s: %s", address, r.Outcome, r.Verdict)
				}
			}
		}
	}
}

func TestVerdictClaimsNothingAboutGrantsThatWereNotRecorded(t *testing.T) {
	if r := mustOpen(t, "#play=oversell,redlock,no-guard"); strings.Contains(r.Verdict, "No two") {
		t.Error(r.Verdict)
	}
}

func TestTraceDoesNotChangeTheRun(t *testing.T) {
	for _, scheme := range schemes.All() {
		for seed, fault := range sim.Faults() {
			plan := sim.Cell{Scheme: scheme, Fault: fault, Guard: chaos.NoGuard}.Draw(uint64(seed))
			if !slices.Equal(new(sim.Trace).Run(scheme, plan).History, sim.Run(scheme, plan, nil).History) {
				t.Errorf("a trace changes %v", plan)
			}
		}
	}
}

func TestTraceEndsAKeyWhenItExpiresOrIsLost(t *testing.T) {
	ends := map[string]int64{}
	for _, k := range mustOpen(t, PlanAddress("redlock/3"+twoClients+"1@50ms:crash 1@60ms:amnesia,B 1@70ms:clock,C,100ms")).Trace.Keys {
		if k.Client == "1" {
			ends[k.Master] = k.To.Truncate(20 * time.Millisecond).Milliseconds()
		}
	}
	if len(ends) != 3 || ends["A"] != 420 || ends["B"] != 60 || ends["C"] != 320 {
		t.Errorf("the keys end at %v ms", ends)
	}
}

func TestDropLosesPacketsOnlyWhileItLasts(t *testing.T) {
	r := mustOpen(t, PlanAddress("redlock/1"+twoClients+"1@1ms:drop,A,500ms"))
	i := slices.IndexFunc(r.Events, func(e Event) bool { return e.Kind == chaos.Acquired && e.Actor == "1" })
	if i < 0 || r.Events[i].At < 500*time.Millisecond || r.Outcome != chaos.Holds {
		t.Error(r.Story)
	}
}

func TestOpenRefusesBadAddresses(t *testing.T) {
	for _, address := range []string{
		"", "#plan=", "#plan=%", "#play=gc-pause", "#play=gc-pause,etcd,no-guard", "#play=nothing,redlock,no-guard",
		PlanAddress("single/3" + twoClients), PlanAddress("redlock" + twoClients + "1@1:slow,2562047h"),
		PlanAddress("redlock" + twoClients + strings.Repeat("1@1:crash ", 1000)),
	} {
		if _, err := Open(address); err == nil {
			t.Errorf("%.80q opens", address)
		}
	}
}

func TestOpenKeepsFreeTextOutOfTheCommand(t *testing.T) {
	if r := mustOpen(t, PlanAddress("redlock ';date;' no-guard counter 2x1 1")); strings.Contains(r.Command, "date") {
		t.Error(r.Command)
	}
}

func TestOpenNamesNoHolderWithoutALock(t *testing.T) {
	if r := mustOpen(t, PlanAddress("no-lock"+twoClients)); !strings.HasPrefix(r.Verdict, "Two clients worked at once") {
		t.Error(r.Verdict)
	}
}
