package check

import (
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

func TestLongestUnheldMeasuresTheLongestWaitForAFreeLock(t *testing.T) {
	for _, test := range []struct {
		name    string
		history chaos.History
		want    time.Duration
	}{
		{"a client waits for a holder", chaos.History{
			at(0, "1", chaos.Asked, 0), at(1, "1", chaos.Acquired, 0), at(2, "2", chaos.Asked, 0), at(9, "1", chaos.Left, 0), at(10, "2", chaos.Acquired, 0)}, time.Second},
		{"no client waits", chaos.History{
			at(0, "1", chaos.Asked, 0), at(1, "1", chaos.Acquired, 0), at(2, "1", chaos.Left, 0), at(9, "2", chaos.Asked, 0), at(9, "2", chaos.Acquired, 0)}, time.Second},
		{"no client gets the lock", chaos.History{
			at(0, "1", chaos.Asked, 0), at(5, "2", chaos.Asked, 0), at(9, "2", chaos.GaveUp, 0)}, 9 * time.Second},
		{"one of two holders leaves", chaos.History{
			at(0, "1", chaos.Acquired, 0), at(0, "2", chaos.Acquired, 0), at(1, "3", chaos.Asked, 0), at(2, "1", chaos.Left, 0), at(8, "2", chaos.Left, 0), at(9, "3", chaos.Acquired, 0)}, time.Second},
		{"a client asks again after a refusal", chaos.History{
			at(0, "1", chaos.Asked, 0), at(1, "1", chaos.Denied, 0), at(5, "1", chaos.Asked, 0), at(9, "1", chaos.Acquired, 0)}, 4 * time.Second},
		{"a denied attempt", chaos.History{
			at(0, "1", chaos.Asked, 0), at(1, "1", chaos.Denied, 0), at(8, "2", chaos.Asked, 0), at(9, "2", chaos.Acquired, 0)}, time.Second},
	} {
		if got := LongestUnheld(test.history); got != test.want {
			t.Errorf("%s: %v, want %v", test.name, got, test.want)
		}
	}
}

func TestJudgeCountsLocksOfDeadClientsThatOutlastTheLease(t *testing.T) {
	const death = "0 1 asks, 0 1 gets, 0 2 asks, 9s 1 dies"
	for _, test := range []struct {
		name, events string
		want         int
	}{
		{"free after exactly one lease", death + ", 3s 2 gets", 0},
		{"free just after the lease", death + ", 3s1ns 2 gets", 1},
		{"never free", death + ", 9s 2 quits", 1},
		{"a waiter dies after the holder", death + ", 0 3 asks, 2s 3 dies, 2s 2 gets", 1},
		{"a second waiter arrives", death + ", 2s 3 asks, 2s 3 gets", 1},
		{"the only waiter dies", death + ", 1s 2 dies, 9s 3 asks, 1s 3 gets", 0},
		{"the next holder dies too", death + ", 4s 2 gets, 0 3 asks, 0 2 dies, 4s 3 gets", 2},
		{"the next holder releases", death + ", 1s 2 gets, 0 3 asks, 0 2 leaves, 4s 3 gets", 0},
		{"no client waits at first", "0 1 gets, 0 1 dies, 9s 2 asks, 1s 2 gets", 0},
		{"only a waiter dies", "0 1 asks, 0 2 asks, 0 1 dies, 4s 2 gets", 0},
		{"a client dies after its release", "0 1 gets, 0 2 asks, 0 1 leaves, 0 1 dies, 4s 2 gets", 0},
		{"another reader holds the lock", "0 1 gets reader, 0 2 gets reader, 0 1 dies, 0 3 asks reader, 4s 3 gets reader", 0},
	} {
		h, outcome := parseEvents(t, test.events), chaos.Holds
		if test.want > 0 {
			outcome = chaos.Breaks
		}
		v := Judge(h, Criteria{Reached: true, Lease: 3 * time.Second})
		if v.Lingering != test.want || v.Outcome != outcome {
			t.Errorf("%s: %d locks, %s, want %d and %s", test.name, v.Lingering, v.Outcome, test.want, outcome)
		}
		if v := Judge(h, Criteria{Reached: true}); v.Lingering != 0 {
			t.Errorf("%s, without a lease: %d locks, want 0", test.name, v.Lingering)
		}
	}
}
