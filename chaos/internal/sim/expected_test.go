package sim

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
)

func TestExpectedIsUnknownOutsideTheTable(t *testing.T) {
	tests := []struct {
		name   string
		scheme string
		fault  string
		guard  chaos.Guard
		want   chaos.Outcome
	}{
		{name: "in the table", scheme: "redlock", fault: "client-pause", guard: chaos.NoGuard, want: chaos.Breaks},
		{name: "unknown scheme", scheme: "other", fault: "client-pause", guard: chaos.NoGuard, want: chaos.Unknown},
		{name: "unknown fault", scheme: "redlock", fault: "other", guard: chaos.NoGuard, want: chaos.Unknown},
		{
			name:   "a guard that is not searched",
			scheme: "redlock",
			fault:  "client-pause",
			guard:  chaos.GuardMark,
			want:   chaos.Unknown,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Equal(t, tt.want, Expected(tt.scheme, tt.fault, tt.guard))
		})
	}
}

// A guard with holders hides a repeated token, so only the verdict's count of such tokens reveals a
// bug in them. The search may overlook that count under no other fault, and for no stronger quorum.
func TestSearchExcusesARepeatedTokenOnlyAfterAWrongClockAndDataLoss(t *testing.T) {
	const seeds = 200
	for _, fault := range Faults() {
		for seed := range uint64(seeds) {
			plan := Cell{Scheme: schemeNamed(t, "redlock"), Fault: fault, Guard: chaos.GuardReadsWrites}.Draw(seed)

			excused := plan.hasWrongClockAndDataLoss() && !plan.Bare
			require.Equal(t, fault.Name == lostMemoryAndClock.Name, excused, plan.Replay())
		}
	}
	for _, strict := range []string{"redlock-six", "redlock-four-of-five", "redlock/4", "redlock-shared", "single"} {
		assert.False(t, schemeNamed(t, strict).MayRepeatTokens(chaos.GuardReadsWrites), strict)
	}
	assert.False(t, schemeNamed(t, "redlock").MayRepeatTokens(chaos.GuardWrites))
}
