package check

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
)

// Tokens must be unique. A token must also be larger than every token that was granted before its
// client asked for the lock.
func TestJudgeCountsTokenFaults(t *testing.T) {
	tests := []struct {
		name    string
		history chaos.History
		want    int
	}{
		{
			name: "one after the other",
			history: chaos.History{
				{At: 0, Actor: "1", Kind: chaos.Asked},
				{At: 1 * time.Second, Actor: "1", Kind: chaos.Acquired, Token: 3},
				{At: 2 * time.Second, Actor: "2", Kind: chaos.Asked},
				{At: 3 * time.Second, Actor: "2", Kind: chaos.Acquired, Token: 4},
			},
			want: 0,
		},
		{
			name: "equal tokens of overlapping grants",
			history: chaos.History{
				{At: 0, Actor: "1", Kind: chaos.Asked},
				{At: 0, Actor: "2", Kind: chaos.Asked},
				{At: 1 * time.Second, Actor: "1", Kind: chaos.Acquired, Token: 3},
				{At: 2 * time.Second, Actor: "2", Kind: chaos.Acquired, Token: 3},
			},
			want: 1,
		},
		{
			name: "smaller than an earlier token",
			history: chaos.History{
				{At: 0, Actor: "1", Kind: chaos.Asked},
				{At: 1 * time.Second, Actor: "1", Kind: chaos.Acquired, Token: 3},
				{At: 2 * time.Second, Actor: "2", Kind: chaos.Asked},
				{At: 3 * time.Second, Actor: "2", Kind: chaos.Acquired, Token: 2},
			},
			want: 1,
		},
		{
			// Client 2 asked before client 1 got its token, so the tokens may be in either order.
			name: "smaller than the token of an overlapping grant",
			history: chaos.History{
				{At: 0, Actor: "1", Kind: chaos.Asked},
				{At: 0, Actor: "2", Kind: chaos.Asked},
				{At: 1 * time.Second, Actor: "1", Kind: chaos.Acquired, Token: 3},
				{At: 2 * time.Second, Actor: "2", Kind: chaos.Acquired, Token: 2},
			},
			want: 0,
		},
		{
			// Only client 2's latest request counts, and it follows the grant of token 3.
			name: "smaller than a token from between two requests of the client",
			history: chaos.History{
				{At: 0, Actor: "2", Kind: chaos.Asked},
				{At: 1 * time.Second, Actor: "2", Kind: chaos.Denied},
				{At: 2 * time.Second, Actor: "1", Kind: chaos.Asked},
				{At: 3 * time.Second, Actor: "1", Kind: chaos.Acquired, Token: 3},
				{At: 4 * time.Second, Actor: "2", Kind: chaos.Asked},
				{At: 5 * time.Second, Actor: "2", Kind: chaos.Acquired, Token: 2},
			},
			want: 1,
		},
		{
			// Client 0's pending request must not excuse client 1's token.
			name: "smaller than the client's own earlier token",
			history: chaos.History{
				{At: 0, Actor: "0", Kind: chaos.Asked},
				{At: 0, Actor: "1", Kind: chaos.Asked},
				{At: 1 * time.Second, Actor: "1", Kind: chaos.Acquired, Token: 3},
				{At: 2 * time.Second, Actor: "1", Kind: chaos.Left},
				{At: 3 * time.Second, Actor: "1", Kind: chaos.Asked},
				{At: 4 * time.Second, Actor: "1", Kind: chaos.Acquired, Token: 2},
			},
			want: 1,
		},
		{
			name: "smaller than a token that overlaps the client's second request",
			history: chaos.History{
				{At: 0, Actor: "2", Kind: chaos.Asked},
				{At: 1 * time.Second, Actor: "2", Kind: chaos.Denied},
				{At: 2 * time.Second, Actor: "1", Kind: chaos.Asked},
				{At: 3 * time.Second, Actor: "2", Kind: chaos.Asked},
				{At: 4 * time.Second, Actor: "1", Kind: chaos.Acquired, Token: 3},
				{At: 5 * time.Second, Actor: "2", Kind: chaos.Acquired, Token: 2},
			},
			want: 0,
		},
		{
			name: "equal to a token before the last one",
			history: chaos.History{
				{At: 0, Actor: "1", Kind: chaos.Acquired, Token: 3},
				{At: 1 * time.Second, Actor: "2", Kind: chaos.Acquired, Token: 4},
				{At: 2 * time.Second, Actor: "3", Kind: chaos.Acquired, Token: 3},
			},
			want: 1,
		},
		{
			// Without a request, nothing shows that client 2 asked after the first grant.
			name: "smaller, but no request was recorded",
			history: chaos.History{
				{At: 0, Actor: "1", Kind: chaos.Acquired, Token: 3},
				{At: 1 * time.Second, Actor: "2", Kind: chaos.Acquired, Token: 2},
			},
			want: 0,
		},
		{
			name: "a holder uses its token",
			history: chaos.History{
				{At: 0, Actor: "1", Kind: chaos.Acquired, Token: 3},
				{At: 1 * time.Second, Actor: "1", Kind: chaos.Read, Token: 3},
			},
			want: 0,
		},
		{
			name: "a scheme without tokens",
			history: chaos.History{
				{At: 0, Actor: "1", Kind: chaos.Asked},
				{At: 1 * time.Second, Actor: "1", Kind: chaos.Acquired},
				{At: 2 * time.Second, Actor: "2", Kind: chaos.Asked},
				{At: 3 * time.Second, Actor: "2", Kind: chaos.Acquired},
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

// A token is stale, or superseded, once the resource has accepted a larger one. A refusal of any
// other token is a false rejection.
func TestFalseRejectionsCountsRefusedTokensThatWereNotStale(t *testing.T) {
	tests := []struct {
		name    string
		history chaos.History
		want    int
	}{
		{
			name: "superseded by a write",
			history: chaos.History{
				{At: 0, Actor: "2", Kind: chaos.Wrote, Token: 2},
				{At: 1 * time.Second, Actor: "1", Kind: chaos.Refused, Token: 1},
			},
			want: 0,
		},
		{
			name: "superseded by a read",
			history: chaos.History{
				{At: 0, Actor: "2", Kind: chaos.Read, Token: 2},
				{At: 1 * time.Second, Actor: "1", Kind: chaos.Refused, Token: 1},
			},
			want: 0,
		},
		{
			name: "superseded before a late read",
			history: chaos.History{
				{At: 0, Actor: "2", Kind: chaos.Wrote, Token: 2},
				{At: 1 * time.Second, Actor: "1", Kind: chaos.Read, Token: 1},
				{At: 2 * time.Second, Actor: "1", Kind: chaos.Refused, Token: 1},
			},
			want: 0,
		},
		{
			name: "the largest token",
			history: chaos.History{
				{At: 0, Actor: "1", Kind: chaos.Read, Token: 1},
				{At: 1 * time.Second, Actor: "1", Kind: chaos.Refused, Token: 1},
			},
			want: 1,
		},
		{
			name: "the first operation",
			history: chaos.History{
				{At: 1 * time.Second, Actor: "1", Kind: chaos.Refused, Token: 1},
			},
			want: 1,
		},
		{
			name: "a larger token was refused, too",
			history: chaos.History{
				{At: 0, Actor: "2", Kind: chaos.Refused, Token: 2},
				{At: 1 * time.Second, Actor: "1", Kind: chaos.Refused, Token: 1},
			},
			want: 2,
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
	writer := chaos.Event{At: 1 * time.Second, Actor: "1", Kind: chaos.Acquired, Token: 3}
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
			second := tt.second
			second.Actor = "2"

			faults := tokenFaults(chaos.History{tt.first, second})

			assert.Equal(t, tt.wantFaults, faults)
		})
	}
}

func TestFalseRejectionsSparesOnlyTheSecondHolderOfAToken(t *testing.T) {
	refused := func(client string) chaos.History {
		return chaos.History{{Actor: "1", Kind: chaos.Read, Token: 7}, {Actor: client, Kind: chaos.Refused, Token: 7}}
	}

	assert.Equal(t, 1, FalseRejections(refused("1")))
	assert.Zero(t, FalseRejections(refused("2")))
}
