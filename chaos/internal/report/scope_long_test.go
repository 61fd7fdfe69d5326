//go:build long

package report

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
)

func TestOutputsClaimOnlyWhatRan(t *testing.T) {
	// A report may use one of these phrases only if the run has a cell for each of its patterns.
	evidenceByPhrase := map[string][]cellPattern{
		"the lock alone (no-guard) was enough": {
			{guard: chaos.NoGuard, verdict: chaos.Holds},
		},
		"passed without a guard": {
			{guard: chaos.NoGuard, verdict: chaos.Holds},
		},
		"broke with every guard": {
			{guarded: true, verdict: chaos.Breaks},
		},
		"passed with fenced writes": {
			{guard: chaos.NoGuard, verdict: chaos.Breaks},
			{guard: chaos.GuardWrites, verdict: chaos.Holds},
		},
		"the lock alone broke": {
			{guard: chaos.NoGuard, verdict: chaos.Breaks},
		},
		"broke with each check": {
			{guarded: true, verdict: chaos.Breaks},
		},
		"no tested guard prevented it": {
			{scheme: "mine", guarded: true, verdict: chaos.Breaks},
		},
		"Every tested lock broke": {
			{scheme: "mine", guard: chaos.NoGuard, verdict: chaos.Breaks},
		},
		"tokens did not protect": {
			{guard: chaos.GuardReadsWrites, verdict: chaos.Breaks},
		},
		"broke even with the token": {
			{scheme: "redlock-slots", guard: chaos.GuardReadsWrites, verdict: chaos.Breaks},
		},
		"With redlock-slots,": {
			{fault: "fourth-holder", scheme: "redlock-slots", notVerdict: chaos.Inconclusive},
		},
		"With guard writes, the resource accepted": {
			{fault: "late-writer", guard: chaos.GuardWrites, verdict: chaos.Breaks},
		},
		"gc-pause/redis": {
			{fault: "gc-pause/redis"},
		},
	}

	seen := map[string]bool{}
	for seed := range uint64(150) {
		r := randomRun(seed)
		text := textOfEveryOutput(t, r)

		for phrase, patterns := range evidenceByPhrase {
			if !strings.Contains(text, phrase) {
				continue
			}
			seen[phrase] = true
			for _, pattern := range patterns {
				require.True(t, hasCell(r, pattern), "seed %d: %q appears without a cell %+v", seed, phrase, pattern)
			}
		}
		require.NotContains(t, text, "0 of 0", "seed %d: nothing was measured", seed)
	}

	for phrase := range evidenceByPhrase {
		assert.Contains(t, seen, phrase, "no seed tests this phrase")
	}
}
