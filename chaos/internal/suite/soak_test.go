//go:build unix

package suite

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
)

func TestExpectedOfSoakFollowsTheSimulation(t *testing.T) {
	tests := []struct {
		guard chaos.Guard
		want  chaos.Outcome
	}{
		{guard: chaos.NoGuard, want: chaos.Breaks},
		{guard: chaos.GuardWrites, want: chaos.Breaks},
		{guard: chaos.GuardReadsWrites, want: chaos.Holds},
		{guard: chaos.GuardCAS, want: chaos.Holds},
		{guard: chaos.GuardMark, want: chaos.Holds},
	}
	for _, tt := range tests {
		t.Run(string(tt.guard), func(t *testing.T) {
			assert.Equal(t, tt.want, ExpectedOfSoak("redlock", tt.guard))
			assert.Equal(t, tt.want, ExpectedOfSoak("redlock-watchdog", tt.guard))
			assert.Equal(t, tt.want, ExpectedOfSoak("redlock-drift", tt.guard))
		})
	}
}

func TestExpectedOfSoakNeedsCASOrAMarkForALockWithoutTokens(t *testing.T) {
	for _, scheme := range []string{"redlock-naive", "redlock-published"} {
		for _, guard := range chaos.AllGuards() {
			holds := ExpectedOfSoak(scheme, guard) == chaos.Holds

			assert.Equal(t, guard == chaos.GuardCAS || guard == chaos.GuardMark, holds, "%s with guard %s", scheme, guard)
		}
	}
}
