package check

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
)

// A wait counts only while no client holds the lock, and only if it ends with a grant or with a
// client giving up. A wait that ends in a denial is discarded.
func TestEachUnheldMeasuresTheWaitsForAFreeLock(t *testing.T) {
	tests := []struct {
		name    string
		history chaos.History
		want    time.Duration
	}{
		{
			name: "a client waits for a holder",
			history: chaos.History{
				{At: 0, Actor: "1", Kind: chaos.Asked},
				{At: 1 * time.Second, Actor: "1", Kind: chaos.Acquired},
				{At: 2 * time.Second, Actor: "2", Kind: chaos.Asked},
				{At: 9 * time.Second, Actor: "1", Kind: chaos.Left},
				{At: 10 * time.Second, Actor: "2", Kind: chaos.Acquired},
			},
			want: time.Second, // from 0 to 1 s, and again from 9 to 10 s
		},
		{
			name: "no client waits",
			history: chaos.History{
				{At: 0, Actor: "1", Kind: chaos.Asked},
				{At: 1 * time.Second, Actor: "1", Kind: chaos.Acquired},
				{At: 2 * time.Second, Actor: "1", Kind: chaos.Left},
				{At: 9 * time.Second, Actor: "2", Kind: chaos.Asked},
				{At: 9 * time.Second, Actor: "2", Kind: chaos.Acquired},
			},
			want: time.Second, // from 0 to 1 s; the lock is free from 2 to 9 s, but has no waiter
		},
		{
			name: "no client gets the lock",
			history: chaos.History{
				{At: 0, Actor: "1", Kind: chaos.Asked},
				{At: 5 * time.Second, Actor: "2", Kind: chaos.Asked},
				{At: 9 * time.Second, Actor: "2", Kind: chaos.GaveUp},
			},
			want: 9 * time.Second,
		},
		{
			name: "one of two holders leaves",
			history: chaos.History{
				{At: 0, Actor: "1", Kind: chaos.Acquired},
				{At: 0, Actor: "2", Kind: chaos.Acquired},
				{At: 1 * time.Second, Actor: "3", Kind: chaos.Asked},
				{At: 2 * time.Second, Actor: "1", Kind: chaos.Left},
				{At: 8 * time.Second, Actor: "2", Kind: chaos.Left},
				{At: 9 * time.Second, Actor: "3", Kind: chaos.Acquired},
			},
			want: time.Second, // from 8 to 9 s
		},
		{
			name: "a client asks again after a refusal",
			history: chaos.History{
				{At: 0, Actor: "1", Kind: chaos.Asked},
				{At: 1 * time.Second, Actor: "1", Kind: chaos.Denied},
				{At: 5 * time.Second, Actor: "1", Kind: chaos.Asked},
				{At: 9 * time.Second, Actor: "1", Kind: chaos.Acquired},
			},
			want: 4 * time.Second, // from 5 to 9 s
		},
		{
			name: "a denied attempt",
			history: chaos.History{
				{At: 0, Actor: "1", Kind: chaos.Asked},
				{At: 1 * time.Second, Actor: "1", Kind: chaos.Denied},
				{At: 8 * time.Second, Actor: "2", Kind: chaos.Asked},
				{At: 9 * time.Second, Actor: "2", Kind: chaos.Acquired},
			},
			want: time.Second, // from 8 to 9 s
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var longest time.Duration

			eachUnheld(tt.history, func(d time.Duration, _ bool) { longest = max(longest, d) })

			assert.Equal(t, tt.want, longest)
		})
	}
}

// A dead holder's lock "lingers" if clients then wait for more than one lease, here 3 s, while no
// living client holds the lock. Each delay in a history counts from the previous event.
func TestJudgeCountsLocksOfDeadClientsThatOutlastTheLease(t *testing.T) {
	const (
		lease      = 3 * time.Second
		holderDies = "client 1 asks, client 1 acquires, client 2 asks, after 9s client 1 dies"
	)

	tests := []struct {
		name          string
		events        string // see parseEvents
		wantLingering int
		wantOutcome   chaos.Outcome
	}{
		{
			name:          "free after exactly one lease",
			events:        holderDies + ", after 3s client 2 acquires",
			wantLingering: 0,
			wantOutcome:   chaos.Holds,
		},
		{
			name:          "free just after the lease",
			events:        holderDies + ", after 3s1ns client 2 acquires",
			wantLingering: 1,
			wantOutcome:   chaos.Breaks,
		},
		{
			name:          "never free",
			events:        holderDies + ", after 9s client 2 gives up",
			wantLingering: 1,
			wantOutcome:   chaos.Breaks,
		},
		{
			// Client 2 waits for 4 s in total, because client 3's death does not restart its wait.
			name:          "a waiter dies after the holder",
			events:        holderDies + ", client 3 asks, after 2s client 3 dies, after 2s client 2 acquires",
			wantLingering: 1,
			wantOutcome:   chaos.Breaks,
		},
		{
			// Client 3 waits for only 2 s, but client 2 has waited for 4 s by then.
			name:          "a second waiter arrives",
			events:        holderDies + ", after 2s client 3 asks, after 2s client 3 acquires",
			wantLingering: 1,
			wantOutcome:   chaos.Breaks,
		},
		{
			// No client is waiting during the 9 s, and client 3 then waits for only 1 s.
			name:          "the only waiter dies",
			events:        holderDies + ", after 1s client 2 dies, after 9s client 3 asks, after 1s client 3 acquires",
			wantLingering: 0,
			wantOutcome:   chaos.Holds,
		},
		{
			name: "the next holder dies too",
			events: holderDies + ", after 4s client 2 acquires, client 3 asks, client 2 dies, " +
				"after 4s client 3 acquires",
			wantLingering: 2,
			wantOutcome:   chaos.Breaks,
		},
		{
			// Client 3 waits for 4 s, but after a release and not after a death.
			name: "the next holder releases",
			events: holderDies + ", after 1s client 2 acquires, client 3 asks, client 2 releases, " +
				"after 4s client 3 acquires",
			wantLingering: 0,
			wantOutcome:   chaos.Holds,
		},
		{
			name:          "no client waits at first",
			events:        "client 1 acquires, client 1 dies, after 9s client 2 asks, after 1s client 2 acquires",
			wantLingering: 0,
			wantOutcome:   chaos.Holds,
		},
		{
			name:          "only a waiter dies",
			events:        "client 1 asks, client 2 asks, client 1 dies, after 4s client 2 acquires",
			wantLingering: 0,
			wantOutcome:   chaos.Holds,
		},
		{
			name: "a client dies after its release",
			events: "client 1 acquires, client 2 asks, client 1 releases, client 1 dies, " +
				"after 4s client 2 acquires",
			wantLingering: 0,
			wantOutcome:   chaos.Holds,
		},
		{
			name: "another reader holds the lock",
			events: "client 1 acquires as a reader, client 2 acquires as a reader, " +
				"client 1 dies, client 3 asks as a reader, after 4s client 3 acquires as a reader",
			wantLingering: 0,
			wantOutcome:   chaos.Holds,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			history := parseEvents(t, tt.events)

			verdict := Judge(history, Criteria{Reached: true, Lease: lease})
			withoutLease := Judge(history, Criteria{Reached: true})

			assert.Equal(t, tt.wantLingering, verdict.Lingering)
			assert.Equal(t, tt.wantOutcome, verdict.Outcome)
			assert.Zero(t, withoutLease.Lingering, "without a lease, there is no deadline")
		})
	}
}
