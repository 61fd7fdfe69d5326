// Package histories provides the histories that the tests of the reports draw, in Go and in a browser.
package histories

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/play"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

const ms = time.Millisecond

// UnfencedPause returns a history of the scenario gc-pause, in which client 1's stale write loses
// an update.
func UnfencedPause() chaos.History {
	return chaos.History{
		{At: 2 * ms, Actor: "1", Kind: chaos.Asked},
		{At: 4 * ms, Actor: "1", Kind: chaos.Acquired, Token: 33, Until: 398 * ms},
		{At: 5 * ms, Actor: "1", Kind: chaos.Read, Token: 33},
		{
			At: 6 * ms, Actor: "1", Kind: chaos.Began, Fault: "pause",
			Text: "is stopped (SIGSTOP): /proc says that it is in state T",
		},
		{At: 402 * ms, Kind: chaos.Said, Text: "the lease of 1 is over"},
		{At: 403 * ms, Actor: "2", Kind: chaos.Asked},
		{At: 407 * ms, Actor: "2", Kind: chaos.Acquired, Token: 34, Until: 801 * ms},
		{At: 408 * ms, Actor: "2", Kind: chaos.Read, Token: 34},
		{At: 409 * ms, Actor: "2", Kind: chaos.Wrote, Token: 34, Value: 1},
		{At: 410 * ms, Actor: "1", Kind: chaos.Ended, Fault: "pause", Text: "goes on (SIGCONT)"},
		{At: 412 * ms, Actor: "1", Kind: chaos.Wrote, Token: 33, Value: 1, Lost: true, Stale: true},
		{At: 414 * ms, Actor: "2", Kind: chaos.Left},
		{At: 415 * ms, Actor: "1", Kind: chaos.Left},
	}
}

// FencedPause is like UnfencedPause, but the resource refuses the stale write.
func FencedPause() chaos.History {
	h := UnfencedPause()
	staleWrite := slices.IndexFunc(h, func(e chaos.Event) bool { return e.Stale })
	h[staleWrite] = chaos.Event{
		At: 412 * ms, Actor: "1", Kind: chaos.Refused, Op: chaos.Wrote,
		Token: 33, Value: 1, Text: "stale fencing token: 33 is smaller than 34",
	}
	return h
}

// ClockJump returns a history in which the faults of two clients and a master are never healed.
func ClockJump() chaos.History {
	return chaos.History{
		{
			At: 1 * ms, Actor: "1", Kind: chaos.Began, Fault: "partition",
			Text: "is cut off from D, E: 2 connections are dead",
		},
		{
			At: 1 * ms, Actor: "2", Kind: chaos.Began, Fault: "partition",
			Text: "is cut off from A, B: 2 connections are dead",
		},
		{At: 3 * ms, Actor: "1", Kind: chaos.Asked},
		{At: 9 * ms, Actor: "1", Kind: chaos.Acquired, Token: 7, Until: 4005 * ms},
		{At: 10 * ms, Actor: "1", Kind: chaos.Read, Token: 7},
		{
			At: 12 * ms, Actor: "C", Kind: chaos.Began, Fault: "clock",
			Text: "its clock is stepped by +5s: TIME was 1796042077.114, and is 1796042082.115",
		},
		{At: 13 * ms, Actor: "2", Kind: chaos.Asked},
		{At: 21 * ms, Actor: "2", Kind: chaos.Acquired, Token: 8, Until: 4011 * ms},
		{At: 22 * ms, Actor: "2", Kind: chaos.Read, Token: 8},
		{At: 23 * ms, Actor: "2", Kind: chaos.Wrote, Token: 8, Value: 1},
		{
			At: 24 * ms, Actor: "1", Kind: chaos.Refused, Op: chaos.Wrote,
			Token: 7, Value: 1, Text: "stale fencing token: 7 is smaller than 8",
		},
		{At: 25 * ms, Actor: "3", Kind: chaos.Asked},
		{At: 31 * ms, Actor: "3", Kind: chaos.Denied, Text: "held by another client"},
	}
}

// Long returns more events than a timeline shows, with one lost update in the middle.
func Long() chaos.History {
	h := chaos.History{
		{At: 1 * ms, Actor: "4", Kind: chaos.Began, Fault: "pause", Text: "is stopped for 913ms, before its read"},
	}
	const writes, lostWrite = 200, 120
	for i := range writes {
		// Three clients take turns, one every 4 ms.
		at := time.Duration(2+4*i) * ms
		client := fmt.Sprint(1 + i%3)
		h = append(h,
			chaos.Event{At: at, Actor: client, Kind: chaos.Acquired, Token: 1},
			chaos.Event{At: at + ms, Actor: client, Kind: chaos.Wrote, Value: writes - i, Lost: i == lostWrite},
			chaos.Event{At: at + 2*ms, Actor: client, Kind: chaos.Left})
	}
	return h
}

// Simulated runs a scenario in virtual time. It removes the text of the events, because a
// drawing must not depend on it.
func Simulated(t *testing.T, scenarioName, schemeName string, guard chaos.Guard) chaos.History {
	t.Helper()
	scenario, err := scenarios.ByName(scenarioName)
	if err != nil {
		t.Fatal(err)
	}
	scheme, err := schemes.ByName(schemeName)
	if err != nil {
		t.Fatal(err)
	}
	history, _, err := sim.Play(scenario, scheme, guard, nil)
	if err != nil {
		t.Fatalf("%v\nhistory:\n%v", err, history)
	}
	for i := range history {
		history[i].Text = ""
	}
	return history
}

// ScenarioAddresses returns the address of each scenario with its expected locks.
func ScenarioAddresses() (addresses []string) {
	for _, scenario := range scenarios.All() {
		addresses = append(addresses, fmt.Sprintf("#play=%s,redlock,writes", scenario.Name))
		for _, lock := range slices.Sorted(maps.Keys(scenario.Expect)) {
			addresses = append(addresses, fmt.Sprintf("#play=%s,%s,no-guard", scenario.Name, lock))
		}
	}
	return addresses
}

// Of returns the history of a run in the playground.
func Of(r *play.Run) (h chaos.History) {
	for _, e := range r.Events {
		h = append(h, e.Event)
	}
	return h
}
