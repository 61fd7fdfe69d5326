//go:build unix

package suite

import (
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
)

func TestPoolForUsesMiniredisIfEitherFeatureNeedsIt(t *testing.T) {
	own, other, standIns := masters.NewPool(masters.Process, ""), masters.NewPool(masters.Process, ""), masters.NewPool(embedded.Kind, "")
	run := live.Run{Scenario: chaos.Scenario{StepsMasterClock: true, NeedsReplica: true}}
	for i, c := range []struct{ clock, replica, want *masters.Pool }{
		{nil, nil, own}, {other, nil, other}, {nil, standIns, standIns}, {standIns, other, standIns}, {other, standIns, standIns},
	} {
		f := fallbacks{pools: map[*feature]*masters.Pool{clockStep: c.clock, replication: c.replica}}
		if got := f.poolFor(run, own); got != c.want {
			t.Errorf("case %d: got %v masters", i, got)
		}
	}
}
