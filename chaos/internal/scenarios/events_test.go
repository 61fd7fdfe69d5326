package scenarios_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
)

// Pictures are drawn from the fields of events, so the fields must say what decided a run.
func TestEventsRecordWhatDecidesARunWithoutTheirText(t *testing.T) {
	tests := []struct {
		name, scenario string
		want           chaos.Event
	}{
		{
			name: "a partition names its masters", scenario: "clock-jump",
			want: chaos.Event{Actor: "1", Kind: chaos.Began, Fault: chaos.FaultPartition, FaultName: "cut", Peers: "D, E"},
		},
		{
			name: "a clock jump expires the key", scenario: "clock-jump",
			want: chaos.Event{
				Actor: "C", Kind: chaos.Began, Fault: chaos.FaultClock, FaultName: "clock", Amount: 8 * time.Second, KeyLost: true,
			},
		},
		{
			name: "a clock jump finds no key", scenario: "failover-after-wrong-clock",
			want: chaos.Event{Actor: "C", Kind: chaos.Began, Fault: chaos.FaultClock, FaultName: "clock", Amount: 400 * time.Second},
		},
		{
			name: "a failover loses the key", scenario: "failover-after-wrong-clock",
			want: chaos.Event{Actor: "C", Kind: chaos.Began, Fault: chaos.FaultKill, FaultName: "forget", KeyLost: true},
		},
		{
			name: "a master restarts empty", scenario: "crash-no-persistence",
			want: chaos.Event{Actor: "C", Kind: chaos.Ended, Fault: chaos.FaultKill, FaultName: "amnesia"},
		},
		{
			name: "a master restarts with its data", scenario: "crash-aof",
			want: chaos.Event{Actor: "C", Kind: chaos.Ended, Fault: chaos.FaultKill, FaultName: "restart"},
		},
		{
			name: "a client refuses a late grant", scenario: "pause-in-acquire",
			want: chaos.Event{Actor: "1", Kind: chaos.Denied, TooLate: true},
		},
		{
			name: "a client finds the lock held", scenario: "crash-aof",
			want: chaos.Event{Actor: "2", Kind: chaos.Denied},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			history, _ := mustRun(t, tt.scenario, "redlock", chaos.NoGuard)

			for i := range history {
				history[i].At, history[i].Text = 0, ""
			}
			assert.Contains(t, history, tt.want)
		})
	}
}

func TestPartitionNamesItsMastersOnce(t *testing.T) {
	history, _ := mustRun(t, "clock-jump", "redlock", chaos.NoGuard)

	i := slices.IndexFunc(history, func(e chaos.Event) bool { return e.Peers == "D, E" })
	require.NotEqual(t, -1, i, "history:\n%v", history)
	assert.Equal(t, 1, strings.Count(history[i].Describe(), "D, E"), history[i].Describe())
}
