//go:build unix

package main

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/report"
)

// emptyLockFlag is the value of --lock that make passes if the user has not given a lock.
const emptyLockFlag = ""

func TestEndWithVerdictPassesOnlyALockWhoseRequiredRunsHeld(t *testing.T) {
	cell := func(scenario string, expected, verdict chaos.Outcome) report.Cell {
		return report.Cell{Scheme: "mine", Fault: scenario, Guard: chaos.NoGuard, Expected: expected, Verdict: verdict}
	}

	run := func(cells ...report.Cell) report.Results {
		return report.Results{Locks: []report.Lock{{Name: "etcd"}, {Name: "mine"}}, Cells: cells}
	}

	held := cell("take-turns", chaos.Holds, chaos.Holds)
	broke := cell("cleanup", chaos.Holds, chaos.Breaks)
	paused := cell("gc-pause", chaos.Unknown, chaos.Breaks) // even a correct lock may break here
	crashed := cell("lease-end", chaos.Holds, chaos.Inconclusive)
	impossible := cell("extend-race", chaos.Inconclusive, chaos.Inconclusive)
	busy := crashed
	busy.Busy = true
	otherLockBroke := broke
	otherLockBroke.Scheme = "redlock"

	tests := []struct {
		name    string
		results report.Results
		err     error
		want    string
	}{
		{
			name:    "only an excusable break",
			results: run(held, held, held, paused),
			want:    "PASSED: lock mine showed no bugs in 3 scenarios.",
		},
		{
			name:    "impossible scenario",
			results: run(held, impossible),
			want:    "PASSED: lock mine showed no bugs in take-turns. It could not run extend-race.",
		},
		{
			name:    "another lock breaks",
			results: run(held, otherLockBroke),
			err:     status(unexpected),
			want:    "PASSED: lock mine showed no bugs in take-turns.",
		},
		{
			name:    "bug outranks an inconclusive run",
			results: run(held, broke, crashed),
			err:     status(unexpected),
			want:    "FAILED: lock mine showed a bug in cleanup.",
		},
		{
			name:    "bug before an interrupt",
			results: run(broke),
			err:     context.Canceled,
			want:    "FAILED: lock mine showed a bug in cleanup.",
		},
		{
			name:    "bug before any scenario",
			results: report.Results{},
			err:     status(unexpected),
			want:    "FAILED: your lock showed a bug before the first scenario.",
		},
		{
			name:    "inconclusive run",
			results: run(held, crashed),
			err:     status(inconclusive),
			want:    "NO VERDICT: lock mine was inconclusive in lease-end.",
		},
		{
			name:    "busy machine",
			results: run(held, busy),
			err:     status(inconclusive),
			want:    "NO VERDICT: lock mine was inconclusive in lease-end.",
		},
		{
			name:    "no revealing scenario",
			results: run(paused),
			want:    "NO VERDICT: lock mine was not tested in any scenario that could reveal a bug.",
		},
		{
			name:    "interrupted",
			results: run(held),
			err:     context.Canceled,
			want:    "NO VERDICT: the run stopped before lock mine was fully tested.",
		},
		{
			name:    "interrupted at the start",
			results: report.Results{},
			err:     context.Canceled,
			want:    "NO VERDICT: the run stopped before your lock was tested.",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var out strings.Builder

			err := endWithVerdict(&out, []string{emptyLockFlag, "mine=./lock"}, tt.results, tt.err)
			if errors.Is(err, context.Canceled) { // main prints such an error
				out.WriteString(err.Error())
			}

			assert.Equal(t, tt.want, lastLineOf(out.String()))
			assert.ErrorIs(t, err, tt.err)
		})
	}
}

func TestEndWithVerdictAddsNothingWithoutALock(t *testing.T) {
	var out strings.Builder

	err := endWithVerdict(&out, []string{emptyLockFlag}, report.Results{}, nil)

	require.NoError(t, err)
	assert.Empty(t, out.String())
}

// lastLineOf returns the last line of text that is not blank.
func lastLineOf(text string) string {
	text = strings.TrimSpace(text)
	return text[strings.LastIndex(text, "\n")+1:]
}
