package play

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// twoClients is the part of a plan between its lock and its faults: two clients each work once for
// 80 ms, without a guard, and the seed is 138. A fault has the form CLIENT@WHEN:FAULT[,MASTER][,DURATION].
const twoClients = " any no-guard counter 2x1x80ms 138 "

// mustOpen runs the scenario or plan at a playground address.
func mustOpen(t *testing.T, address string) *Run {
	t.Helper()
	r, err := Open(address)
	require.NoError(t, err)
	return r
}

// Each of the playground's examples starts out safe, with a hint on how to break the lock.
func TestExamplesHoldUntilTheReaderFollowsTheHint(t *testing.T) {
	followHint := strings.NewReplacer(
		",180ms", ",600ms", // a longer pause or delay
		",60ms", ",400ms", // a larger clock jump
		"@700ms", "@40ms", // an earlier restart
	)
	for _, example := range examples {
		t.Run(example.Name, func(t *testing.T) {
			before := mustOpen(t, PlanAddress(example.Plan))
			after := mustOpen(t, PlanAddress(followHint.Replace(example.Plan)))

			assert.Equal(t, chaos.Holds, before.Outcome, before.Story)
			assert.Equal(t, chaos.Breaks, after.Outcome, after.Story)
			want := chaos.GuardReadsWrites
			if after.Plan.Scheme == "redlock-published" { // it has no token
				want = chaos.GuardCAS
			}
			assert.Equal(t, want, after.Mend, "the suggested guard for:\n%s", after.Story)
		})
	}
}

func TestOpenRunsEachScenarioAsExpected(t *testing.T) {
	for _, s := range scenarios.All() {
		for scheme, outcomes := range s.Expect {
			for guard, want := range outcomes {
				address := "#play=" + s.Name + "," + scheme + "," + string(guard)

				r := mustOpen(t, address)

				assert.Equal(t, want, r.Outcome, "%s: %s", address, r.Verdict)
			}
		}
	}
}

// The clients in oversell record no grants, so its history cannot show that no two of them held the
// lock at once.
func TestVerdictClaimsNothingAboutGrantsThatWereNotRecorded(t *testing.T) {
	recorded := mustOpen(t, "#play=crash-alone,redlock,no-guard")
	unrecorded := mustOpen(t, "#play=oversell,redlock,no-guard")

	assert.Contains(t, recorded.Verdict, "No two")
	assert.NotContains(t, unrecorded.Verdict, "No two")
}

// The playground traces its runs, which must still match the harness's untraced runs of the same plans.
func TestTraceDoesNotChangeTheRun(t *testing.T) {
	for _, scheme := range schemes.All() {
		for i, fault := range sim.Faults() {
			seed := uint64(i)
			plan := sim.Cell{Scheme: scheme, Fault: fault, Guard: chaos.NoGuard}.Draw(seed)

			plain := sim.Run(scheme, plan, nil)
			traced := new(sim.Trace).Run(scheme, plan)

			assert.Equal(t, plain.History, traced.History, "plan: %v", plan)
		}
	}
}

// The trace records how long each master stores each key. Client 1 crashes while it holds the lock with
// the simulation's lease of 400 ms, so it never deletes its keys, and each of them ends differently.
func TestTraceEndsAKeyWhenItExpiresOrIsLost(t *testing.T) {
	const (
		holderCrashes  = "1@50ms:crash"
		bRestartsEmpty = " 1@60ms:amnesia,B"
		clockOfCJumps  = " 1@70ms:clock,C,100ms"
		faults         = holderCrashes + bRestartsEmpty + clockOfCJumps
	)
	want := map[string]time.Duration{
		"A": 420 * time.Millisecond, // the key expires 400 ms after it was set
		"B": 60 * time.Millisecond,  // the master restarts empty
		"C": 320 * time.Millisecond, // the clock jump expires the key 100 ms early
	}

	r := mustOpen(t, PlanAddress("redlock/3"+twoClients+faults))

	ends := map[string]time.Duration{}
	for _, key := range r.Trace.Keys {
		if key.Client == "1" {
			ends[key.Master] = key.To.Truncate(20 * time.Millisecond) // ignore network delays
		}
	}
	assert.Equal(t, want, ends)
}

func TestTraceNamesTheFaultThatEndsAKey(t *testing.T) {
	const holderCrashes = "1@50ms:crash "
	tests := []struct {
		name, faults string
		want         chaos.FaultKind
	}{
		{name: "an empty restart", faults: holderCrashes + "1@60ms:amnesia,A", want: chaos.FaultDataLoss},
		{name: "an empty restart after an outage", faults: holderCrashes + "1@60ms:kill,A,20ms", want: chaos.FaultDataLoss},
		{name: "a jump past the lease", faults: holderCrashes + "1@60ms:clock,A,1s", want: chaos.FaultClock},
		{name: "a jump that shortens the lease", faults: holderCrashes + "1@60ms:clock,A,100ms", want: chaos.FaultClock},
		{name: "a restart with the data", faults: holderCrashes + "1@60ms:restart,A"},
		{name: "a jump back", faults: holderCrashes + "1@60ms:clock,A,-100ms"},
		{name: "a release before the early expiry", faults: "1@60ms:clock,A,10ms"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := mustOpen(t, PlanAddress("redlock/1"+twoClients+tt.faults))

			first := r.Trace.Keys[0]
			require.Equal(t, "1", first.Client, r.Story)
			assert.Equal(t, tt.want, first.Fault, r.Story)
		})
	}
}

// In both kinds of run, client 1 is paused before it reads the first reply to its request.
func TestTraceRecordsAGrantOnlyIfItIsReadTooLate(t *testing.T) {
	tests := []struct {
		name, address string
		want          int
	}{
		{name: "a script", address: "#play=pause-in-acquire,redlock,no-guard", want: 1},
		{name: "a pause past the lease", address: PlanAddress("redlock" + twoClients + "1@2:pause,500ms"), want: 1},
		{name: "a pause within the lease", address: PlanAddress("redlock" + twoClients + "1@2:pause,20ms"), want: 0},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := mustOpen(t, tt.address)

			assert.Len(t, r.Trace.LateGrants, tt.want, r.Story)
		})
	}
}

func TestTraceRecordsAScriptedWriteFromItsSendingToItsArrival(t *testing.T) {
	r := mustOpen(t, "#play=delayed-write,redlock,no-guard")

	sent := slices.IndexFunc(r.Events, func(e Event) bool { return e.FaultName == "late-write" })
	arrived := slices.IndexFunc(r.Events, func(e Event) bool { return e.Lost })
	from, to := r.Events[sent].At, r.Events[arrived].At
	assert.Contains(t, r.Trace.Packets, sim.Packet{Client: "1", Sent: from, Takes: to - from})
}

func TestDropLosesPacketsOnlyWhileItLasts(t *testing.T) {
	const dropFor500ms = "1@1ms:drop,A,500ms" // between client 1 and the only master

	r := mustOpen(t, PlanAddress("redlock/1"+twoClients+dropFor500ms))

	// Client 1 gets the lock, but only after the 500 ms.
	grant := slices.IndexFunc(r.Events, func(e Event) bool { return e.Kind == chaos.Acquired && e.Actor == "1" })
	require.NotEqual(t, -1, grant, "client 1 never acquires the lock:\n%s", r.Story)
	assert.GreaterOrEqual(t, r.Events[grant].At, 500*time.Millisecond, r.Story)
	assert.Equal(t, chaos.Holds, r.Outcome, r.Story)
}

func TestOpenRefusesBadAddresses(t *testing.T) {
	tests := []struct {
		name    string
		address string
	}{
		{name: "empty", address: ""},
		{name: "empty plan", address: "#plan="},
		{name: "invalid escape", address: "#plan=%"},
		{name: "no lock or guard", address: "#play=gc-pause"},
		{name: "unknown lock", address: "#play=gc-pause,etcd,no-guard"},
		{name: "unknown scenario", address: "#play=nothing,redlock,no-guard"},
		{name: "too many masters for the lock", address: PlanAddress("single/3" + twoClients)},
		{name: "huge duration", address: PlanAddress("redlock" + twoClients + "1@1:slow,2562047h")},
		{name: "too many faults", address: PlanAddress("redlock" + twoClients + strings.Repeat("1@1:crash ", 1000))},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			_, err := Open(tt.address)

			assert.Error(t, err)
		})
	}
}

// Readers paste the command into a shell, and the address can come from anyone.
func TestOpenKeepsFreeTextOutOfTheCommand(t *testing.T) {
	r := mustOpen(t, PlanAddress("redlock ';date;' no-guard counter 2x1 1"))

	assert.NotContains(t, r.Command, "date")
}

func TestOpenNamesNoHolderWithoutALock(t *testing.T) {
	r := mustOpen(t, PlanAddress("no-lock"+twoClients))

	assert.Regexp(t, "^Two clients worked at once", r.Verdict)
}
