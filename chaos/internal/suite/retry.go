//go:build unix

package suite

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
	"github.com/quorumlock/quorumlock/chaos/internal/live"
	playground "github.com/quorumlock/quorumlock/chaos/internal/play"
	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
)

// runUntilConclusive executes r and prints its events, retrying as [live.PlayUntilReached] does.
// The retries are limited, so the result may still be inconclusive. Before retrying after a machine
// stall it calls makeRoom, which waits until fewer runs are active.
func (sel selection) runUntilConclusive(ctx context.Context, w io.Writer, r live.Run, position string, makeRoom func()) (runResult, error) {
	guard := r.Guard.Label()
	if r.Guard == chaos.NoGuard {
		guard = "the lock alone (no-guard)"
	}
	fmt.Fprintf(w, "\n[%s] scenario %s, lock %s, %s\n", position, nameOf(r), r.Scheme.Name, guard)
	fmt.Fprintf(w, "  %s\n  source: %s\n", r.Scenario.About, r.Scenario.Source)
	if note := sim.TokenlessNote(r.Scheme.Name, r.Guard); note != "" {
		fmt.Fprintf(w, "  %s\n", note)
	}
	tokens := playground.ShortTokens{}
	r.Each = func(e chaos.Event) {
		tokens.Add(e.Token)
		fmt.Fprintf(w, "  %s\n", tokens.Shorten(r.Guard.Judged(e).String()))
	}
	var log strings.Builder
	result, attempts, err := runIfPossible(ctx, r, func(missed live.Result) {
		logAttempt(&log, missed, r.Scenario.Expect[r.Scheme.Name][r.Guard])
		printOutcome(w, missed, r.Scenario.Expect[r.Scheme.Name][r.Guard])
		fmt.Fprintln(w, "     retrying with twice the lease and timeouts")
		if errors.Is(missed.Err, live.ErrBusy) {
			makeRoom()
		}
	})
	if err != nil {
		return runResult{}, err
	}
	expected := sel.expected(r, result.Err)
	logAttempt(&log, result, expected)
	if errors.Is(result.Err, live.ErrBusy) { // the events would be mistaken for lock failures
		result.History = nil
		result.Verdict = check.Verdict{Outcome: chaos.Inconclusive}
	}
	cell := cellOfRun(r, result, expected)
	cell.Replay = sel.command(r)
	const maxTokens = 5 // more would not fit on a line; see the report
	if n := len(tokens); n > 0 && n <= maxTokens {
		fmt.Fprintf(w, "  tokens: %v\n", tokens)
	}
	cell.Runs = attempts
	if errors.Is(result.Err, masters.ErrUnsupported) {
		cell.Runs = 1 // make the report show "not possible", even after a stall
	}
	printOutcome(w, result, expected)
	story := report.Story{
		Key:    cell.Key(),
		Replay: cell.Replay,
		Source: r.Scenario.Source,
		About:  r.Scenario.About,
		Events: result.History,
	}
	return runResult{cell, story, log.String()}, nil
}

const suspendScenario = "suspend"

// runIfPossible is like [live.PlayUntilReached], but does not run the built-in scenario suspend with
// a lock program. The program would only be paused, so it would pass even with the wrong clock.
func runIfPossible(ctx context.Context, r live.Run, missed func(live.Result)) (result live.Result, attempts int, err error) {
	if r.Scenario.Name == suspendScenario && r.Scheme.Program != "" {
		result.Verdict.Outcome = chaos.Inconclusive
		result.Err = masters.Unsupported("the harness cannot change a lock program's clock")
		return result, 1, nil
	}
	return live.PlayUntilReached(ctx, r, missed)
}

// logAttempt writes everything known about one attempt at a run.
func logAttempt(w io.Writer, result live.Result, expected chaos.Outcome) {
	fmt.Fprintf(w, "Attempt (longest stall: %v):\n%v", result.Stall.Round(time.Microsecond), result.History)
	printOutcome(w, result, expected)
	fmt.Fprintln(w, result.Logs)
}
