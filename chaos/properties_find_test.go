//go:build unix && !race

package chaos_test

// This file has the helpers around find, in properties_test.go, which searches for a counterexample.
//
// A case is a generated input, such as a script, and a run is the result of executing it. rapid
// shrinks a failing case first. Pruning then removes the steps of a script that rapid could not.

import (
	"fmt"
	"slices"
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

// shortestPruned prunes a counterexample both as rapid shrank it and as rapid found it, and returns
// the shorter result. rapid may have replaced a partition with extra steps that shift the timing.
func shortestPruned(execute func(script) run, breaks func(run) bool, shrunk, original run) run {
	shrunk = prunedRun(execute, breaks, shrunk)
	original = prunedRun(execute, breaks, original)
	if len(original.script.steps) < len(shrunk.script.steps) {
		return original
	}
	return shrunk
}

// prunedRun prunes the script of a failed run, and returns the shortest run that still fails.
func prunedRun(execute func(script) run, breaks func(run) bool, failed run) run {
	shortest := failed
	failed.script.prune(func(s script) bool {
		r := execute(s)
		if !breaks(r) {
			return false
		}
		shortest = r
		return true
	})
	return shortest
}

// prune removes steps and partitions while the script still breaks the property, so the last script
// for which breaks returns true is the shortest. It is needed because rapid cannot shrink a script
// below the generator's minimum length.
func (s script) prune(breaks func(script) bool) {
	for _, smaller := range s.smaller() {
		if breaks(smaller) {
			smaller.prune(breaks)
			return
		}
	}
}

// smaller returns the candidates for pruning: prefixes of the script, and copies with one step, two
// steps or one partitioned master removed. Pairs are included because an acquisition can often be
// removed only together with its release.
func (s script) smaller() (all []script) {
	for length := 1; length < len(s.steps); length *= 2 {
		all = append(all, script{cuts: s.cuts, faulty: s.faulty, steps: s.steps[:length]})
	}
	for i := range s.steps {
		all = append(all, s.withoutStep(i))
	}
	for i := range s.steps {
		for earlier := range i {
			all = append(all, s.withoutStep(i).withoutStep(earlier))
		}
	}
	for client, cuts := range s.cuts {
		for i := range cuts {
			healed := s
			healed.cuts[client] = slices.Concat(cuts[:i], cuts[i+1:])
			all = append(all, healed)
		}
	}
	return all
}

// withoutStep returns a copy of the script without step i.
func (s script) withoutStep(i int) script {
	s.steps = slices.Concat(s.steps[:i], s.steps[i+1:])
	return s.renumbered()
}
