//go:build unix

package cli

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/report"
)

// endWithVerdict ensures that the last line of a run with --lock states whether the user's locks
// passed. It takes the run's error and returns the error for main to handle.
func endWithVerdict(w io.Writer, lockFlags []string, results report.Results, err error) error {
	if countLocks(lockFlags) == 0 {
		return err
	}
	_, isStatus := errors.AsType[status](err)
	stopped := err != nil && !isStatus

	var verdicts []string
	switch {
	case len(results.Locks) > 0:
		for _, lock := range ownLocks(lockFlags, results) {
			verdicts = append(verdicts, verdictOn(lock, results.Cells, stopped))
		}
	case stopped:
		verdicts = []string{"NO VERDICT: the run stopped before your lock was tested."}
	default:
		verdicts = []string{"FAILED: the harness found a bug in your lock before the first scenario."}
	}
	line := strings.Join(verdicts, " ")
	if stopped { // main prints the error last, so append the verdict to it
		return errors.Join(err, errors.New(line))
	}
	fmt.Fprintf(w, "\n%s\n", line)
	return err
}

// requireRuns returns an inconclusive status if no combination was selected for one of the user's
// locks. If --scheme picks one of those locks, the others need none.
func requireRuns(flags runFlags, results report.Results) error {
	locks := ownLocks(flags.Locks, results)
	if slices.Contains(locks, flags.Scheme) {
		locks = []string{flags.Scheme}
	}
	for _, lock := range locks {
		if !hasRun(lock, results.Cells) {
			return status(inconclusive)
		}
	}
	return nil
}

// ownLocks returns the names of the user's locks, which are listed after the peers.
func ownLocks(lockFlags []string, results report.Results) (names []string) {
	for _, lock := range results.Locks[len(results.Locks)-countLocks(lockFlags):] {
		names = append(names, lock.Name)
	}
	return names
}

func countLocks(lockFlags []string) (n int) {
	for _, command := range lockFlags {
		if strings.TrimSpace(command) != "" { // make passes an empty flag
			n++
		}
	}
	return n
}

// verdictOn returns a sentence stating whether lock passed. A lock passes only if it held in every
// run in which it was required to, and there was at least one such run. If the harness stopped
// early or a machine stall made a run inconclusive, a lock that has not failed gets no verdict.
func verdictOn(lock string, cells []report.Cell, stopped bool) string {
	var held, broken, undecided []string
	for _, c := range cells {
		if c.Scheme != lock {
			continue
		}
		switch {
		case c.Verdict == chaos.Breaks && !c.AsExpected():
			broken = append(broken, c.Fault)
		case c.Missed():
			undecided = append(undecided, c.Fault)
		case c.Expected == chaos.Holds:
			held = append(held, c.Fault)
		}
	}
	switch {
	case len(broken) > 0:
		return fmt.Sprintf("FAILED: %s found a bug in lock %s.", nameOrCount(broken), lock)
	case stopped:
		return fmt.Sprintf("NO VERDICT: the run stopped before lock %s was fully tested.", lock)
	case len(undecided) > 0:
		return fmt.Sprintf("NO VERDICT: lock %s was inconclusive in %s.", lock, nameOrCount(undecided))
	case !hasRun(lock, cells):
		return fmt.Sprintf("NO VERDICT: the selected scenario, scheme and guard leave nothing to run for lock %s. "+
			"For example, the guards writes and fencing need a lock with tokens.", lock)
	case len(held) == 0:
		return fmt.Sprintf("NO VERDICT: lock %s was not tested in any scenario that could reveal a bug.", lock)
	}
	return fmt.Sprintf("PASSED: lock %s showed no bugs. %s", lock, countScenarios(lock, cells))
}

// hasRun reports whether any combination was selected for lock, even one that was not possible.
func hasRun(lock string, cells []report.Cell) bool {
	return slices.ContainsFunc(cells, func(c report.Cell) bool { return c.Scheme == lock })
}

// countScenarios returns a sentence that accounts for every scenario of a lock that showed no bugs.
// Like the report's table of locks, it counts each scenario by its result without a guard.
func countScenarios(lock string, cells []report.Cell) string {
	all, byVerdict := 0, map[chaos.Outcome]int{}
	for _, c := range cells {
		if c.Scheme == lock && c.Guard == chaos.NoGuard {
			all++
			byVerdict[c.Verdict]++
		}
	}
	text := fmt.Sprintf("Scenarios: %d of %d passed", byVerdict[chaos.Holds], all)
	if n := byVerdict[chaos.Breaks]; n > 0 {
		text += fmt.Sprintf(", %d broke where a correct lock may break too", n)
	}
	if n := byVerdict[chaos.Inconclusive]; n > 0 {
		text += fmt.Sprintf(", %d had no result", n)
	}
	return text + "."
}

// nameOrCount lists up to two scenarios by name. Beyond that it returns a count, to keep the
// verdict on one line.
func nameOrCount(scenarios []string) string {
	if len(scenarios) <= 2 {
		return strings.Join(scenarios, " and ")
	}
	return fmt.Sprintf("%d scenarios", len(scenarios))
}
