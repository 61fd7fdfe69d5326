package check

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
)

func TestLongestUnheldMeasuresTheLongestWaitForAFreeLock(t *testing.T) {
	tests := []struct {
		name    string
		history chaos.History
		want    time.Duration
	}{
		{
			name: "a client waits for a holder",
			history: chaos.History{
				at(0, "1", chaos.Asked, 0),
				at(1, "1", chaos.Acquired, 0),
				at(2, "2", chaos.Asked, 0),
				at(9, "1", chaos.Left, 0),
				at(10, "2", chaos.Acquired, 0),
			},
			want: time.Second,
		},
		{
			name: "no client waits",
			history: chaos.History{
				at(0, "1", chaos.Asked, 0),
				at(1, "1", chaos.Acquired, 0),
				at(2, "1", chaos.Left, 0),
				at(9, "2", chaos.Asked, 0),
				at(9, "2", chaos.Acquired, 0),
			},
			want: time.Second,
		},
		{
			name: "no client gets the lock",
			history: chaos.History{
				at(0, "1", chaos.Asked, 0),
				at(5, "2", chaos.Asked, 0),
				at(9, "2", chaos.GaveUp, 0),
			},
			want: 9 * time.Second,
		},
		{
			name: "one of two holders leaves",
			history: chaos.History{
				at(0, "1", chaos.Acquired, 0),
				at(0, "2", chaos.Acquired, 0),
				at(1, "3", chaos.Asked, 0),
				at(2, "1", chaos.Left, 0),
				at(8, "2", chaos.Left, 0),
				at(9, "3", chaos.Acquired, 0),
			},
			want: time.Second,
		},
		{
			name: "a client asks again after a refusal",
			history: chaos.History{
				at(0, "1", chaos.Asked, 0),
				at(1, "1", chaos.Denied, 0),
				at(5, "1", chaos.Asked, 0),
				at(9, "1", chaos.Acquired, 0),
			},
			want: 4 * time.Second,
		},
		{
			name: "a denied attempt",
			history: chaos.History{
				at(0, "1", chaos.Asked, 0),
				at(1, "1", chaos.Denied, 0),
				at(8, "2", chaos.Asked, 0),
				at(9, "2", chaos.Acquired, 0),
			},
			want: time.Second,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Equal(t, tt.want, LongestUnheld(tt.history))
		})
	}
}

func TestJudgeCountsLocksOfDeadClientsThatOutlastTheLease(t *testing.T) {
	const (
		lease = 3 * time.Second
		death = "0 1 asks, 0 1 gets, 0 2 asks, 9s 1 dies" // the holder dies while client 2 waits
	)

	tests := []struct {
		name   string
		events string // "DELAY CLIENT VERB", as parseEvents describes
		want   int
	}{
		{name: "free after exactly one lease", events: death + ", 3s 2 gets", want: 0},
		{name: "free just after the lease", events: death + ", 3s1ns 2 gets", want: 1},
		{name: "never free", events: death + ", 9s 2 quits", want: 1},
		{name: "a waiter dies after the holder", events: death + ", 0 3 asks, 2s 3 dies, 2s 2 gets", want: 1},
		{name: "a second waiter arrives", events: death + ", 2s 3 asks, 2s 3 gets", want: 1},
		{name: "the only waiter dies", events: death + ", 1s 2 dies, 9s 3 asks, 1s 3 gets", want: 0},
		{name: "the next holder dies too", events: death + ", 4s 2 gets, 0 3 asks, 0 2 dies, 4s 3 gets", want: 2},
		{name: "the next holder releases", events: death + ", 1s 2 gets, 0 3 asks, 0 2 leaves, 4s 3 gets", want: 0},
		{name: "no client waits at first", events: "0 1 gets, 0 1 dies, 9s 2 asks, 1s 2 gets", want: 0},
		{name: "only a waiter dies", events: "0 1 asks, 0 2 asks, 0 1 dies, 4s 2 gets", want: 0},
		{name: "a client dies after its release", events: "0 1 gets, 0 2 asks, 0 1 leaves, 0 1 dies, 4s 2 gets", want: 0},
		{
			name:   "another reader holds the lock",
			events: "0 1 gets reader, 0 2 gets reader, 0 1 dies, 0 3 asks reader, 4s 3 gets reader",
			want:   0,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			history := parseEvents(t, tt.events)
			wantOutcome := chaos.Holds
			if tt.want > 0 {
				wantOutcome = chaos.Breaks
			}

			verdict := Judge(history, Criteria{Reached: true, Lease: lease})
			withoutLease := Judge(history, Criteria{Reached: true})

			assert.Equal(t, tt.want, verdict.Lingering)
			assert.Equal(t, wantOutcome, verdict.Outcome)
			assert.Zero(t, withoutLease.Lingering, "without a lease, there is no deadline")
		})
	}
}
