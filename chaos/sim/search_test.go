package sim

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

var must = testenv.NoError

func schemeNamed(t testing.TB, name string) chaos.Scheme {
	t.Helper()
	s, err := schemes.ByName(name)
	must(t, err)
	return s
}

func fault(t testing.TB, name string) Fault {
	t.Helper()
	f, err := FaultByName(name)
	must(t, err)
	return f
}

func TestRunDependsOnlyOnItsPlan(t *testing.T) {
	first := map[string]string{}
	for _, procs := range []int{1, 2, 2} {
		before := runtime.GOMAXPROCS(procs)
		for _, s := range schemes.All() {
			for _, f := range Faults() {
				for seed := range uint64(5) {
					plan := Cell{Scheme: s, Fault: f, Guard: chaos.GuardWrites}.Draw(seed)
					got := Run(s, plan, nil).History.String()
					want, ok := first[plan.String()]
					if !ok {
						first[plan.String()] = got
					} else if got != want {
						t.Fatalf("%v:\n%s\nand then, with GOMAXPROCS %d:\n%s", plan, want, procs, got)
					}
				}
			}
		}
		runtime.GOMAXPROCS(before)
	}
}

func TestRunnerGivesTheSameHistoryWhenReused(t *testing.T) {
	var r Runner
	defer r.Close()
	for _, f := range Faults() {
		for seed := range uint64(20) {
			plan := Cell{Scheme: schemeNamed(t, "redlock"), Fault: f, Guard: chaos.GuardReadsWrites}.Draw(seed)
			if used, fresh := r.Run(schemeNamed(t, "redlock"), plan, nil).History.String(), Run(schemeNamed(t, "redlock"), plan, nil).History.String(); used != fresh {
				t.Fatalf("%v:\n%s\nfresh:\n%s", plan, used, fresh)
			}
		}
	}
}

func TestParsePlanReadsTheTextOfAPlan(t *testing.T) {
	for _, s := range schemes.All() {
		for _, f := range Faults() {
			for seed := range uint64(50) {
				plan := Cell{Scheme: s, Fault: f, Guard: chaos.GuardReadsWrites}.Draw(seed)
				back, err := ParsePlan(plan.String())
				if err != nil || back.String() != plan.String() {
					t.Fatalf("%v: %v, %v", plan, back, err)
				}
			}
		}
	}
	for _, text := range []string{
		"", "redlock", "redlock client-pause none counter 2x1", "redlock client-pause none counter 2 5", "redlock client-pause none counter 0x1 5",
		"redlock client-pause none counter 2x99 5", "redlock client-pause none sums 2x1 5", "redlock client-pause some counter 2x1 5", "redlock client-pause none counter 2x1 -5",
		"redlock client-pause none counter 2x1 5 1@2", "redlock client-pause none counter 2x1 5 1@x:pause", "redlock client-pause none counter 2x1 5 1@2:nothing",
		"redlock client-pause none counter 2x1 5 1@2:cut,H", "redlock client-pause none counter 2x1 5 1@2:pause,soon",
		"redlock client-pause none counter 2x1 5 1@2:cut", "redlock client-pause none counter 2x1 5 1@2:pause",
		"redlock client-pause none counter 2x1 5 7@2:pause,1s", "redlock client-pause none counter 2x1 5 1@2:pause,-1s",
		"redlock client-slow-clock none counter 2x1 5 1@2:slow,-400ms",
		"redlock/0 any none counter 2x1 5", "redlock/8 any none counter 2x1 5", "redlock/3 any none counter 2x1 5 1@2:cut,D",
		"redlock any none counter 2x1 5 1@-1ms:crash", "redlock any none counter 2x1 5 1@1ms:drop,A",
	} {
		if plan, err := ParsePlan(text); err == nil {
			t.Errorf("%q is read as %v", text, plan)
		}
	}
}

func TestSearchAllLeavesNoGoroutine(t *testing.T) {
	before := runtime.NumGoroutine()
	var progress Progress
	n := 0
	cells := Cells(schemes.All(), Faults()[:4], []chaos.Guard{chaos.GuardReadsWrites}, "")
	for range SearchAll(t.Context(), cells, Budget{Schedules: 5}, &progress) {
		n++
	}
	if n != len(cells) {
		t.Errorf("%d of %d cells were searched", n, len(cells))
	}
	testenv.NoMoreGoroutines(t, before)
}

// The table expects a break in these cells, because of the tokens of readers. That must not hide damage.
func TestReadWriteGuardProtectsASharedLockIfMastersLoseData(t *testing.T) {
	var r Runner
	defer r.Close()
	for _, f := range []Fault{masterAmnesia, masterPowerLoss, failover, eviction} {
		c := Cell{Scheme: schemeNamed(t, "redlock-shared"), Fault: f, Guard: chaos.GuardReadsWrites}
		for seed := range uint64(200) {
			if v := r.Run(c.Scheme, c.Draw(seed), nil).Verdict; v.Corruptions+v.Repeated+v.Deadlocks+v.Overdue > 0 {
				t.Fatal(describeRun(c, c.Draw(seed)))
			}
		}
	}
}

// Kleppmann, "How to do distributed locking". The histories must be as short as the lists in the article.
func TestSearchFindsTheBreaksOfTheArticle(t *testing.T) {
	for _, example := range []struct{ source, scheme, fault string }{
		{"Protecting a resource with a lock: the pause", "redlock", "client-pause"},
		{"Protecting a resource with a lock: the delayed packet", "redlock", "late-write"},
		{"Breaking Redlock with bad timings, 1st example: a clock jumps", "redlock", "master-clock-forward"},
		{"the same, variant: a master forgets", "redlock", "master-amnesia"},
		{"Breaking Redlock with bad timings, 2nd example: a pause while acquiring", "redlock-naive", "client-pause"},
	} {
		s := schemeNamed(t, example.scheme)
		found := Cell{Scheme: s, Fault: fault(t, example.fault), Guard: chaos.NoGuard}.Search(0, 1, 10_000)
		if found.Worst == nil {
			t.Errorf("%s: not found in %d schedules", example.source, found.Runs)
			continue
		}
		story := Story(Run(s, *found.Worst, nil).History)
		t.Logf("%s: after %d schedules; make replay PLAN='%v'\n%s", example.source, found.Runs, found.Worst, story)
		if len(story) > 10 {
			t.Errorf("%s: the story has %d steps", example.source, len(story))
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

func TestRunSupportsOneToSevenMasters(t *testing.T) {
	five := schemeNamed(t, "redlock")
	for n := 1; n <= chaos.MaxMasters; n++ {
		resized, err := five.On(n)
		must(t, err)
		for seed := range uint64(10) {
			plan := Cell{Scheme: resized, Fault: masterRestart, Guard: chaos.NoGuard}.Draw(seed)
			plan.Masters = n
			plan, err = ParsePlan(plan.String())
			must(t, err)
			must(t, plan.Fits(five))
			o := Run(five, plan, nil)
			denied := slices.ContainsFunc(o.History, func(e chaos.Event) bool { return e.Kind == chaos.Denied && strings.Contains(e.Text, "cannot reach") })
			if denied || o.Verdict.Outcome == chaos.Breaks {
				t.Errorf("%s, a client without a quorum: %v: %s", o.Verdict.Outcome, denied, plan.Replay())
			}
		}
	}
}

func TestFitsRefusesMastersThatALockLacks(t *testing.T) {
	for _, text := range []string{"single/3 any none counter 2x1 5", "redlock any none counter 2x1 5 1@2:cut,F"} {
		plan, err := ParsePlan(text)
		must(t, err)
		if plan.Fits(schemeNamed(t, plan.Scheme)) == nil {
			t.Errorf("%q fits", text)
		}
	}
}
