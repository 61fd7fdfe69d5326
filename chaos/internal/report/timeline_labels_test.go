package report

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/report/internal/histories"
)

// labelsOf returns the text of a timeline's labels with the given classes, or of all its labels.
func labelsOf(l timeline, classes ...string) (texts []string) {
	for _, row := range l.Rows {
		for _, cell := range row.Cells {
			for _, label := range cell.Labels {
				if len(classes) == 0 || slices.Contains(classes, label.Class) {
					texts = append(texts, label.Text)
				}
			}
		}
	}
	return texts
}

func TestTimelineLabelsWhatDecidesARun(t *testing.T) {
	const refusal = "refused: token #1 is smaller than #2"
	tests := []struct {
		scenario string
		want     []string
	}{
		{scenario: "gc-pause", want: []string{"paused", "lease expires", "resumes", refusal}},
		{scenario: "delayed-write", want: []string{
			"sends a write, which the network delays", "cannot reach masters A, B, C, D, E to extend its lease",
			"client 1's write arrives", refusal,
		}},
		{scenario: "pause-in-acquire", want: []string{
			"paused while acquiring", "refuses the grant: its lease has already expired",
		}},
		{scenario: "clock-jump", want: []string{
			"cannot reach masters D, E", "cannot reach masters A, B", "clock jumps +8s: the lock's key expires early", refusal,
		}},
		{scenario: "crash-no-persistence", want: []string{"killed", "restarts empty, without the lock's key"}},
		{scenario: "flush", want: []string{"runs FLUSHALL: the lock's key is lost", refusal}},
		{scenario: "failover-after-wrong-clock", want: []string{
			"clock jumps +6m40s", "clock jumps -6m40s", "fails over to its replica: the lock's key is lost",
			"two holders, same token", "refused: another holder has used token #2",
		}},
		{scenario: "bare-token", want: []string{"two holders, same token", "accepted: same token"}},
	}
	for _, tt := range tests {
		t.Run(tt.scenario, func(t *testing.T) {
			history := histories.Simulated(t, tt.scenario, "redlock", chaos.GuardReadsWrites)

			picture := newTimeline(history, chaos.GuardReadsWrites)

			assert.Subset(t, labelsOf(picture), tt.want)
		})
	}
}

func TestTimelineExplainsARefusalWithTheTokenThatTheGuardCompared(t *testing.T) {
	history := chaos.History{
		{Actor: "2", Kind: chaos.Wrote, Token: 2},
		{Actor: "3", Kind: chaos.Read, Token: 3},
		{Actor: "4", Kind: chaos.Wrote, Token: 4, Slot: 1},
		{Actor: "1", Kind: chaos.Refused, Op: chaos.Wrote, Token: 1},
	}

	for guard, want := range map[chaos.Guard]string{
		chaos.GuardWrites:      "refused: token 1 is smaller than 2",
		chaos.GuardReadsWrites: "refused: token 1 is smaller than 3",
		chaos.GuardCAS:         "refused",
		chaos.GuardMark:        "refused",
	} {
		assert.Equal(t, []string{want}, labelsOf(newTimeline(history, guard)), guard.Label())
	}
}

func TestTimelineDrawsADelayedWriteFromItsSendingToItsArrival(t *testing.T) {
	history := histories.Simulated(t, "delayed-write", "redlock", chaos.NoGuard)

	rows := newTimeline(history, chaos.NoGuard).Rows

	sent := slices.IndexFunc(rows, func(r timelineRow) bool { return r.Flight != nil })
	require.NotEqual(t, -1, sent, "history:\n%v", history)
	assert.Equal(t, []segment{{Kind: "lease"}}, rows[sent].Cells[0].Bars, "client 1 sends during its lease")
	arrival := rows[sent+rows[sent].Flight.Rows].Cells
	assert.Equal(t, "write 1", arrival[len(arrival)-1].Text)
	assert.Empty(t, arrival[0].Wire, "client 1 sends nothing when its write arrives")
}

func TestTimelineDrawsNoArrowUnlessBothItsEndsWereRecorded(t *testing.T) {
	sent := chaos.Event{Actor: "1", Kind: chaos.Began, Fault: chaos.FaultPacket, FaultName: "late-write"}
	delivered := chaos.Event{Actor: "1", Kind: chaos.Ended, Fault: chaos.FaultPacket, FaultName: "late-write"}
	wrote := chaos.Event{Actor: "1", Kind: chaos.Wrote}

	for name, history := range map[string]chaos.History{
		"no delivery": {sent, wrote},
		"no arrival":  {sent, delivered},
	} {
		assert.False(t, newTimeline(history, chaos.NoGuard).Delays, name)
	}
}
