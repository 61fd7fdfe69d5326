//go:build long || full

package live_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/external/testlock"
	"github.com/quorumlock/quorumlock/chaos/live"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/chaos/live/resource"
	"github.com/quorumlock/quorumlock/chaos/scenarios"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// differingGuards returns guards with different expected outcomes. "make chaos" plays all guards.
func differingGuards(s chaos.Scenario, scheme string) (guards []chaos.Guard) {
	seen := map[chaos.Outcome]bool{}
	for _, guard := range s.Guards(scheme) {
		if outcome := s.Expect[scheme][guard]; !seen[outcome] || guard == chaos.GuardReadsWrites {
			guards = append(guards, guard)
			seen[outcome] = true
		}
	}
	return guards
}

// runInParallel runs subtests, more at once than there are processors, because they mostly wait for leases to end.
func runInParallel(t *testing.T, tests map[string]func(*testing.T)) {
	free := make(chan struct{}, min(3*runtime.GOMAXPROCS(0), 20)) // the limits on processes and ports do not grow with the CPUs
	var all sync.WaitGroup
	for name, test := range tests {
		free <- struct{}{}
		all.Go(func() {
			defer func() { <-free }()
			t.Run(name, test)
		})
	}
	all.Wait()
}

// This test plays each scenario once, with redlock if possible. The simulation plays all schemes and guards, and so does
// TestFullPlayEndsAsExpected.
func TestPlayEndsAsExpected(t *testing.T) {
	pool := newPool(t, masterstest.ProcessOrEmbedded(t))
	tests := map[string]func(*testing.T){}
	for _, scenario := range scenarios.All() {
		scheme := "redlock"
		if _, about := scenario.Expect[scheme]; !about {
			scheme = slices.Min(slices.Collect(maps.Keys(scenario.Expect)))
		}
		guard := differingGuards(scenario, scheme)[0]
		tests[fmt.Sprintf("%s/%s/%s", scenario.Name, scheme, guard)] = func(t *testing.T) { checkOutcome(t, pool, scenario, scheme, guard) }
	}
	runInParallel(t, tests)
}

func checkOutcome(t *testing.T, pool *masters.Pool, scenario chaos.Scenario, scheme string, guard chaos.Guard) {
	want := scenario.Expect[scheme][guard]
	result := runScenario(t, pool, scenario.Name, scheme, guard)
	v := result.Verdict
	if errors.Is(result.Err, masters.ErrKind) {
		if pool.String() != embedded.Kind.String() || v.Outcome != chaos.Inconclusive {
			t.Errorf("%+v: %v", v, result.Err)
		}
		return
	}
	if errors.Is(result.Err, masters.ErrUnsupported) {
		testenv.Compiler(t) // no other lack excuses it
	}
	if v.Outcome != want || result.Err != nil || !result.Available && v.Deadlocks == 0 {
		t.Errorf("want %s: %+v, not reached because of: %v, available afterwards: %v\n%s", want, v, result.Err, result.Available, result.History)
	}
	lock, _ := schemes.ByName(scheme)
	lost := v.Overlaps > 0 && (v.LostUpdates > 0 || lock.SeveralHolders) // their scenarios have no second writer
	if want == chaos.Breaks && guard == chaos.NoGuard && v.Deadlocks+v.Orphans == 0 && scenario.Items == 0 && !lost {
		t.Errorf("it breaks without two holders at once and a lost update: %+v\n%s", v, result.History)
	}
}

// In consul #18271 the holder learns of the loss seconds after another client has the lock.
func TestHolderSeesItsLossBeforeAnotherClientIsGrantedOnEachKind(t *testing.T) {
	onEachKind(t, func(t *testing.T, c masters.Config) { checkLossIsSeenInTime(t, c, 1) })
}

func checkLossIsSeenInTime(t *testing.T, c masters.Config, runs int) {
	pool := newPool(t, c.Kind)
	tests := map[string]func(*testing.T){}
	for n := range runs {
		tests[fmt.Sprint(n)] = func(t *testing.T) {
			h := runScenario(t, pool, "watchdog-cut", "redlock-watchdog", chaos.NoGuard).History
			left, came := requireEvent(t, h, "1", chaos.Left), requireEvent(t, h, "2", chaos.Acquired)
			if left.At >= came.At {
				t.Errorf("the holder sees its loss at %v, and another client has the lock at %v\n%s", left.At, came.At, h)
			}
		}
	}
	runInParallel(t, tests)
}

// Redis documentation, "Why failover-based implementations are not enough". Tokens do not help either.
func TestFailoverGrantsTheSameTokenTwiceOnEachKind(t *testing.T) {
	onEachKind(t, func(t *testing.T, c masters.Config) {
		if c.Kind == embedded.Kind {
			return // which has no replicas
		}
		result := runScenario(t, newPool(t, c.Kind), "failover", "single-failover", chaos.GuardReadsWrites)
		one, two := requireEvent(t, result.History, "1", chaos.Acquired), requireEvent(t, result.History, "2", chaos.Acquired)
		if one.Token != two.Token || result.Verdict.LostUpdates == 0 {
			t.Errorf("%+v\n%s", result.Verdict, result.History)
		}
	})
}

func TestPlayReportsAFaultThatTheMachineCannotInject(t *testing.T) {
	server := testenv.RedisServer(t)
	// A machine with redis-server and no C compiler cannot step a server's clock.
	t.Setenv(testenv.ServerVar, server)
	t.Setenv("PATH", t.TempDir())
	if _, err := exec.LookPath("cc"); err == nil {
		t.Fatal("there is a compiler after all")
	}
	result := runScenario(t, newPool(t, masters.Process), "clock-jump", "redlock", chaos.NoGuard)
	if result.Verdict.Outcome != chaos.Inconclusive || !errors.Is(result.Err, masters.ErrUnsupported) {
		t.Errorf("%+v, %v", result.Verdict, result.Err)
	}
}

// The program serves only its first client.
func TestPlayReportsALockProgramThatFailsAfterTheRun(t *testing.T) {
	program := `sh -c 'mkdir "$0" || exit 1; while read request; do echo "{\"granted\":true}"; done' ` + filepath.Join(t.TempDir(), "served")
	result, err := live.Play(bounded(t), live.Run{
		Pool:     newPool(t, embedded.Kind),
		Scenario: chaos.Scenario{TTL: time.Second, Play: func(s *chaos.Script) { s.Client(1).Acquire() }},
		Scheme:   chaos.Scheme{Name: "mine", Program: program, Masters: 1},
		Guard:    chaos.NoGuard,
	})
	must(t, err)
	if result.Err != nil || result.Available {
		t.Errorf("available %v, %v", result.Available, result.Err)
	}
	const want = "no client could get the lock after the run"
	if got := result.History[len(result.History)-1]; !strings.HasPrefix(got.Text, want) {
		t.Errorf("the last event: got %q, want %q", got, want)
	}
}

func TestPlayLeavesNothingWhenItIsInterruptedOnEachKind(t *testing.T) {
	testenv.LeavesNoGoroutine(t)
	onEachKind(t, func(t *testing.T, c masters.Config) {
		pool := masters.NewPool(c.Kind, c.Dir)
		ctx, interrupt := context.WithCancelCause(bounded(t))
		wanted := errors.New("interrupted by the test")
		sc, _ := scenarios.ByName("gc-pause")
		sm, _ := schemes.ByName("redlock")
		_, err := live.Play(ctx, live.Run{Pool: pool, Scenario: sc, Scheme: sm, Guard: chaos.NoGuard, Each: func(e chaos.Event) {
			if e.Kind == chaos.Began { // client 1 is stopped
				interrupt(wanted)
			}
		}})
		if !errors.Is(err, wanted) {
			t.Errorf("the error is %v", err)
		}
		must(t, pool.Close())
		if pid, err := syscall.Wait4(-1, nil, syscall.WNOHANG, nil); !errors.Is(err, syscall.ECHILD) {
			t.Errorf("a child process is left: %d, %v", pid, err)
		}
	})
}

func TestRunsOnOnePoolReuseItsMastersOnEachKind(t *testing.T) {
	onEachKind(t, func(t *testing.T, c masters.Config) {
		p := newPool(t, c.Kind)
		var first *masters.Master
		for range 2 {
			result := runScenario(t, p, "crash-aof", "redlock", chaos.NoGuard)
			if result.Err != nil || result.Verdict.Outcome != chaos.Holds {
				t.Fatalf("%+v, not reached because of: %v\n%s", result.Verdict, result.Err, result.History)
			}
			all, err := p.Take(bounded(t), 1, masters.AOFAlways)
			must(t, err)
			if first != nil && all[0] != first {
				t.Error("the second run had other masters")
			}
			first = all[0]
			must(t, p.Return(all))
		}
	})
}

func TestPlayOnExistingMastersDeletesOnlyItsOwnKeys(t *testing.T) {
	urls := masterstest.StartExistingOf(t, masterstest.ProcessOrEmbedded(t), 5)
	p := newPool(t, masters.Existing(urls))
	first, err := masters.NewClient(urls[0])
	must(t, err)
	defer first.Close()
	masterstest.Do(t, first, "SET", "quorumlock-chaos", "of another user")
	for _, scheme := range []string{"single", "redlock"} {
		result := runScenario(t, p, "gc-pause", scheme, chaos.GuardReadsWrites)
		if result.Err != nil || !result.Available || result.Verdict.Outcome != chaos.Holds {
			t.Errorf("%+v, not reached because of: %v\n%s", result.Verdict, result.Err, result.History)
		}
		if keys := masterstest.Do(t, first, "KEYS", "*"); keys != "quorumlock-chaos" {
			t.Errorf("the keys are %q", keys)
		}
	}
	result := runScenario(t, p, "clock-jump", "redlock", chaos.NoGuard)
	testenv.ErrorIs(t, result.Err, masters.ErrUnsupported)
	if result.Verdict.Outcome != chaos.Inconclusive {
		t.Errorf("%+v", result.Verdict)
	}
}

func TestPlayUsesRealResources(t *testing.T) {
	t.Run("file", func(t *testing.T) {
		stores, err := resource.Files()
		must(t, err)
		checkGuardProtects(t, stores)
	})
	t.Run("redis", func(t *testing.T) {
		m := masterstest.Start(t, masters.Config{Kind: embedded.Kind, N: 1})[0]
		stores, err := resource.Redis(m.URL(m.Addr()), "test")
		must(t, err)
		checkGuardProtects(t, stores)
	})
	t.Run("postgres", func(t *testing.T) {
		stores, err := resource.StartPostgres(bounded(t))
		if errors.Is(err, masters.ErrUnsupported) {
			testenv.Missing(t, err.Error())
		}
		must(t, err)
		checkGuardProtects(t, stores)
	})
}

func checkGuardProtects(t *testing.T, stores resource.Stores) {
	pool := newPool(t, embedded.Kind)
	for guard, want := range map[chaos.Guard]chaos.Outcome{chaos.NoGuard: chaos.Breaks, chaos.GuardReadsWrites: chaos.Holds} {
		result := runScenarioOn(t, stores, pool, "gc-pause", "redlock", guard)
		if result.Verdict.Outcome != want || result.Err != nil || want == chaos.Holds && result.Verdict.Refusals != 1 {
			t.Errorf("%v, guard %s: %+v, %v\n%s", stores, guard, result.Verdict, result.Err, result.History)
		}
	}
	must(t, stores.Close())
}

// The lock asks its masters in turn. The harness waits 10 ms for requests to the others, which is long for such a lease.
func TestInterruptIsInconclusiveIfARequestMayHaveTimedOut(t *testing.T) {
	scenario := chaos.Scenario{TTL: 150 * time.Millisecond, Play: func(s *chaos.Script) { s.Client(1).Interrupt(chaos.CallAcquire, 1) }}
	scheme := chaos.Scheme{Name: "mine", Program: testlock.Command(3, "in-turn"), Masters: 3}
	run := live.Run{Pool: masterstest.NewPool(t, embedded.Kind), Scenario: scenario, Scheme: scheme, Guard: chaos.NoGuard}
	result, err := live.Play(testenv.Bounded(t), run)
	must(t, err)
	testenv.ErrorIs(t, result.Err, live.ErrBusy)
	if result.Verdict.Outcome != chaos.Inconclusive {
		t.Errorf("the outcome is %s", result.Verdict.Outcome)
	}
}
