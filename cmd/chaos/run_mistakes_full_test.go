//go:build unix && full && !race

package main

import (
	"slices"
	"testing"
)

func TestFullRunOfAllScenariosDiagnosesEachBuggyLock(t *testing.T) {
	neverGrants := lockCase{masters: 1, variants: "never-grants", want: "did not get a free lock"}

	cases := append(slices.Clone(wrongLocks), neverGrants)
	for i := range cases {
		cases[i].scenario = allScenarios
	}
	const parallelism = 3

	assertVerdicts(t, parallelism, unexpected, cases)
}

// Each lock is unusual but correct, and runs all scenarios.
func TestFullRunDoesNotBlameACorrectLock(t *testing.T) {
	const parallelism = 2

	assertVerdicts(t, parallelism, asExpected, []lockCase{
		{masters: 1, variants: "token-after"},
		{masters: 1, variants: "rounds-up looks-first unchecked"},
		{masters: 5, variants: "in-turn reentrant"},
		{masters: 5},
		{masters: 5, variants: "breaker"},
		{masters: 5, variants: "fail-fast retries"},
		{masters: 3, variants: "restores-keys small-drift"},
		{masters: 5, variants: "stored-tokens"},
	})
}

func TestFullRunDoesNotBlameRedisPy(t *testing.T) {
	assertVerdict(t, redisPy(t), allScenarios, asExpected, "")
}
