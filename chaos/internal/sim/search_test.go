package sim

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/internal/testing/tier"
)

// A cell combines a lock (its scheme), a fault and a guard. From a cell and a seed, Draw generates a
// plan, which fully determines one simulated run, or schedule. A search tries many seeds.

// randomWorkloads makes Cells choose a workload for each schedule.
const randomWorkloads chaos.Workload = ""

// A printed plan must replay exactly, however Go schedules the simulation's goroutines.
func TestRunDependsOnlyOnItsPlan(t *testing.T) {
	seeds := tier.Size[uint64](1, 5)
	originalProcs := runtime.GOMAXPROCS(1)
	defer runtime.GOMAXPROCS(originalProcs)
	want := map[string]string{} // histories by plan
	forEachPlan(chaos.GuardWrites, seeds, func(scheme chaos.Scheme, plan Plan) {
		want[plan.String()] = Run(scheme, plan, nil).History.String()
	})

	runtime.GOMAXPROCS(2)
	for range 2 {
		forEachPlan(chaos.GuardWrites, seeds, func(scheme chaos.Scheme, plan Plan) {
			got := Run(scheme, plan, nil).History.String()

			require.Equal(t, want[plan.String()], got, "plan: %v", plan)
		})
	}
}

func TestRunnerGivesTheSameHistoryWhenReused(t *testing.T) {
	scheme := schemeNamed(t, "redlock")
	var runner Runner
	defer runner.Close()

	for _, fault := range Faults() {
		for seed := range uint64(20) {
			plan := Cell{Scheme: scheme, Fault: fault, Guard: chaos.GuardReadsWrites}.Draw(seed)

			reused := runner.Run(scheme, plan, nil).History.String()
			fresh := Run(scheme, plan, nil).History.String()

			require.Equal(t, fresh, reused, "plan: %v", plan)
		}
	}
}

func TestParsePlanRoundTripsGeneratedPlans(t *testing.T) {
	seeds := tier.Size[uint64](10, 50)
	forEachPlan(chaos.GuardReadsWrites, seeds, func(_ chaos.Scheme, plan Plan) {
		text := plan.String()

		parsed, err := ParsePlan(text)

		require.NoError(t, err)
		require.Equal(t, text, parsed.String())
	})
}

func TestParsePlanRefusesInvalidPlans(t *testing.T) {
	// The valid plan has two clients, one round each, and seed 5. See mustParsePlan for the format.
	const valid = "redlock client-pause no-guard counter 2x1 5 "
	tests := []struct {
		name string
		plan string
	}{
		{name: "empty", plan: ""},
		{name: "only a scheme", plan: "redlock"},
		{name: "no seed", plan: "redlock client-pause no-guard counter 2x1"},
		{name: "no rounds", plan: "redlock client-pause no-guard counter 2 5"},
		{name: "no clients", plan: "redlock client-pause no-guard counter 0x1 5"},
		{name: "too many rounds", plan: "redlock client-pause no-guard counter 2x99 5"},
		{name: "unknown workload", plan: "redlock client-pause no-guard sums 2x1 5"},
		{name: "unknown guard", plan: "redlock client-pause some counter 2x1 5"},
		{name: "negative seed", plan: "redlock client-pause no-guard counter 2x1 -5"},
		{name: "injection without a fault", plan: valid + "1@2"},
		{name: "invalid step", plan: valid + "1@x:pause"},
		{name: "unknown fault", plan: valid + "1@2:nothing"},
		{name: "unknown master", plan: valid + "1@2:cut,H"},
		{name: "invalid duration", plan: valid + "1@2:pause,soon"},
		{name: "missing master", plan: valid + "1@2:cut"},
		{name: "missing duration", plan: valid + "1@2:pause"},
		{name: "unknown client", plan: valid + "7@2:pause,1s"},
		{name: "negative pause", plan: valid + "1@2:pause,-1s"},
		{name: "negative slowdown", plan: "redlock client-slow-clock no-guard counter 2x1 5 1@2:slow,-400ms"},
		{name: "no callers", plan: valid + "waits callers=0"},
		{name: "callers that poll", plan: valid + "callers=2"},
		{name: "no masters", plan: "redlock/0 any no-guard counter 2x1 5"},
		{name: "too many masters", plan: "redlock/8 any no-guard counter 2x1 5"},
		{name: "a fourth master of three", plan: "redlock/3 any no-guard counter 2x1 5 1@2:cut,D"},
		{name: "negative time", plan: "redlock any no-guard counter 2x1 5 1@-1ms:crash"},
		{name: "a master but no duration", plan: "redlock any no-guard counter 2x1 5 1@1ms:drop,A"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			_, err := ParsePlan(tt.plan)

			assert.Error(t, err)
		})
	}
}

func TestSearchAllLeavesNoGoroutine(t *testing.T) {
	before := runtime.NumGoroutine()
	aFewFaults := Faults()[:4]
	cells := Cells(schemes.All(), aFewFaults, []chaos.Guard{chaos.GuardReadsWrites}, randomWorkloads)

	searched := 0
	for range SearchAll(t.Context(), cells, Budget{Schedules: 5}, new(Progress)) {
		searched++
	}

	assert.Equal(t, len(cells), searched, "every cell must be searched")
	testenv.NoMoreGoroutines(t, before)
}

// Shards that repeated each other's seeds would report more schedules than they have tried. The
// number of events differs from seed to seed, so equal totals show that the same seeds ran.
func TestShardsTogetherRunTheSchedulesOfOneSearch(t *testing.T) {
	const shards = 3
	tests := []struct {
		name     string
		fault    Fault
		perShard int
	}{
		{name: "safety", fault: masterRestart, perShard: 10},
		{name: "progress", fault: ProgressFaults()[0], perShard: 2},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			cell := Cell{Scheme: schemeNamed(t, "redlock"), Fault: tt.fault, Guard: chaos.NoGuard}
			want := searchFirstSeeds(cell, shards*tt.perShard)
			require.Nil(t, want.Worst, "a break would end the search early")

			var got Finding
			for shard := range shards {
				got.add(cell.Search(uint64(shard), shards, tt.perShard))
			}

			assert.Equal(t, want, got)
		})
	}
}

// If a master loses data, a reader can get a smaller token than an earlier writer. The search
// therefore expects these cells to break, and would not notice a worse failure. This test checks that
// the wrong token does no other harm.
func TestReadWriteGuardProtectsASharedLockIfMastersLoseData(t *testing.T) {
	var runner Runner
	defer runner.Close()

	for _, fault := range []Fault{masterAmnesia, masterPowerLoss, failover, eviction} {
		cell := Cell{Scheme: schemeNamed(t, "redlock-shared"), Fault: fault, Guard: chaos.GuardReadsWrites}
		for seed := range uint64(200) {
			plan := cell.Draw(seed)

			verdict := runner.Run(cell.Scheme, plan, nil).Verdict

			assert.Zero(t, verdict.Corruptions)
			assert.Zero(t, verdict.Repeated)
			assert.Zero(t, verdict.Deadlocks)
			assert.Zero(t, verdict.Overdue)
			if t.Failed() {
				t.Fatal(describeRun(cell, plan))
			}
		}
	}
}

// The first two examples are from the section "Protecting a resource with a lock" of Kleppmann's
// "How to do distributed locking", and the others from "Breaking Redlock with bad timings".
func TestSearchFindsKleppmannsCounterexamples(t *testing.T) {
	const maxSteps = 10 // a story must be as short as the article's lists
	tests := []struct {
		name   string
		scheme string
		fault  string
	}{
		{name: "a pause", scheme: "redlock", fault: "client-pause"},
		{name: "a delayed packet", scheme: "redlock", fault: "late-write"},
		{name: "a clock jump", scheme: "redlock", fault: "master-clock-forward"},
		{name: "a master restarts empty", scheme: "redlock-published", fault: "master-amnesia"},
		{name: "a master is restored from an old backup", scheme: "redlock", fault: "master-disk-loss"},
		{name: "a pause while acquiring", scheme: "redlock-naive", fault: "client-pause"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			cell := Cell{Scheme: schemeNamed(t, tt.scheme), Fault: faultNamed(t, tt.fault), Guard: chaos.NoGuard}

			found := searchFirstSeeds(cell, 10_000)

			require.NotNil(t, found.Worst, "no break in %d schedules", found.Runs)
			story := abridge(Run(cell.Scheme, *found.Worst, nil).History, false)
			t.Logf("after %d schedules: %s\n%s", found.Runs, found.Worst.Replay(), story)
			assert.LessOrEqual(t, len(story), maxSteps)
		})
	}
}

func TestWriteStoryShowsLeavingOnlyIfClientsOverlap(t *testing.T) {
	const drift = "single client-drift no-guard stock 2x1x393ms 551 1@1:slow,4ms 2@1:slow,4ms"
	const service = "redlock client-pause no-guard counter 4x1x20ms 1 for=2s 4@10ms:pause,900ms"
	story := func(text string) string {
		plan := mustParsePlan(t, text)
		return describeRun(Cell{Scheme: schemeNamed(t, plan.Scheme)}, plan)
	}

	assert.NotContains(t, story("single client-drift no-guard stock 2x1 1"), "leaves")
	assert.Regexp(t, `1  acquires.*\n.* 2  leaves`, story(drift))
	assert.Regexp(t, `0\.41.* acquires.*\n.* leaves`, story(service),
		"the summary of a service's turns must not hide the grant that follows the paused holder's lease")
}

// Run always gets the five-master scheme here, so it must take the number of masters from the plan. A
// restart keeps the master's data, so the lock must stay safe at every size.
func TestRunSupportsOneToSevenMasters(t *testing.T) {
	five := schemeNamed(t, "redlock")
	for n := 1; n <= chaos.MaxMasters; n++ {
		resized, err := five.On(n)
		require.NoError(t, err)
		for seed := range uint64(10) {
			plan := Cell{Scheme: resized, Fault: masterRestart, Guard: chaos.NoGuard}.Draw(seed)
			plan.Masters = n
			plan = mustParsePlan(t, plan.String()) // the number must survive in the plan's text
			require.NoError(t, plan.Fits(five))

			run := Run(five, plan, nil)

			assert.NotEqual(t, chaos.Breaks, run.Verdict.Outcome, plan.Replay())
			for _, e := range run.History {
				if e.Kind == chaos.Denied {
					assert.NotContains(t, e.Text, "cannot reach", "a client has no quorum: %s", plan.Replay())
				}
			}
		}
	}
}

func TestFitsRefusesMastersThatALockLacks(t *testing.T) {
	tests := []struct {
		name string
		plan string
	}{
		{name: "three masters for a plain lock", plan: "single/3 any no-guard counter 2x1 5"},
		{name: "a sixth master of five", plan: "redlock any no-guard counter 2x1 5 1@2:cut,F"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			plan := mustParsePlan(t, tt.plan)

			assert.Error(t, plan.Fits(schemeNamed(t, plan.Scheme)))
		})
	}
}

// searchFirstSeeds searches the schedules with the seeds 0 to n-1 for one that breaks the lock.
func searchFirstSeeds(c Cell, n int) Finding {
	const first, stride = 0, 1
	return c.Search(first, stride, n)
}

func schemeNamed(t testing.TB, name string) chaos.Scheme {
	t.Helper()
	s, err := schemes.ByName(name)
	require.NoError(t, err)
	return s
}

func faultNamed(t testing.TB, name string) Fault {
	t.Helper()
	f, err := FaultByName(name)
	require.NoError(t, err)
	return f
}

// mustParsePlan parses a plan of the form
//
//	SCHEME[/MASTERS] FAULT GUARD WORKLOAD CLIENTSxROUNDS[xWORK] SEED [SETTING...] [INJECTION...]
//
// An injection is CLIENT@WHEN:FAULT[,MASTER][,DURATION], where WHEN is a step number, a time, or
// "write". For example, "1@2:hang,A,5s" hangs master A for 5 s before client 1's second step.
func mustParsePlan(t *testing.T, text string) Plan {
	t.Helper()
	plan, err := ParsePlan(text)
	require.NoError(t, err)
	return plan
}

// forEachPlan generates the given number of plans for every scheme and fault, and calls visit with each.
func forEachPlan(guard chaos.Guard, seeds uint64, visit func(chaos.Scheme, Plan)) {
	for _, scheme := range schemes.All() {
		for _, fault := range Faults() {
			for seed := range seeds {
				visit(scheme, Cell{Scheme: scheme, Fault: fault, Guard: guard}.Draw(seed))
			}
		}
	}
}

// describeRun returns the story of a run, with the command that repeats it.
func describeRun(c Cell, plan Plan) string {
	var b strings.Builder
	fmt.Fprintln(&b, plan.Replay())
	if err := WriteStory(&b, c.Scheme, plan); err != nil {
		fmt.Fprintln(&b, err)
	}
	return b.String()
}
