//go:build long || full

package live_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/chaos/live/sentinel"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/chaos/sim"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// simulatedFailover returns the shortest and the longest time without a lock that the simulation has, with what MeasureSentinel does.
func simulatedFailover(t *testing.T, scheme chaos.Scheme, settings chaos.Sentinel) (shortest, longest time.Duration) {
	var times []time.Duration
	for seed := range uint64(20) {
		plan := sim.Plan{
			Guard: chaos.NoGuard, Workload: chaos.Counter, Clients: 1, Rounds: 1, Seed: seed, Waits: scheme.Waits, Sentinel: &settings,
			Faults: []sim.Injection{{Client: "1", At: 1, Fault: "kill", Master: "A", Amount: time.Hour}},
		}
		times = append(times, requireEvent(t, sim.Run(scheme, plan, nil).History, "1", chaos.Acquired).At)
	}
	return slices.Min(times), slices.Max(times)
}

// checkFailoverTime compares a real time without a lock with the simulated ones. A busy machine makes only the real one longer, so the
// test needs one of several that is not too long.
func checkFailoverTime(t *testing.T, pool *masters.Pool, name string, settings chaos.Sentinel) {
	const tries, tolerance = 8, 500 * time.Millisecond
	scheme, err := schemes.ByName(name)
	must(t, err)
	for range tries {
		f, err := live.MeasureSentinel(t.Context(), live.Run{Pool: pool, Scheme: scheme}, settings)
		must(t, err)
		used := chaos.Sentinel{DownAfter: time.Duration(f.DownAfterMS) * time.Millisecond} // a retry doubles it
		shortest, longest := simulatedFailover(t, scheme, used)
		took := time.Duration(f.MS * float64(time.Millisecond))
		t.Logf("%v: %v; simulated: %v to %v", used, took, shortest, longest)
		if took < shortest-tolerance || used.DownAfter < settings.Detection() || f.Redis == "" {
			t.Fatalf("%+v", f)
		}
		if took <= longest+tolerance {
			return
		}
	}
	t.Error("real Sentinels always took longer than the simulated ones")
}

func TestSentinelsFailOverAsSimulated(t *testing.T) {
	t.Parallel()
	masterstest.Need(t, masters.Process)
	checkFailoverTime(t, newPool(t, masters.Process), "single", chaos.Sentinel{DownAfter: time.Second})
}

// A client that no longer reaches the old master would hold, too.
func TestOldMasterRefusesTheLockForTheRightReason(t *testing.T) {
	t.Parallel()
	masterstest.Need(t, masters.Process)
	pool, tests := newPool(t, masters.Process), map[string]func(*testing.T){}
	for scenario, reason := range map[string]string{"sentinel-cut-off-wait": "WAIT: no replica", "sentinel-min-replicas": "NOREPLICAS"} {
		tests[scenario] = func(t *testing.T) {
			h := runScenario(t, pool, scenario, "single", chaos.NoGuard).History
			if denied := requireEvent(t, h, "1", chaos.Denied); !strings.Contains(denied.Text, reason) {
				t.Errorf("want %q:\n%s", reason, h)
			}
		}
	}
	runInParallel(t, tests)
}

func TestPlayReportsThatEmbeddedMastersHaveNoSentinels(t *testing.T) {
	result := runScenario(t, newPool(t, embedded.Kind), "sentinel-failover", "single", chaos.NoGuard)
	testenv.ErrorIs(t, result.Err, masters.ErrKind)
	if result.Verdict.Outcome != chaos.Inconclusive || !strings.Contains(masters.Reason(result.Err), "no Sentinels") {
		t.Errorf("%+v: %v", result.Verdict, result.Err)
	}
}

func TestHealthyGroupReportsNoFailoverOrRefusal(t *testing.T) {
	t.Parallel()
	masterstest.Need(t, masters.Process)
	g, err := sentinel.Start(bounded(t), newPool(t, masters.Process), chaos.Sentinel{MaxLag: time.Hour})
	must(t, err)
	defer func() { must(t, g.Close()) }()
	client := g.NewClient()
	defer client.Close()
	must(t, client.Set(t.Context(), "key", 1, 0).Err())
	must(t, g.Master.Client().Get(t.Context(), "key").Err())

	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if promoted, err := g.AwaitFailover(ctx); err == nil {
		t.Errorf("%s is promoted", promoted.Name())
	}
	ctx, cancel = context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if reply, err := g.AwaitRefusal(ctx); err == nil {
		t.Errorf("the master replies %s", reply)
	}
}
