package live_test

import (
	"errors"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/external/testlock"
	"github.com/quorumlock/quorumlock/chaos/live"
	"github.com/quorumlock/quorumlock/chaos/live/agent"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/live/masters/kinds/kindstest"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/chaos/live/resource"
	"github.com/quorumlock/quorumlock/chaos/scenarios"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

var (
	bounded    = testenv.Bounded
	must       = testenv.NoError
	onEachKind = kindstest.OnEachKind
	newPool    = masterstest.NewPool
)

// The client processes are this test binary.
func TestMain(m *testing.M) {
	logging.Disable()
	testlock.RunIfAsked()
	agent.RunClientIfChild()
	os.Exit(m.Run())
}

// runScenario plays one cell.
func runScenario(t *testing.T, pool *masters.Pool, scenario, scheme string, guard chaos.Guard) live.Result {
	t.Helper()
	return runScenarioOn(t, resource.Memory, pool, scenario, scheme, guard)
}

func runScenarioOn(t *testing.T, stores resource.Stores, pool *masters.Pool, scenario, scheme string, guard chaos.Guard) live.Result {
	t.Helper()
	sc, err := scenarios.ByName(scenario)
	must(t, err)
	sm, err := schemes.ByName(scheme)
	must(t, err)
	result, _, err := live.PlayUntilReached(bounded(t), live.Run{Pool: pool, Scenario: sc, Scheme: sm, Guard: guard, Stores: stores}, func(missed live.Result) {
		t.Logf("not reached: %v", missed.Err)
	})
	must(t, err)
	return result
}

// requireEvent returns the first such event of a client.
func requireEvent(t *testing.T, h chaos.History, actor string, kind chaos.Kind) chaos.Event {
	t.Helper()
	i := slices.IndexFunc(h, func(e chaos.Event) bool { return e.Actor == actor && e.Kind == kind })
	if i < 0 {
		t.Fatalf("client %s never %s:\n%s", actor, kind, h)
	}
	return h[i]
}

func TestGuardRefusesTheWriteOfAPausedHolderOnEachKind(t *testing.T) {
	onEachKind(t, func(t *testing.T, c masters.Config) {
		result := runScenario(t, newPool(t, c.Kind), "gc-pause", "redlock", chaos.GuardReadsWrites)
		if result.Verdict.Overlaps != 1 || result.Verdict.Refusals != 1 {
			t.Errorf("want one overlap and one refusal: %+v\n%s", result.Verdict, result.History)
		}
		requireEvent(t, result.History, "1", chaos.Refused)
	})
}

func TestPlayReportsTheGrantOfAHeldLock(t *testing.T) {
	broken, err := schemes.ByName("no-lock") // it grants every attempt
	must(t, err)
	pool := newPool(t, embedded.Kind)
	for name, refuse := range map[string]func(*chaos.Client){"held": (*chaos.Client).ExpectHeld, "no quorum": (*chaos.Client).ExpectNoQuorum} {
		expectsRefusal := chaos.Scenario{Name: name, TTL: time.Minute, Play: func(s *chaos.Script) {
			s.Client(1).Acquire()
			refuse(s.Client(2))
		}}
		result, err := live.Play(bounded(t), live.Run{Pool: pool, Scenario: expectsRefusal, Scheme: broken, Guard: chaos.GuardReadsWrites})
		must(t, err)
		if result.Verdict.Outcome != chaos.Breaks || result.Err != nil {
			t.Errorf("%s: %+v, not reached because of: %v\n%s", name, result.Verdict, result.Err, result.History)
		}
	}
}

func TestPlayStartsNothingIfTheLockCannotReachTheState(t *testing.T) {
	for name, r := range map[string]live.Run{
		"no lease":        {Scenario: chaos.Scenario{EndsLease: true}, Scheme: chaos.Scheme{Masters: 5, NoLease: true}},
		"too few servers": {Scenario: chaos.Scenario{MinServers: 3}, Scheme: chaos.Scheme{Masters: 1}},
	} {
		result, plays, err := live.PlayUntilReached(bounded(t), r, nil) // without a pool
		must(t, err)
		if plays != 1 || result.Verdict.Outcome != chaos.Inconclusive || !errors.Is(result.Err, masters.ErrUnsupported) {
			t.Errorf("%s: %d plays, %+v, %v", name, plays, result.Verdict, result.Err)
		}
	}
}

func TestPlayDeliversAHeldWriteBeforeItsVerdict(t *testing.T) {
	scheme, err := schemes.ByName("single")
	must(t, err)
	endsEarly := chaos.Scenario{TTL: time.Minute, Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		one.Acquire()
		one.Read()
		one.SendWrite()
		one.Leave()
		one.Die()
		two.Acquire()
		two.Read()
		two.Write()
		two.Leave()
	}}
	result, err := live.Play(bounded(t), live.Run{Pool: newPool(t, embedded.Kind), Scenario: endsEarly, Scheme: scheme, Guard: chaos.NoGuard})
	must(t, err)
	if result.Verdict.Outcome != chaos.Breaks || result.Verdict.LostUpdates != 1 {
		t.Errorf("%+v, %v\n%s", result.Verdict, result.Err, result.History)
	}
}
