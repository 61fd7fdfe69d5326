//go:build full

package live_test

import (
	"fmt"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/kinds"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
)

// onEveryKind runs test on every kind of master, including containers, one kind at a time.
func onEveryKind(t *testing.T, test func(t *testing.T, c masters.Config)) {
	for _, kind := range kinds.All() {
		t.Run(kind.String(), func(t *testing.T) {
			masterstest.Need(t, kind)
			test(t, masters.Config{Kind: kind, N: 1, Dir: t.TempDir()})
		})
	}
}

// This test runs every scenario with every scheme for which the scenario has an expected outcome.
func TestFullPlayEndsAsExpected(t *testing.T) {
	onEveryKind(t, func(t *testing.T, c masters.Config) {
		pool := masterstest.NewPool(t, c.Kind)
		tests := map[string]func(*testing.T){}
		for _, scenario := range scenarios.All() {
			for scheme := range scenario.Expect {
				for _, guard := range differingGuards(scenario, scheme) {
					tests[fmt.Sprintf("%s/%s/%s", scenario.Name, scheme, guard)] = func(t *testing.T) {
						checkOutcome(t, pool, scenario, scheme, guard)
					}
				}
			}
		}

		runInParallel(t, tests)
	})
}

func TestFullHolderSeesItsLossBeforeAnotherClientIsGranted(t *testing.T) {
	const runs = 20
	onEveryKind(t, func(t *testing.T, c masters.Config) { checkLossIsSeenInTime(t, c, runs) })
}

func TestFullSentinelsFailOverAsSimulatedAtTheirDefaults(t *testing.T) {
	masterstest.Need(t, masters.Process)
	pool := masterstest.NewPool(t, masters.Process)
	tests := map[string]func(*testing.T){}
	for _, scheme := range []string{"single", "redlock-one"} {
		tests[scheme] = func(t *testing.T) { checkFailoverTime(t, pool, scheme, chaos.Sentinel{}) }
	}

	runInParallel(t, tests)
}
