//go:build unix && full && !race

package main

import (
	"slices"
	"testing"
)

func TestFullRunOfAllScenariosNamesTheMistakeOfALock(t *testing.T) {
	cases := append(slices.Clone(wrongLocks), lockCase{masters: 1, variants: "never-grants", says: "did not get a free lock"})
	for i := range cases {
		cases[i].scenario = ""
	}
	assertVerdicts(t, 3, unexpected, cases)
}

func TestFullRunDoesNotBlameACorrectLock(t *testing.T) {
	assertVerdicts(t, 2, asExpected, []lockCase{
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

func TestFullRunDoesNotBlameRedisPy(t *testing.T) { assertVerdict(t, redisPy(t), "", asExpected, "") }
