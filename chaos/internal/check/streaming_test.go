package check

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/redlock"
)

// A StreamingVerdict counts failures event by event, while Judge needs the whole history.
// StreamingVerdict.Damage is the total of corrupting writes, tokens that two grants shared, and
// clients that gave up.

func TestStreamingVerdictAgreesWithJudge(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		guard := rapid.SampledFrom(chaos.Guards()).Draw(t, "guard")
		history := drawIncrements(t, guard)
		want := Judge(history, Criteria{Guard: guard, Reached: true})

		got := stream(history, guard)

		got.Outcome = want.Outcome // a streaming verdict has no outcome
		require.Equal(t, want, got.Verdict, "history:\n%v", history)
		require.Zero(t, got.Shared, "every read has its own token; history:\n%v", history)
		if want.Outcome == chaos.Breaks {
			require.Positive(t, got.Damage(), "history:\n%v", history)
		} else {
			require.Zero(t, got.Damage(), "history:\n%v", history)
		}
	})
}

// stream adds each event to a new StreamingVerdict.
func stream(history chaos.History, guard chaos.Guard) (verdict StreamingVerdict) {
	for _, e := range history {
		verdict.Add(e, guard)
	}
	return verdict
}

// drawIncrements generates the history of three clients that increment a register. Their reads and
// writes interleave at random, and each read has a new, larger token.
func drawIncrements(t *rapid.T, guard chaos.Guard) (history chaos.History) {
	register := chaos.NewRegister(chaos.NewMemory(guard, 0), func(e chaos.Event) { history = append(history, e) })
	type increment struct {
		token redlock.Token
		base  chaos.Snapshot
	}
	pending := map[string]increment{} // by client

	for i := range rapid.IntRange(1, 30).Draw(t, "operations") {
		client := rapid.SampledFrom([]string{"1", "2", "3"}).Draw(t, "client")
		if inc, hasRead := pending[client]; hasRead {
			register.Write(chaos.Caller{Client: client, Token: inc.token}, inc.base, inc.base.Value+1) // the history records any refusal
			delete(pending, client)
			continue
		}
		token := redlock.Token(i + 1)
		base, err := register.Read(chaos.Caller{Client: client, Token: token})
		if err == nil {
			pending[client] = increment{token: token, base: base}
		}
	}
	return history
}

func TestStreamingVerdictCountsSharedTokens(t *testing.T) {
	history := chaos.History{
		{Actor: "1", Kind: chaos.Read, Token: 7},
		{Actor: "2", Kind: chaos.Read, Token: 7},
		{Actor: "3", Kind: chaos.Read, Token: 8},
	}

	verdict := stream(history, chaos.GuardReadsWrites)

	assert.Equal(t, 1, verdict.Shared)
	assert.Equal(t, 1, verdict.Damage())
}

func TestStreamingVerdictCountsDamage(t *testing.T) {
	read := func(token redlock.Token) chaos.Event { return chaos.Event{Kind: chaos.Read, Token: token} }
	wrote := chaos.Event{Kind: chaos.Wrote, Value: 1}
	lost := chaos.Event{Kind: chaos.Wrote, Value: 1, Lost: true}

	tests := []struct {
		name    string
		history chaos.History
		guard   chaos.Guard
		want    int
	}{
		{
			// This guard may accept a delayed read with a stale token, so reads are not compared.
			name:    "a shared token, reads not guarded",
			history: chaos.History{read(7), read(7)},
			guard:   chaos.GuardWrites,
			want:    0,
		},
		{name: "reads without tokens", history: chaos.History{read(0), read(0)}, guard: chaos.GuardReadsWrites, want: 0},
		{name: "a lost update", history: chaos.History{lost}, guard: chaos.NoGuard, want: 1},
		{name: "a repeated value", history: chaos.History{wrote, wrote}, guard: chaos.NoGuard, want: 1},
		{
			name:    "a write that is both repeated and lost counts once",
			history: chaos.History{wrote, lost},
			guard:   chaos.NoGuard,
			want:    1,
		},
		{name: "a client gives up", history: chaos.History{{Kind: chaos.GaveUp}}, guard: chaos.NoGuard, want: 1},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			verdict := stream(tt.history, tt.guard)

			assert.Equal(t, tt.want, verdict.Damage())
		})
	}
}

func TestStreamingVerdictCountsOperations(t *testing.T) {
	history := chaos.History{
		{Kind: chaos.Read, Token: 8},
		{Kind: chaos.Read, Token: 7},
		{Kind: chaos.Wrote, Token: 8, Value: 1},
		{Kind: chaos.Refused, Op: chaos.Read, Token: 9},
		{Kind: chaos.Refused, Op: chaos.Read},
		{Kind: chaos.Refused, Op: chaos.Wrote},
	}

	verdict := stream(history, chaos.GuardWrites)

	assert.Equal(t, 2, verdict.Reads)
	assert.Equal(t, 1, verdict.Writes)
	assert.Equal(t, 2, verdict.RefusedReads)
	assert.Equal(t, redlock.Token(8), verdict.Largest(), "a refused token must not count")
}

// The guard protects the data, but a soak must still fail a lock that repeats a token.
func TestStreamingVerdictCountsARefusedSecondHolderAsDamage(t *testing.T) {
	var v StreamingVerdict

	v.Add(chaos.Event{Actor: "1", Kind: chaos.Read, Token: 7}, chaos.GuardReadsWrites)
	v.Add(chaos.Event{Actor: "2", Kind: chaos.Refused, Op: chaos.Read, Token: 7, SameToken: true}, chaos.GuardReadsWrites)

	assert.Equal(t, 1, v.Damage())
}
