//go:build unix && !race

package chaos_test

// This file has the helpers around find, in properties_test.go, which searches for a counterexample.
//
// A case is a generated input, such as a script, and a run is the result of executing it. rapid
// shrinks a failing case first. Pruning then removes the steps of a script that rapid could not.

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"
)

// findViolation searches for a run that violates a rule. It prefers safety violations, because an
// unsafe lock often leaves some runs unfinished too, and those do not point to the bug.
func findViolation[Case, Run any](
	t *testing.T, cases *rapid.Generator[Case], execute func(Case) Run, violation func(Run) rule,
) (smallest Run, found bool) {
	t.Helper()

	// The first search ignores unfinished runs, but remembers the last one.
	var unfinished *Run
	smallest, found = find(t, cases, execute, func(r Run) bool {
		violated := violation(r)
		if violated == clientsFinish {
			unfinished = &r
		}
		return violated != none && violated != clientsFinish
	})
	if found || unfinished == nil {
		return smallest, found
	}

	// A second search shrinks an unfinished run, but it can miss an intermittent bug.
	smallest, found = find(t, cases, execute, func(r Run) bool { return violation(r) != none })
	if found {
		return smallest, true
	}
	return *unfinished, true
}

// mustFind is like find, but fails the test if there is no counterexample.
func mustFind[Case, Run any](
	t *testing.T, cases *rapid.Generator[Case], execute func(Case) Run, breaks func(Run) bool,
) Run {
	t.Helper()
	smallest, found := find(t, cases, execute, breaks)
	if !found {
		t.Fatalf("rapid found no counterexample in %d cases.\nTo reproduce: %s", checks(), reproduceCommand())
	}
	return smallest
}

// A quietTest records rapid's failure instead of reporting it, because some properties are expected
// to fail.
type quietTest struct {
	rapid.TB
	failure string
}

func (q *quietTest) Errorf(format string, args ...any) { q.failure = fmt.Sprintf(format, args...) }
func (q *quietTest) Logf(string, ...any)               {}
func (q *quietTest) Failed() bool                      { return false }

// prunedIfScript calls shortestPruned if the cases are scripts. A plan cannot be pruned, so its run
// is returned as rapid shrank it.
func prunedIfScript[Case, Run any](execute func(Case) Run, breaks func(Run) bool, shrunk, original Run) Run {
	shrunkRun, hasScript := any(shrunk).(run)
	if !hasScript {
		return shrunk
	}

	// Here Case is script and Run is run, which the compiler cannot know.
	executeScript := any(execute).(func(script) run)
	runBreaks := any(breaks).(func(run) bool)
	originalRun := any(original).(run)
	return any(shortestPruned(executeScript, runBreaks, shrunkRun, originalRun)).(Run)
}
