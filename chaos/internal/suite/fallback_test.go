//go:build unix

package suite

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/live"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
)

func TestPoolForUsesMiniredisIfEitherFeatureNeedsIt(t *testing.T) {
	own := masters.NewPool(masters.Process, "")
	other := masters.NewPool(masters.Process, "")
	miniredis := masters.NewPool(embedded.Kind, "")
	run := live.Run{Scenario: chaos.Scenario{StepsMasterClock: true, NeedsReplica: true}}

	tests := []struct {
		name       string
		forClock   *masters.Pool // the fallback for clock jumps, or nil if none is needed
		forReplica *masters.Pool // the same for replication
		want       *masters.Pool
	}{
		{name: "no fallback", want: own},
		{name: "a fallback for clock jumps", forClock: other, want: other},
		{name: "a fallback for replication", forReplica: miniredis, want: miniredis},
		{name: "both, with miniredis for clock jumps", forClock: miniredis, forReplica: other, want: miniredis},
		{name: "both, with miniredis for replication", forClock: other, forReplica: miniredis, want: miniredis},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			f := fallbacks{pools: map[*feature]*masters.Pool{clockStep: tt.forClock, replication: tt.forReplica}}

			assert.Same(t, tt.want, f.poolFor(run, own))
		})
	}
}
