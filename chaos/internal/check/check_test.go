package check

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
)

// An overlap of two holders breaks a run only if the resource has no guard. With a guard, what
// matters is whether the data stayed correct.
//
// Each history is judged twice, because a run that has not reached the state that its scenario
// tests is inconclusive, whatever its findings.
func TestJudgeCountsFindingsAndDecidesTheOutcome(t *testing.T) {
	enter := func(client string) chaos.Event { return chaos.Event{Actor: client, Kind: chaos.Acquired} }
	leave := func(client string) chaos.Event { return chaos.Event{Actor: client, Kind: chaos.Left} }
	mail := func(number int) chaos.Event { return chaos.Event{Kind: chaos.Mailed, Value: number} }
	refused := chaos.Event{Actor: "1", Kind: chaos.Refused}
	wrote := chaos.Event{Actor: "1", Kind: chaos.Wrote, Value: 1}
	// A write is Lost if it overwrites a value that its client has not read, and Stale if the
	// resource has already seen a larger token.
	lost := chaos.Event{Actor: "1", Kind: chaos.Wrote, Lost: true}
	lostAndStale := chaos.Event{Actor: "1", Kind: chaos.Wrote, Lost: true, Stale: true}

	tests := []struct {
		name    string
		history chaos.History
		guard   chaos.Guard
		want    Verdict
	}{
		{
			name:    "one after the other",
			history: chaos.History{enter("1"), wrote, leave("1"), enter("2"), leave("2")},
			guard:   chaos.NoGuard,
			want:    Verdict{Outcome: chaos.Holds},
		},
		{
			name:    "an overlap without a guard",
			history: chaos.History{enter("1"), enter("2"), leave("2"), leave("1")},
			guard:   chaos.NoGuard,
			want:    Verdict{Overlaps: 1, Outcome: chaos.Breaks},
		},
		{
			name:    "an overlap with a guard that refuses one client",
			history: chaos.History{enter("1"), enter("2"), refused, leave("2"), leave("1")},
			guard:   chaos.GuardReadsWrites,
			want:    Verdict{Overlaps: 1, Refusals: 1, Outcome: chaos.Holds},
		},
		{
			// Client 1 overlaps with client 2, and then with client 3.
			name:    "a client that never leaves",
			history: chaos.History{enter("1"), enter("2"), leave("2"), enter("3")},
			guard:   chaos.NoGuard,
			want:    Verdict{Overlaps: 2, Outcome: chaos.Breaks},
		},
		{
			// Client 1's second grant replaces its first, so only client 2 causes an overlap.
			name:    "a second grant of one client",
			history: chaos.History{enter("1"), enter("1"), enter("2")},
			guard:   chaos.NoGuard,
			want:    Verdict{Overlaps: 1, Outcome: chaos.Breaks},
		},
		{
			name:    "a value written twice",
			history: chaos.History{enter("1"), wrote, wrote, leave("1")},
			guard:   chaos.GuardCAS,
			want:    Verdict{Repeated: 1, Outcome: chaos.Breaks},
		},
		{
			name:    "a dead client",
			history: chaos.History{enter("1"), {Actor: "1", Kind: chaos.Died}, enter("2")},
			guard:   chaos.NoGuard,
			want:    Verdict{Outcome: chaos.Holds},
		},
		{
			name:    "a lost update",
			history: chaos.History{enter("1"), lost, leave("1")},
			guard:   chaos.GuardReadsWrites,
			want:    Verdict{LostUpdates: 1, Corruptions: 1, Outcome: chaos.Breaks},
		},
		{
			name:    "an orphaned key",
			history: chaos.History{enter("1"), leave("1"), {Actor: "D", Kind: chaos.Orphan}},
			guard:   chaos.GuardReadsWrites,
			want:    Verdict{Orphans: 1, Outcome: chaos.Breaks},
		},
		{
			name:    "a stale write under a guard that does not order tokens",
			history: chaos.History{enter("1"), {Actor: "1", Kind: chaos.Wrote, Stale: true}, leave("1")},
			guard:   chaos.GuardMark,
			want:    Verdict{StaleWrites: 1, Outcome: chaos.Holds},
		},
		{
			name:    "a lost update that is also stale",
			history: chaos.History{enter("1"), lostAndStale, leave("1")},
			guard:   chaos.GuardWrites,
			want:    Verdict{LostUpdates: 1, StaleWrites: 1, Corruptions: 1, Outcome: chaos.Breaks},
		},
		{
			name:    "a stale write under a guard that orders tokens",
			history: chaos.History{{Kind: chaos.Wrote, Stale: true}},
			guard:   chaos.GuardWrites,
			want:    Verdict{StaleWrites: 1, Corruptions: 1, Outcome: chaos.Breaks},
		},
		{
			// Each slot of a semaphore protects its own value.
			name:    "one value in two slots",
			history: chaos.History{wrote, {Kind: chaos.Wrote, Value: 1, Slot: 1}},
			guard:   chaos.NoGuard,
			want:    Verdict{Outcome: chaos.Holds},
		},
		{
			name:    "two different mails",
			history: chaos.History{mail(1), mail(2)},
			guard:   chaos.GuardReadsWrites,
			want:    Verdict{Outcome: chaos.Holds},
		},
		{
			// An email is a side effect outside the resource, so the guard cannot prevent it.
			name:    "a mail sent twice",
			history: chaos.History{mail(1), mail(2), mail(1), mail(3)},
			guard:   chaos.GuardReadsWrites,
			want:    Verdict{MailedTwice: 1, Outcome: chaos.Breaks},
		},
		{
			name: "a repeated token under a guard that relies on tokens",
			history: chaos.History{
				{At: 0, Actor: "1", Kind: chaos.Acquired, Token: 3},
				{At: 1 * time.Second, Actor: "1", Kind: chaos.Acquired, Token: 3},
				{At: 2 * time.Second, Actor: "1", Kind: chaos.Acquired, Token: 4},
			},
			guard: chaos.GuardWrites,
			want:  Verdict{TokenFaults: 1, Outcome: chaos.Breaks},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			reached := Judge(tt.history, Criteria{Guard: tt.guard, Reached: true})
			notReached := Judge(tt.history, Criteria{Guard: tt.guard, Reached: false})

			assert.Equal(t, tt.want, reached)
			assert.Equal(t, chaos.Inconclusive, notReached.Outcome, "a run that missed the state under test")
		})
	}
}

func TestJudgeBreaksOnASingleFailureUnderEveryGuard(t *testing.T) {
	tests := []struct {
		failure chaos.Kind
		want    Verdict
	}{
		{failure: chaos.GaveUp, want: Verdict{Deadlocks: 1}},
		{failure: chaos.Overdue, want: Verdict{Overdue: 1}},
		{failure: chaos.Orphan, want: Verdict{Orphans: 1}},
		{failure: chaos.DoubleGrant, want: Verdict{DoubleGrants: 1}},
		{failure: chaos.Blamed, want: Verdict{Mistakes: 1}},
		{failure: chaos.Idle, want: Verdict{Stall: chaos.Idle}},
		{failure: chaos.PassedOver, want: Verdict{Stall: chaos.PassedOver}},
		{failure: chaos.Leaderless, want: Verdict{Stall: chaos.Leaderless}},
		{failure: chaos.KeptOut, want: Verdict{Stall: chaos.KeptOut}},
	}
	for _, tt := range tests {
		t.Run(string(tt.failure), func(t *testing.T) {
			// Said is a harmless note, which must not erase the failure before it.
			history := chaos.History{{Actor: "1", Kind: tt.failure}, {Kind: chaos.Said}}
			want := tt.want
			want.Outcome = chaos.Breaks

			for _, guard := range chaos.Guards() {
				got := Judge(history, Criteria{Guard: guard, Reached: true})

				assert.Equal(t, want, got, "guard %s", guard)
			}
		})
	}
}

func TestJudgeLetsAnUnfinishedRunBreakButNotHold(t *testing.T) {
	tests := []struct {
		name  string
		event chaos.Kind
		want  chaos.Outcome
	}{
		{name: "no failure so far", event: chaos.Acquired, want: chaos.Inconclusive},
		{name: "a client gave up", event: chaos.GaveUp, want: chaos.Breaks},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			history := chaos.History{{Actor: "1", Kind: tt.event}}

			verdict := Judge(history, Criteria{Reached: true, Unfinished: true})

			assert.Equal(t, tt.want, verdict.Outcome)
			assert.True(t, verdict.Unfinished)
		})
	}
}
