//go:build unix

package suite

import (
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
)

func TestExpectedOfSoakFollowsTheSimulation(t *testing.T) {
	for guard, want := range map[chaos.Guard]chaos.Outcome{
		chaos.NoGuard: chaos.Breaks, chaos.GuardWrites: chaos.Breaks, chaos.GuardReadsWrites: chaos.Holds, chaos.GuardCAS: chaos.Holds,
	} {
		for _, scheme := range []string{"redlock", "redlock-watchdog"} {
			if got := ExpectedOfSoak(scheme, guard); got != want {
				t.Errorf("%s under guard %s: %s, want %s", scheme, guard, got, want)
			}
		}
	}
}
