//go:build unix

package main

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/report"
)

func TestEndWithVerdictPassesOnlyALockWhoseRequiredRunsHeld(t *testing.T) {
	cell := func(scenario string, expected, verdict chaos.Outcome) report.Cell {
		return report.Cell{Scheme: "mine", Fault: scenario, Guard: chaos.NoGuard, Expected: expected, Verdict: verdict}
	}
	run := func(cells ...report.Cell) report.Results {
		return report.Results{Locks: []report.Lock{{Name: "etcd"}, {Name: "mine"}}, Cells: cells}
	}
	held, broke := cell("take-turns", chaos.Holds, chaos.Holds), cell("cleanup", chaos.Holds, chaos.Breaks)
	paused, crashed := cell("gc-pause", chaos.Unknown, chaos.Breaks), cell("lease-end", chaos.Holds, chaos.Inconclusive)
	impossible, busy, ofOther := cell("extend-race", chaos.Inconclusive, chaos.Inconclusive), crashed, broke
	busy.Busy, ofOther.Scheme = true, "redlock"
	for _, test := range []struct {
		results report.Results
		err     error
		want    string
	}{
		{run(held, held, held, paused), nil, "PASSED: lock mine showed no bugs in 3 scenarios."},
		{run(held, impossible), nil, "PASSED: lock mine showed no bugs in take-turns. It could not run extend-race."},
		{run(held, ofOther), status(unexpected), "PASSED: lock mine showed no bugs in take-turns."},
		{run(held, broke, crashed), status(unexpected), "FAILED: lock mine showed a bug in cleanup."},
		{run(broke), context.Canceled, "FAILED: lock mine showed a bug in cleanup."},
		{report.Results{}, status(unexpected), "FAILED: your lock showed a bug before the first scenario."},
		{run(held, crashed), status(inconclusive), "NO VERDICT: lock mine was inconclusive in lease-end."},
		{run(held, busy), status(inconclusive), "NO VERDICT: lock mine was inconclusive in lease-end."},
		{run(paused), nil, "NO VERDICT: lock mine was not tested in any scenario that could reveal a bug."},
		{run(held), context.Canceled, "NO VERDICT: the run stopped before lock mine was fully tested."},
		{report.Results{}, context.Canceled, "NO VERDICT: the run stopped before your lock was tested."},
	} {
		var out strings.Builder
		err := endWithVerdict(&out, []string{"", "mine=./lock"}, test.results, test.err)
		if errors.Is(err, context.Canceled) { // main prints such an error
			out.WriteString(err.Error())
		}
		if got := lastLineOf(out.String()); got != test.want || !errors.Is(err, test.err) {
			t.Errorf("%q and %v, want %q and %v", got, err, test.want, test.err)
		}
	}
}

func TestEndWithVerdictAddsNothingWithoutALock(t *testing.T) {
	var out strings.Builder
	if err := endWithVerdict(&out, []string{""}, report.Results{}, nil); err != nil || out.Len() > 0 {
		t.Errorf("%v: %s", err, &out)
	}
}

func lastLineOf(text string) string {
	text = strings.TrimSpace(text)
	return text[strings.LastIndex(text, "\n")+1:]
}
