package sim

import (
	"testing"

	"github.com/stretchr/testify/assert"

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
