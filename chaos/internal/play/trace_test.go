package play

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
	"github.com/quorumlock/quorumlock/internal/testing/tier"
)

// The reader can combine any scenario with any lock, even one that its script was not written for.
func TestOpenTracesEveryScenarioWithEveryLock(t *testing.T) {
	twoMasters, err := schemes.ByName("redlock/2") // several masters, but no minority
	require.NoError(t, err)

	for _, scenario := range tier.Sample(5, scenarios.WithRules()) {
		for _, scheme := range append(schemes.All(), twoMasters) {
			// With this guard, Open rarely repeats a run to find a better one.
			address := fmt.Sprintf("#play=%s,%s,cas", scenario.Name, scheme.Name)

			var r *Run
			require.NotPanics(t, func() { r = mustOpen(t, address) }, address)

			assertNoKeyBeginsWhileDown(t, r, address)
			if !scheme.SeveralHolders {
				assertOneKeyAtATime(t, r, address)
			}
		}
	}
}

func TestOpenSaysHowManyMastersAScriptNeeds(t *testing.T) {
	for _, scenario := range []string{"ghost-lock", "minority-down", "held-with-minority-silent"} {
		r := mustOpen(t, "#play="+scenario+",redlock-one,no-guard")

		assert.Equal(t, chaos.Inconclusive, r.Outcome, scenario)
		assert.Contains(t, r.Verdict, "needs at least 3 masters", scenario)
	}
}

// The keys of setnx never expire, so client 1's key is still there when the Sentinels act.
func TestTraceFollowsAPlanAcrossAFailover(t *testing.T) {
	for fault, wantServer := range map[string]int{"kill": 0, "reboot": 0, "hang": 0, "isolate": 1} {
		r := mustOpen(t, PlanAddress("setnx"+twoClients+"down-after=500ms lag=1s 1@50ms:"+fault+",A,9s"))

		require.Len(t, r.Trace.Keys, 2, r.Story)
		assert.Equal(t, wantServer, r.Trace.Keys[1].Server, fault)
		assertOneKeyAtATime(t, r, fault)
		assertNoKeyBeginsWhileDown(t, r, fault)
	}
}

func TestTraceBlamesNoFaultForAKeyThatExpiresAtTheSameTime(t *testing.T) {
	const holderCrashes = "redlock/1" + twoClients + "1@50ms:crash"
	expiry := mustOpen(t, PlanAddress(holderCrashes)).Trace.Keys[0].Expires

	r := mustOpen(t, PlanAddress(fmt.Sprintf("%s 2@%v:pause,1ms", holderCrashes, expiry)))

	assert.Empty(t, r.Trace.Keys[0].Fault, r.Story)
}

func assertOneKeyAtATime(t *testing.T, r *Run, name string) {
	t.Helper()
	freeFrom := map[string]time.Duration{}
	for _, k := range r.Trace.Keys { // in the order in which they begin
		server := fmt.Sprint(k.Master, k.Server)
		assert.LessOrEqual(t, freeFrom[server], k.From, "%s: master %s has two keys", name, k.Master)
		freeFrom[server] = k.To
	}
}

func assertNoKeyBeginsWhileDown(t *testing.T, r *Run, name string) {
	t.Helper()
	for _, e := range r.Events {
		if e.Kind != chaos.Began || !slices.Contains([]string{"kill", "reboot", "hang"}, e.FaultName) {
			continue
		}
		beginsWhileDown := func(k *sim.Key) bool {
			return k.Master == e.Actor && e.At < k.From && (e.End == 0 || k.From < r.Events[e.End].At)
		}
		assert.False(t, slices.ContainsFunc(r.Trace.Keys, beginsWhileDown), "%s: a key begins during %v", name, e.Event)
	}
}
