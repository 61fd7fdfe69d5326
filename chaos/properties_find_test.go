//go:build unix && !race

package chaos_test

// This file decides which counterexample a search reports, and tests that it never loses one. The
// search itself is find, in properties_test.go.
//
// A case is a generated input, such as a script, and a run is the result of executing it. rapid
// shrinks a failing case first. Pruning then removes the steps of a script that rapid could not.

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/chaos/internal/property/execute"
	"github.com/quorumlock/quorumlock/chaos/internal/property/gen"
	"github.com/quorumlock/quorumlock/chaos/internal/property/rule"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// A search returns the smallest run that breaks a property, if it finds one.
type search[Run any] func(breaks func(Run) bool) (smallest Run, found bool)

// searchScripts returns a search that also prunes its counterexample.
func searchScripts(
	t *testing.T, cases *rapid.Generator[gen.Script], simulate func(gen.Script) execute.Run,
) search[execute.Run] {
	return func(breaks func(execute.Run) bool) (execute.Run, bool) {
		smallest, first, found := find(t, cases, simulate, breaks)
		if found {
			smallest = execute.ShortestPruned(simulate, breaks, smallest, first)
		}
		return smallest, found
	}
}

// searchPlans returns a search that leaves its counterexample as rapid shrank it.
func searchPlans(
	t *testing.T, cases *rapid.Generator[sim.Plan], simulate func(sim.Plan) execute.PlanRun,
) search[execute.PlanRun] {
	return func(breaks func(execute.PlanRun) bool) (execute.PlanRun, bool) {
		smallest, _, found := find(t, cases, simulate, breaks)
		return smallest, found
	}
}

// findViolation searches for a run that violates a rule. It prefers safety violations, because an
// unsafe lock often leaves some runs unfinished too, and those do not point to the bug.
func findViolation[Run any](searchFor search[Run], violation func(Run) rule.Rule) (smallest Run, found bool) {
	// The first search ignores unfinished runs, but remembers the last one.
	var unfinished *Run
	smallest, found = searchFor(func(r Run) bool {
		violated := violation(r)
		if violated == rule.ClientsFinish {
			unfinished = &r
		}
		return violated != rule.None && violated != rule.ClientsFinish
	})
	if found || unfinished == nil {
		return smallest, found
	}

	// A second search shrinks an unfinished run, but it can miss an intermittent bug.
	smallest, found = searchFor(func(r Run) bool { return violation(r) != rule.None })
	if found {
		return smallest, true
	}
	return *unfinished, true
}

// requireCounterexample fails the test if a search that must find a counterexample found none.
func requireCounterexample(t *testing.T, found bool) {
	t.Helper()
	if !found {
		t.Fatalf("rapid found no counterexample in %d cases.\nTo reproduce: %s",
			env.Flags.Checks, env.Flags.ReproduceCommand())
	}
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

// rapid runs a failing case again to shrink it. A bug that does not recur must still be reported.
func TestFindViolationReturnsARunThatFailedOnlyOnce(t *testing.T) {
	tests := []struct {
		name     string
		violated rule.Rule
	}{
		{name: "safety", violated: rule.OneHolder},
		{name: "liveness", violated: rule.ClientsFinish},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			calls := 0
			failOnlyOnce := func(s gen.Script) execute.Run {
				calls++
				if calls == 1 {
					return execute.Run{Script: s, Err: errors.New("a bug that appears only once")}
				}
				return execute.Run{Script: s}
			}
			violation := func(r execute.Run) rule.Rule {
				if r.Err != nil {
					return tt.violated
				}
				return rule.None
			}

			r, found := findViolation(searchScripts(t, gen.LongScripts(gen.FiveMasters), failOnlyOnce), violation)

			require.True(t, found)
			assert.Equal(t, tt.violated, violation(r))
		})
	}
}
