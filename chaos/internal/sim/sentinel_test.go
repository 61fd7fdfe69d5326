package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
)

// defaultDownAfter is how long a master must be down before the Sentinels replace it.
const defaultDownAfter = 30 * time.Second

// runPlan runs a plan in the format that mustParsePlan describes, but with the given seed. For
// example, "2x1" means that two clients acquire the lock once each, and "1@1ns:kill,A,1h" kills
// master A at the start of the run, for an hour.
func runPlan(t *testing.T, text string, seed uint64) Outcome {
	t.Helper()
	plan := mustParsePlan(t, text)
	plan.Seed = seed
	s := schemeNamed(t, plan.Scheme)
	require.NoError(t, plan.Fits(s))
	return Run(s, plan, nil)
}

// The only master fails at the start, so client 2's first grant shows when a replica took over. Client
// 1 would not show that, because "isolate" leaves it connected to the old master.
func TestSentinelsReplaceAMasterAfterDownAfter(t *testing.T) {
	const backoff = 300 * time.Millisecond // until the client's next attempt
	locks := []string{"single", "redlock-one"}
	faults := []string{"kill", "hang", "reboot", "isolate"}
	tests := []struct {
		setting   string
		downAfter time.Duration
	}{
		{setting: "sentinel", downAfter: defaultDownAfter},
		{setting: "down-after=2s", downAfter: 2 * time.Second},
	}
	for _, tt := range tests {
		earliest := tt.downAfter + MinElection
		latest := tt.downAfter + MaxElection + backoff
		for _, lock := range locks {
			for _, fault := range faults {
				t.Run(lock+"/"+fault+"/"+tt.setting, func(t *testing.T) {
					plan := fmt.Sprintf("%s any no-guard counter 2x1 0 waits %s 1@1ns:%s,A,1h", lock, tt.setting, fault)
					for seed := range uint64(5) {
						history := runPlan(t, plan, seed).History

						granted := firstGrant(t, history, "2")
						require.GreaterOrEqual(t, granted, earliest, "history:\n%v", history)
						require.LessOrEqual(t, granted, latest, "history:\n%v", history)
					}
				})
			}
		}
	}
}

func TestFailoverLosesOnlyTheWritesWithinTheReplicationLag(t *testing.T) {
	const lag, crashAt = 10 * time.Millisecond, 100 * time.Millisecond
	w := newSentinelWorld(t, chaos.Sentinel{Lag: lag})
	m := w.masters[0]
	scheduleAfter(w, crashAt-lag-time.Millisecond, func() { m.do([]string{"SET", "early", "1"}) })
	scheduleAfter(w, crashAt-lag+time.Millisecond, func() { m.do([]string{"SET", "late", "1"}) })
	scheduleAfter(w, crashAt, m.kill)

	failedOver := func() bool { return w.masters[0] != m }
	w.kernel.run(time.Hour, failedOver)

	promoted := w.masters[0]
	require.NotSame(t, m, promoted)
	assert.True(t, hasKey(promoted, "early"), "a write older than the lag must survive")
	assert.False(t, hasKey(promoted, "late"), "a write within the lag must be lost")
}

// restartEmptyAfter stores "key" on a master, kills the master, and restarts it empty after the
// downtime. It returns the group's master from before and after that.
func restartEmptyAfter(t *testing.T, downtime time.Duration) (before, after *master) {
	t.Helper()
	w := newSentinelWorld(t, chaos.Sentinel{})
	before = w.masters[0]
	before.do([]string{"SET", "key", "1"})

	scheduleAfter(w, time.Second, func() { injectOnMaster(w, kills, before, downtime) })
	// The kill is the first event. After it, run still processes the events that are pending, such as the
	// restart.
	killed := func() bool { return w.kernel.now > 0 }
	w.kernel.run(time.Hour, killed)
	return before, w.masters[0]
}

func TestSentinelsKeepAMasterThatRestartsEmptyInTime(t *testing.T) {
	before, after := restartEmptyAfter(t, defaultDownAfter-time.Second)

	assert.Same(t, before, after)
	assert.False(t, hasKey(after, "key"), "the restarted master must be empty")
}

func TestSentinelsReplaceAMasterThatRestartsTooLate(t *testing.T) {
	before, after := restartEmptyAfter(t, defaultDownAfter+100*time.Millisecond)

	assert.NotSame(t, before, after)
	assert.True(t, hasKey(after, "key"), "the promoted replica must have the key")
}

// Client 1 is isolated with the old master, and client 2 moves to the promoted replica. The lease is
// shorter than the failover, so the two can overlap only if the old master keeps granting the lock.
// Nine rounds of 350 ms keep client 1 busy beyond the failover.
func TestIsolatedMasterGrantsUnlessItNeedsAReplica(t *testing.T) {
	tests := []struct {
		name        string
		settings    string
		wantOverlap bool
	}{
		{name: "defaults", settings: "", wantOverlap: true},
		{name: "a short replication lag", settings: "lag=1ms", wantOverlap: true},
		{name: "clients send WAIT", settings: "wait=50ms", wantOverlap: false},
		{name: "min-replicas-to-write", settings: "max-lag=1s", wantOverlap: false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			plan := "single any no-guard counter 2x9x350ms 0 down-after=1s " + tt.settings + " 1@1ns:isolate,A,10s"

			overlapped := overlapsWithAnyOfTenSeeds(t, plan)

			assert.Equal(t, tt.wantOverlap, overlapped)
		})
	}
}

// overlapsWithAnyOfTenSeeds reports whether two clients hold the lock at once in any of ten runs.
func overlapsWithAnyOfTenSeeds(t *testing.T, plan string) bool {
	t.Helper()
	for seed := range uint64(10) {
		if runPlan(t, plan, seed).Verdict.Overlaps > 0 {
			return true
		}
	}
	return false
}

// Client 1 is isolated together with master A for 5 s.
func TestIsolateStopsOnlyTheClientsWithoutAMajority(t *testing.T) {
	const seed = 1

	history := runPlan(t, "redlock any no-guard counter 2x1 0 1@1ns:isolate,A,5s", seed).History

	assert.Greater(t, firstGrant(t, history, "1"), 5*time.Second, "history:\n%v", history)
	assert.LessOrEqual(t, firstGrant(t, history, "2"), 5*time.Second, "history:\n%v", history)
}

func TestParsePlanReadsSentinelSettings(t *testing.T) {
	const (
		defaults    = "single any no-guard counter 2x1 5 sentinel"
		allSettings = defaults + " down-after=1s lag=2ms wait=50ms max-lag=10s 1@1s:kill,A,1m0s"
	)

	assert.Equal(t, defaults, mustParsePlan(t, defaults).String())
	assert.Equal(t, allSettings, mustParsePlan(t, allSettings).String())
}

func TestPlanWithInvalidSentinelSettingsIsRefused(t *testing.T) {
	tests := []struct {
		lock, setting, wantErr string
	}{
		{lock: "single", setting: "lag=-1s", wantErr: "positive duration"},
		{lock: "single", setting: "sentinel=1s", wantErr: "expected sentinel"},
		{lock: "single", setting: "max-lag=500ms", wantErr: "whole seconds"},
		{lock: "redlock", setting: "sentinel", wantErr: "one master"},
		{lock: "redlock-one", setting: "wait=1s", wantErr: "cannot send WAIT"},
	}
	for _, tt := range tests {
		t.Run(tt.lock+"/"+tt.setting, func(t *testing.T) {
			// ParsePlan checks the setting itself, and Fits checks it against the lock.
			plan, err := ParsePlan(tt.lock + " any no-guard counter 2x1 5 " + tt.setting)
			if err == nil {
				err = plan.Fits(schemeNamed(t, plan.Scheme))
			}

			assert.ErrorContains(t, err, tt.wantErr)
		})
	}
}

// With min-replicas-to-write, Redis 7.0 refuses writes for 5 to 7 s after a restart.
func TestRestartedMasterRefusesWritesUntilItsReplicasHaveACopy(t *testing.T) {
	const minRefusal, maxRefusal, margin = 5 * time.Second, 7 * time.Second, 100 * time.Millisecond
	wantRefusal := map[time.Duration]bool{ // by time since the restart
		2 * time.Second:     true,
		minRefusal - margin: true,
		maxRefusal + margin: false,
	}
	tests := []struct {
		name    string
		restart func(*World, *master)
	}{
		{name: "restarts empty", restart: func(w *World, m *master) { injectOnMaster(w, kills, m, time.Millisecond) }},
		{name: "restarts with its data", restart: func(_ *World, m *master) { m.restart() }},
		{
			name: "restarts and hangs",
			restart: func(w *World, m *master) {
				m.restart()
				injectOnMaster(w, hangs, m, time.Second)
			},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w := newSentinelWorld(t, chaos.Sentinel{MaxLag: 10 * time.Second}) // turns on min-replicas-to-write
			m := w.masters[0]

			tt.restart(w, m)
			refused := map[time.Duration]bool{}
			for at := range wantRefusal {
				scheduleAfter(w, at, func() { refused[at] = m.refusesWrites() })
			}
			w.kernel.run(time.Hour, func() bool { return w.kernel.now > maxRefusal })

			require.Greater(t, w.kernel.now, maxRefusal, "the run ended early")
			assert.Equal(t, wantRefusal, refused)
		})
	}
}

// firstGrant returns the time at which the client first acquired the lock.
func firstGrant(t *testing.T, history chaos.History, client string) time.Duration {
	t.Helper()
	i := slices.IndexFunc(history, func(e chaos.Event) bool { return e.Kind == chaos.Acquired && e.Actor == client })
	require.NotEqual(t, -1, i, "client %s never acquires the lock:\n%v", client, history)
	return history[i].At
}

// newSentinelWorld returns a world with one Sentinel group, whose only client is the test.
func newSentinelWorld(t *testing.T, settings chaos.Sentinel) *World {
	t.Helper()
	r := new(Runner)
	t.Cleanup(r.Close)
	return r.world(schemeNamed(t, "single"), Plan{Sentinel: &settings}, nil)
}

// scheduleAfter calls do after d of simulated time.
func scheduleAfter(w *World, d time.Duration, do func()) { w.kernel.after(d, nil, do) }

// injectOnMaster injects a fault that lasts for d and involves no client.
func injectOnMaster(w *World, fault injection, m *master, d time.Duration) { fault.apply(w, nil, m, d) }

// hasKey reports whether a GET finds the key on the master.
func hasKey(m *master, key string) bool {
	_, found, _ := m.do([]string{"GET", key})
	return found
}
