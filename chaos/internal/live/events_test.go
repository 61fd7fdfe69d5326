package live_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/testing/kindstest"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
)

// The report draws its timelines from the fields of events, so real masters must fill them in as
// the simulation does.
func TestEventsRecordWhatDecidesARunOnEachKind(t *testing.T) {
	tests := []struct {
		scenario     string
		needsReplica bool
		stepsClock   bool
		want         chaos.History
	}{
		{scenario: "delayed-write", want: chaos.History{
			{Actor: "1", Kind: chaos.Began, Fault: chaos.FaultPacket, FaultName: "late-write"},
			{Actor: "1", Kind: chaos.Ended, Fault: chaos.FaultPacket, FaultName: "late-write"},
		}},
		{scenario: "pause-in-acquire", want: chaos.History{{Actor: "1", Kind: chaos.Denied, TooLate: true}}},
		{scenario: "clock-jump", stepsClock: true, want: chaos.History{
			{Actor: "1", Kind: chaos.Began, Fault: chaos.FaultPartition, FaultName: "cut", Peers: "D, E"},
			{Actor: "C", Kind: chaos.Began, Fault: chaos.FaultClock, FaultName: "clock", Amount: 8 * time.Second, KeyLost: true},
		}},
		{scenario: "crash-no-persistence", want: chaos.History{
			{Actor: "C", Kind: chaos.Ended, Fault: chaos.FaultKill, FaultName: "amnesia"},
		}},
		{scenario: "failover-after-wrong-clock", needsReplica: true, stepsClock: true, want: chaos.History{
			{Actor: "C", Kind: chaos.Began, Fault: chaos.FaultClock, FaultName: "clock", Amount: 400 * time.Second},
			{Actor: "C", Kind: chaos.Began, Fault: chaos.FaultKill, FaultName: "forget", KeyLost: true},
		}},
	}
	kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) {
		pool := masterstest.NewPool(t, c.Kind)
		for _, tt := range tests {
			if tt.needsReplica && c.Kind == embedded.Kind {
				continue
			}
			t.Run(tt.scenario, func(t *testing.T) {
				if tt.stepsClock {
					masterstest.NeedClock(t, c.Kind)
				}

				result := runScenario(t, pool, tt.scenario, "redlock", chaos.NoGuard)

				require.NoError(t, result.Err, describe(result))
				for i := range result.History {
					result.History[i].At, result.History[i].Text = 0, ""
				}
				assert.Subset(t, result.History, tt.want)
			})
		}
	})
}
