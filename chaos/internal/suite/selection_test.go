//go:build unix

package suite

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
)

// If a lock is expected to hold under every guard, the suite runs it only without a guard and with
// full fencing, unless the user asks for that scenario or another guard.
func TestCellsLeaveOutGuardsThatHaveNothingToShow(t *testing.T) {
	tests := []struct {
		name     string
		sel      selection
		scenario string
		lock     string
		want     []chaos.Guard
	}{
		{
			name:     "the lock holds under every guard",
			scenario: "crash-aof",
			lock:     "redlock",
			want:     []chaos.Guard{chaos.NoGuard, chaos.GuardReadsWrites},
		},
		{
			name:     "the lock breaks without a guard",
			scenario: "gc-pause",
			lock:     "redlock",
			want:     chaos.Guards(),
		},
		{
			name:     "the lock's tokens break two guards",
			scenario: "delayed-restart",
			lock:     "single",
			want:     chaos.Guards(),
		},
		{
			name:     "the scenario is selected by name",
			sel:      selection{Options: Options{Scenario: "crash-aof"}},
			scenario: "crash-aof",
			lock:     "redlock",
			want:     chaos.Guards(),
		},
		{
			name:     "the guard is selected by name",
			sel:      selection{Options: Options{Guard: "cas"}},
			scenario: "crash-aof",
			lock:     "redlock",
			want:     []chaos.Guard{chaos.GuardCAS},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			tt.sel.All = true

			runs, err := tt.sel.cells()

			require.NoError(t, err)
			var guards []chaos.Guard
			for _, run := range runs {
				if run.Scenario.Name == tt.scenario && run.Scheme.Name == tt.lock {
					guards = append(guards, run.Guard)
				}
			}
			assert.Equal(t, tt.want, guards)
		})
	}
}
