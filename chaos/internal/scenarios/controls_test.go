package scenarios_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// A control is a lock that lacks just what a scenario tests.
type control struct {
	scheme      string
	bug         bug  // nil if the scheme fails as it is
	volatile    bool // its masters have no persistence
	unavailable bool // the bug only blocks clients, so the run fails a step instead of breaking
}

// controls covers the scenarios that expect no lock to break without a guard.
var controls = map[string]control{
	"opposite-clocks":         {scheme: "redlock"},
	"crash-rejoin":            {scheme: "redlock-published"},
	"slow-clock-within-drift": {scheme: "redlock-naive"},
	"commit-before-release":   {scheme: "no-lock"},
	"crash-aof":               {scheme: "redlock-published", volatile: true},
	"sentinel-failover-wait":  {scheme: "single", bug: omitsWait},
	"sentinel-cut-off-wait":   {scheme: "single", bug: omitsWait},
	"sentinel-min-replicas":   {scheme: "single", bug: countsErrorsAsGrants},
	"majority-down":           {scheme: "redlock-naive", bug: ignoresFailedMasters},
	"majority-hangs":          {scheme: "redlock-naive", bug: ignoresFailedMasters},
	"partition-asymmetric":    {scheme: "redlock-naive", bug: ignoresFailedMasters},
	"server-down":             {scheme: "redlock-naive", bug: needsEveryMaster, unavailable: true},
	"minority-down":           {scheme: "redlock-naive", bug: needsEveryMaster, unavailable: true},
	"leader-killed":           {scheme: "redlock-naive", bug: needsEveryMaster, unavailable: true},
	"leader-hangs":            {scheme: "redlock-naive", bug: needsEveryMaster, unavailable: true},
	"clock-back":              {scheme: "redlock-naive", bug: expiresKeysByOwnClock},
	"delayed-restart":         {scheme: "redlock-naive", bug: keepsLeaseDuringOutage},
	"suspend":                 {scheme: "redlock", bug: ignoresWallClock},
	"late-extend":             {scheme: "redlock", bug: ignoresRefusals(transport.OpExtend)},
	"reviving-extend":         {scheme: "redlock", bug: ignoresRefusals(transport.OpExtend)},
	"same-lock-two-grants":    {scheme: "redlock", bug: ignoresRefusals(transport.OpConfirm)},
}

// turnsAndPause rejects a control that is so wrong that it would break any scenario.
var turnsAndPause = chaos.Scenario{TTL: time.Second, Play: func(s *chaos.Script) {
	one, two := s.Client(1), s.Client(2)
	one.Acquire()
	one.Read()
	two.ExpectHeld()
	one.Stop()
	s.Wait(2 * s.TTL)
	one.Continue()
	one.LeaveWhenLost(s.TTL / 4)
	two.Acquire()
	two.Read()
	two.Write()
	one.WriteIfHeld()
}}

func TestEveryScenarioCanBreak(t *testing.T) {
	for _, scenario := range scenarios.All() {
		t.Run(scenario.Name, func(t *testing.T) {
			c, isListed := controls[scenario.Name]
			if !isListed {
				// TestScenariosEndAsExpectedInTheSimulation confirms such a break.
				assert.True(t, expectsUnguardedBreak(scenario), "add a lock that breaks to Expect, or to controls")
				return
			}
			lock := withBug(schemeNamed(t, c.scheme), c.bug)
			scenario.Durable = scenario.Durable && !c.volatile
			if hasFault := scenario.Name != "commit-before-release"; hasFault {
				history, verdict, err := sim.Play(turnsAndPause, lock, chaos.NoGuard, nil)
				require.Equal(t, chaos.Holds, verdict.Outcome, "the control is too crude: %v\n%v", err, history)
			}

			history, verdict, err := sim.Play(scenario, lock, chaos.NoGuard, nil)

			if c.unavailable {
				assert.ErrorContains(t, err, "no quorum", "history:\n%v", history)
			} else {
				assert.Equal(t, chaos.Breaks, verdict.Outcome, "%v\n%v", err, history)
			}
		})
	}
}

func expectsUnguardedBreak(scenario chaos.Scenario) bool {
	for scheme, outcomes := range scenario.Expect {
		excludesClients := scheme != "no-lock" && scheme != "local-mutex"
		if excludesClients && outcomes[chaos.NoGuard] == chaos.Breaks {
			return true
		}
	}
	return false
}

func TestScenariosBreakOrAreInconclusiveOnAnyNumberOfMasters(t *testing.T) {
	breaksIf := map[bool]chaos.Outcome{true: chaos.Breaks, false: chaos.Inconclusive}
	for masters := 1; masters <= chaos.MaxMasters; masters++ {
		lock := schemeNamed(t, fmt.Sprint("redlock/", masters))
		unconfirmed := withBug(lock, ignoresRefusals(transport.OpConfirm))

		_, crashes, _ := sim.Play(scenarioNamed(t, "two-crashes"), lock, chaos.NoGuard, nil)
		_, grants, _ := sim.Play(scenarioNamed(t, "same-lock-two-grants"), unconfirmed, chaos.GuardReadsWrites, nil)

		quorumsShareTwo, hasSpare := masters%2 == 0, masters > 2
		assert.Equal(t, breaksIf[quorumsShareTwo], crashes.Outcome, "two-crashes on %d masters", masters)
		assert.Equal(t, breaksIf[hasSpare], grants.Outcome, "same-lock-two-grants on %d masters", masters)
	}
}
