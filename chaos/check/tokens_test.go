package check

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/redlock"
)

// at returns a client's event at the given second. A token of 0 means that the event has none.
func at(second int, client string, kind chaos.Kind, token redlock.Token) chaos.Event {
	return chaos.Event{At: time.Duration(second) * time.Second, Actor: client, Kind: kind, Token: token}
}

// Tokens must be unique. They must also grow, unless a client asked before the other's grant.
func TestJudgeCountsTokenFaults(t *testing.T) {
	tests := []struct {
		name    string
		history chaos.History
		want    int
	}{
		{
			name: "one after the other",
			history: chaos.History{
				at(0, "1", chaos.Asked, 0),
				at(1, "1", chaos.Acquired, 3),
				at(2, "2", chaos.Asked, 0),
				at(3, "2", chaos.Acquired, 4),
			},
			want: 0,
		},
		{
			name: "equal tokens of overlapping grants",
			history: chaos.History{
				at(0, "1", chaos.Asked, 0),
				at(0, "2", chaos.Asked, 0),
				at(1, "1", chaos.Acquired, 3),
				at(2, "2", chaos.Acquired, 3),
			},
			want: 1,
		},
		{
			name: "smaller than an earlier token",
			history: chaos.History{
				at(0, "1", chaos.Asked, 0),
				at(1, "1", chaos.Acquired, 3),
				at(2, "2", chaos.Asked, 0),
				at(3, "2", chaos.Acquired, 2),
			},
			want: 1,
		},
		{
			name: "smaller than the token of an overlapping grant",
			history: chaos.History{
				at(0, "1", chaos.Asked, 0),
				at(0, "2", chaos.Asked, 0),
				at(1, "1", chaos.Acquired, 3),
				at(2, "2", chaos.Acquired, 2),
			},
			want: 0,
		},
		{
			name: "smaller than a token from between two requests of the client",
			history: chaos.History{
				at(0, "2", chaos.Asked, 0),
				at(1, "2", chaos.Denied, 0),
				at(2, "1", chaos.Asked, 0),
				at(3, "1", chaos.Acquired, 3),
				at(4, "2", chaos.Asked, 0),
				at(5, "2", chaos.Acquired, 2),
			},
			want: 1,
		},
		{
			name: "smaller than the client's own earlier token",
			history: chaos.History{
				at(0, "0", chaos.Asked, 0),
				at(0, "1", chaos.Asked, 0),
				at(1, "1", chaos.Acquired, 3),
				at(2, "1", chaos.Left, 0),
				at(3, "1", chaos.Asked, 0),
				at(4, "1", chaos.Acquired, 2),
			},
			want: 1,
		},
		{
			name: "smaller than a token that overlaps the client's second request",
			history: chaos.History{
				at(0, "2", chaos.Asked, 0),
				at(1, "2", chaos.Denied, 0),
				at(2, "1", chaos.Asked, 0),
				at(3, "2", chaos.Asked, 0),
				at(4, "1", chaos.Acquired, 3),
				at(5, "2", chaos.Acquired, 2),
			},
			want: 0,
		},
		{
			name: "equal to a token before the last one",
			history: chaos.History{
				at(0, "1", chaos.Acquired, 3),
				at(1, "2", chaos.Acquired, 4),
				at(2, "3", chaos.Acquired, 3),
			},
			want: 1,
		},
		{
			name:    "smaller, but no request was recorded",
			history: chaos.History{at(0, "1", chaos.Acquired, 3), at(1, "2", chaos.Acquired, 2)},
			want:    0,
		},
		{
			name:    "a holder uses its token",
			history: chaos.History{at(0, "1", chaos.Acquired, 3), at(1, "1", chaos.Read, 3)},
			want:    0,
		},
		{
			name: "a scheme without tokens",
			history: chaos.History{
				at(0, "1", chaos.Asked, 0),
				at(1, "1", chaos.Acquired, 0),
				at(2, "2", chaos.Asked, 0),
				at(3, "2", chaos.Acquired, 0),
			},
			want: 0,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			verdict := Judge(tt.history, Criteria{Guard: chaos.GuardCAS, Reached: true})

			assert.Equal(t, tt.want, verdict.TokenFaults)
			assert.Equal(t, chaos.Holds, verdict.Outcome, "optimistic locking does not rely on tokens")
		})
	}
}

func TestFalseRejectionsCountsRefusedTokensThatWereNotStale(t *testing.T) {
	tests := []struct {
		name    string
		history chaos.History
		want    int
	}{
		{
			name:    "superseded by a write",
			history: chaos.History{at(0, "2", chaos.Wrote, 2), at(1, "1", chaos.Refused, 1)},
			want:    0,
		},
		{
			name:    "superseded by a read",
			history: chaos.History{at(0, "2", chaos.Read, 2), at(1, "1", chaos.Refused, 1)},
			want:    0,
		},
		{
			name:    "superseded before a late read",
			history: chaos.History{at(0, "2", chaos.Wrote, 2), at(1, "1", chaos.Read, 1), at(2, "1", chaos.Refused, 1)},
			want:    0,
		},
		{
			name:    "the largest token",
			history: chaos.History{at(0, "1", chaos.Read, 1), at(1, "1", chaos.Refused, 1)},
			want:    1,
		},
		{
			name:    "the first operation",
			history: chaos.History{at(1, "1", chaos.Refused, 1)},
			want:    1,
		},
		{
			name:    "a larger token was refused, too",
			history: chaos.History{at(0, "2", chaos.Refused, 2), at(1, "1", chaos.Refused, 1)},
			want:    2,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Equal(t, tt.want, FalseRejections(tt.history))
		})
	}
}

func TestJudgeComparesTokensOnlyWithinASlotAndLetsReadersShareOne(t *testing.T) {
	// All of these grants have the same token.
	writer := at(1, "1", chaos.Acquired, 3)
	reader := writer
	reader.Reader = true
	inOtherSlot := writer
	inOtherSlot.Slot = 1

	tests := []struct {
		name       string
		first      chaos.Event
		second     chaos.Event
		wantFaults int
	}{
		{name: "two readers", first: reader, second: reader, wantFaults: 0},
		{name: "a writer after a reader", first: reader, second: writer, wantFaults: 1},
		{name: "a reader after a writer", first: writer, second: reader, wantFaults: 1},
		{name: "two slots", first: writer, second: inOtherSlot, wantFaults: 0},
		{name: "one slot", first: inOtherSlot, second: inOtherSlot, wantFaults: 1},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			tt.second.Actor = "2"

			assert.Equal(t, tt.wantFaults, tokenFaults(chaos.History{tt.first, tt.second}))
		})
	}
}
