//go:build long

package live_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/live"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/servers/masters/sentinel"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// A group is a replicated master and the Sentinels that watch it. The scheme "single" is a plain
// SET NX lock.

func TestSentinelsFailOverAsSimulated(t *testing.T) {
	t.Parallel()
	masterstest.Need(t, masters.Process)

	checkFailoverTime(t, masterstest.NewPool(t, masters.Process), "single", chaos.Sentinel{DownAfter: time.Second})
}

// checkFailoverTime checks that a real failover takes as long as a simulated one. A busy machine
// can only make the real one slower, so no try may be too fast, and one try must not be too slow.
func checkFailoverTime(t *testing.T, pool *masters.Pool, schemeName string, settings chaos.Sentinel) {
	t.Helper()
	const tries, tolerance = 8, 500 * time.Millisecond
	scheme, err := schemes.ByName(schemeName)
	require.NoError(t, err)

	for range tries {
		measured, err := live.MeasureSentinel(t.Context(), live.Run{Pool: pool, Scheme: scheme}, settings)
		require.NoError(t, err)
		downAfter := time.Duration(measured.DownAfterMS) * time.Millisecond // a retry doubles it
		used := chaos.Sentinel{DownAfter: downAfter}
		shortest, longest := simulatedFailover(t, scheme, used)
		took := time.Duration(measured.MS * float64(time.Millisecond))
		t.Logf("%v: %v; simulated: %v to %v", used, took, shortest, longest)

		require.GreaterOrEqual(t, took, shortest-tolerance, "the failover is too fast: %+v", measured)
		require.GreaterOrEqual(t, downAfter, settings.Detection(), "the detection time is too short: %+v", measured)
		require.NotEmpty(t, measured.Redis, "the server version")
		if took <= longest+tolerance {
			return
		}
	}
	t.Error("real Sentinels always took longer than the simulated ones")
}

// simulatedFailover simulates what MeasureSentinel does, with 20 seeds. It returns the shortest and
// the longest time for which the lock was unavailable.
func simulatedFailover(t *testing.T, scheme chaos.Scheme, settings chaos.Sentinel) (shortest, longest time.Duration) {
	t.Helper()
	// The master dies at once and stays down, so the time of the first grant is the failover time.
	killAtStart := sim.Injection{Client: "1", At: time.Nanosecond, Fault: "kill", Master: "A", Amount: time.Hour}
	var times []time.Duration
	for seed := range uint64(20) {
		plan := sim.Plan{
			Guard:    chaos.NoGuard,
			Workload: chaos.Counter,
			Clients:  1,
			Rounds:   1,
			Seed:     seed,
			Waits:    scheme.Waits,
			Sentinel: &settings,
			Faults:   []sim.Injection{killAtStart},
		}
		history := sim.Run(scheme, plan, nil).History
		firstGrant := requireEvent(t, history, "1", chaos.Acquired)
		times = append(times, firstGrant.At)
	}
	return slices.Min(times), slices.Max(times)
}

// A master that is partitioned from its replicas must refuse the lock, because of either WAIT or
// min-replicas-to-write. The test checks the reason, because the verdict would be the same if the
// client simply could not reach that master.
func TestOldMasterRefusesTheLockForTheRightReason(t *testing.T) {
	t.Parallel()
	masterstest.Need(t, masters.Process)
	pool := masterstest.NewPool(t, masters.Process)
	tests := []struct {
		scenario   string
		wantReason string
	}{
		{scenario: "sentinel-cut-off-wait", wantReason: "WAIT: no replica"},
		{scenario: "sentinel-min-replicas", wantReason: "NOREPLICAS"},
	}
	subtests := map[string]func(*testing.T){}
	for _, tt := range tests {
		subtests[tt.scenario] = func(t *testing.T) {
			result := runScenario(t, pool, tt.scenario, "single", chaos.NoGuard)

			denial := requireEvent(t, result.History, "1", chaos.Denied)
			assert.Contains(t, denial.Text, tt.wantReason, "history:\n%s", result.History)
		}
	}

	runInParallel(t, subtests)
}

func TestPlayReportsThatEmbeddedMastersHaveNoSentinels(t *testing.T) {
	result := runScenario(t, masterstest.NewPool(t, embedded.Kind), "sentinel-failover", "single", chaos.NoGuard)

	require.ErrorIs(t, result.Err, masters.ErrKind)
	assert.Contains(t, masters.Reason(result.Err), "cannot have replicas or Sentinels")
	assert.Equal(t, chaos.Inconclusive, result.Verdict.Outcome)
}

func TestHealthyGroupReportsNoFailoverOrRefusal(t *testing.T) {
	t.Parallel()
	masterstest.Need(t, masters.Process)
	pool := masterstest.NewPool(t, masters.Process)
	// MaxLag turns on min-replicas-to-write, with a limit that no healthy replica exceeds.
	g, err := sentinel.Start(testenv.Bounded(t), pool, chaos.Sentinel{MaxLag: time.Hour})
	require.NoError(t, err)
	defer func() { require.NoError(t, g.Close()) }()

	// A write through the Sentinels reaches the original master.
	client := g.NewClient()
	defer client.Close()
	require.NoError(t, client.Set(t.Context(), "key", 1, 0).Err())
	require.NoError(t, g.Master.Client().Get(t.Context(), "key").Err())

	// Both calls wait for an event that must not happen, so they must run into their deadlines.
	const watchFor = 200 * time.Millisecond
	ctx, cancel := context.WithTimeout(t.Context(), watchFor)
	defer cancel()
	_, err = g.AwaitFailover(ctx)
	assert.Error(t, err, "a healthy group promotes no replica")

	ctx, cancel = context.WithTimeout(t.Context(), watchFor)
	defer cancel()
	reply, err := g.AwaitRefusal(ctx)
	assert.Error(t, err, "a healthy master refuses no write, but it replied %q", reply)
}
