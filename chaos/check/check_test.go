package check

import (
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
)

func TestJudgeCountsFindingsAndDecidesTheOutcome(t *testing.T) {
	in := func(client string) chaos.Event { return chaos.Event{Actor: client, Kind: chaos.Acquired} }
	out := func(client string) chaos.Event { return chaos.Event{Actor: client, Kind: chaos.Left} }
	mail := func(number int) chaos.Event { return chaos.Event{Kind: chaos.Mailed, Value: number} }
	refused := chaos.Event{Actor: "1", Kind: chaos.Refused}
	fine := chaos.Event{Actor: "1", Kind: chaos.Wrote, Value: 1}
	lost := chaos.Event{Actor: "1", Kind: chaos.Wrote, Lost: true}
	lostAndStale := chaos.Event{Actor: "1", Kind: chaos.Wrote, Lost: true, Stale: true}

	for _, test := range []struct {
		name    string
		history chaos.History
		guard   chaos.Guard
		want    Verdict
	}{
		{"one after the other", chaos.History{in("1"), fine, out("1"), in("2"), out("2")}, chaos.NoGuard,
			Verdict{Outcome: chaos.Holds}},
		{"an overlap without a guard", chaos.History{in("1"), in("2"), out("2"), out("1")}, chaos.NoGuard,
			Verdict{Overlaps: 1, Outcome: chaos.Breaks}},
		{"an overlap with a guard that refuses one client", chaos.History{in("1"), in("2"), refused, out("2"), out("1")}, chaos.GuardReadsWrites,
			Verdict{Overlaps: 1, Refusals: 1, Outcome: chaos.Holds}},
		{"a client that never leaves", chaos.History{in("1"), in("2"), out("2"), in("3")}, chaos.NoGuard,
			Verdict{Overlaps: 2, Outcome: chaos.Breaks}},
		{"a second grant of one client", chaos.History{in("1"), in("1"), in("2")}, chaos.NoGuard,
			Verdict{Overlaps: 1, Outcome: chaos.Breaks}},
		{"a value written twice", chaos.History{in("1"), fine, fine, out("1")}, chaos.GuardCAS,
			Verdict{Repeated: 1, Outcome: chaos.Breaks}},
		{"a dead client", chaos.History{in("1"), {Actor: "1", Kind: chaos.Died}, in("2")}, chaos.NoGuard,
			Verdict{Outcome: chaos.Holds}},
		{"a lost update", chaos.History{in("1"), lost, out("1")}, chaos.GuardReadsWrites,
			Verdict{LostUpdates: 1, Corruptions: 1, Outcome: chaos.Breaks}},
		{"an orphaned key", chaos.History{in("1"), out("1"), {Actor: "D", Kind: chaos.Orphan}}, chaos.GuardReadsWrites,
			Verdict{Orphans: 1, Outcome: chaos.Breaks}},
		{"marks have no order", chaos.History{in("1"), {Actor: "1", Kind: chaos.Wrote, Stale: true}, out("1")}, chaos.GuardMark,
			Verdict{StaleWrites: 1, Outcome: chaos.Holds}},
		{"a lost update that is also stale", chaos.History{in("1"), lostAndStale, out("1")}, chaos.GuardWrites,
			Verdict{LostUpdates: 1, StaleWrites: 1, Corruptions: 1, Outcome: chaos.Breaks}},
		{"a stale write under a guard that orders tokens", chaos.History{{Kind: chaos.Wrote, Stale: true}}, chaos.GuardWrites,
			Verdict{StaleWrites: 1, Corruptions: 1, Outcome: chaos.Breaks}},
		{"one value in two slots", chaos.History{fine, {Kind: chaos.Wrote, Value: 1, Share: chaos.Share{Slot: 1}}}, chaos.NoGuard,
			Verdict{Outcome: chaos.Holds}},
		{"two different mails", chaos.History{mail(1), mail(2)}, chaos.GuardReadsWrites,
			Verdict{Outcome: chaos.Holds}},
		{"a mail sent twice", chaos.History{mail(1), mail(2), mail(1), mail(3)}, chaos.GuardReadsWrites,
			Verdict{MailedTwice: 1, Outcome: chaos.Breaks}},
		{"a repeated token under a guard that relies on tokens",
			chaos.History{at(0, "1", chaos.Acquired, 3), at(1, "1", chaos.Acquired, 3), at(2, "1", chaos.Acquired, 4)}, chaos.GuardWrites,
			Verdict{TokenFaults: 1, Outcome: chaos.Breaks}},
	} {
		if got := Judge(test.history, Criteria{Guard: test.guard, Reached: true}); got != test.want {
			t.Errorf("%s: %+v, want %+v", test.name, got, test.want)
		}
		if got := Judge(test.history, Criteria{Guard: test.guard}).Outcome; got != chaos.Inconclusive {
			t.Errorf("%s, not reached: %s", test.name, got)
		}
	}
}

func TestJudgeBreaksOnASingleFailureUnderEveryGuard(t *testing.T) {
	for kind, want := range map[chaos.Kind]Verdict{
		chaos.GaveUp:      {Deadlocks: 1},
		chaos.Overdue:     {Overdue: 1},
		chaos.Orphan:      {Orphans: 1},
		chaos.DoubleGrant: {DoubleGrants: 1},
		chaos.Blamed:      {Mistakes: 1},
		chaos.Idle:        {Stall: chaos.Idle},
		chaos.PassedOver:  {Stall: chaos.PassedOver},
		chaos.Leaderless:  {Stall: chaos.Leaderless},
		chaos.KeptOut:     {Stall: chaos.KeptOut},
	} {
		want.Outcome = chaos.Breaks
		h := chaos.History{{Actor: "1", Kind: kind}, {Kind: chaos.Said}}
		for _, guard := range chaos.Guards() {
			if got := Judge(h, Criteria{Guard: guard, Reached: true}); got != want {
				t.Errorf("%s, guard %v: %+v, want %+v", kind, guard, got, want)
			}
		}
	}
}

func TestJudgeLetsAnUnfinishedRunBreakButNotHold(t *testing.T) {
	for kind, want := range map[chaos.Kind]chaos.Outcome{
		chaos.Acquired: chaos.Inconclusive,
		chaos.GaveUp:   chaos.Breaks,
	} {
		v := Judge(chaos.History{{Actor: "1", Kind: kind}}, Criteria{Reached: true, Unfinished: true})
		if v.Outcome != want || !v.Unfinished {
			t.Errorf("%s: %+v, want an unfinished run with outcome %s", kind, v, want)
		}
	}
}
