package report

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/english"
	"github.com/quorumlock/quorumlock/chaos/internal/odds"
	"github.com/quorumlock/quorumlock/internal/testing/tier"
)

// The output asks a question by naming the variable that answers it. These settings answer DATA, but
// leave GO_ON open. The advice discusses COST only if the user gives one.
func TestTerminalOddsFitsTheScreenAndAsksOnlyOpenQuestions(t *testing.T) {
	for _, preset := range odds.Presets() {
		t.Run(preset.Word, func(t *testing.T) {
			n, err := odds.ParseAddress("data=yes,masters=6,restarts-per-year=2,preset=" + preset.Word)
			require.NoError(t, err)

			text := render(t, Results{Table: new(odds.Compute(n))}.TerminalOdds)

			assertContainsAll(t, text, "GO_ON=no", "6 masters", "by lease")
			assert.NotContains(t, text, "DATA=")
			assert.NotContains(t, text, "COST=")
			assertMaxWidth(t, text, screenWidth)
		})
	}
}

// allAnswers returns an address for every combination of a preset and the reader's answers. An
// address is a comma-separated list of settings, in which an empty value leaves a question open.
func allAnswers() (addresses []string) {
	for _, preset := range odds.Presets() {
		for _, data := range []string{"", "no", "database", "yes", "unguarded"} {
			for _, goOn := range []string{"", "no", "failover", "yes", "two"} {
				for _, cost := range []string{"", "100000"} {
					address := fmt.Sprintf("preset=%s,data=%s,go-on=%s,cost=%s", preset.Word, data, goOn, cost)
					addresses = append(addresses, address)
				}
			}
		}
	}
	return addresses
}

// lastScreen returns the part of text that stays visible on a terminal with 24 rows, as one line.
func lastScreen(text string) string {
	const height = 24 - 1 // the shell's prompt follows
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	visible := strings.Join(lines[max(0, len(lines)-height):], "\n")
	return english.Sentences(strings.ReplaceAll(visible, "\\\n", "")) // rejoins continued commands
}

// advisedSettingsText joins the parts of the advice that are neither its verdict nor a question.
func advisedSettingsText(advice []odds.Advice) (text string) {
	for _, a := range advice[1:] {
		if !isQuestion(a) {
			text = english.Sentences(text, a.Case+":", a.Take, a.Command)
		}
	}
	return text
}

// The start of a long output scrolls away, so the last screen must show the verdict, followed by
// the settings to copy.
func TestTerminalOddsEndsWithItsOnlyVerdictAndTheSettings(t *testing.T) {
	for _, address := range tier.Sample(5, allAnswers()) {
		t.Run(address, func(t *testing.T) {
			n, err := odds.ParseAddress(address)
			require.NoError(t, err)
			table := &odds.Table{Numbers: n}
			advice := table.Advice()
			verdict := advice[0].Take
			settings := advisedSettingsText(advice)

			text := render(t, Results{Table: table}.TerminalOdds)

			assertMaxWidth(t, text, 80)
			assert.Equal(t, 1, strings.Count(english.Sentences(text), verdict), "verdicts in:\n%s", text)
			screen := lastScreen(text)
			assert.Contains(t, screen, verdict, "full output:\n%s", text)
			assert.Regexp(t, regexp.QuoteMeta(settings)+"$", screen, "full output:\n%s", text)
		})
	}
}

func TestTerminalOddsOmitsTheTableIfItAdvisesAgainstRedis(t *testing.T) {
	n, err := odds.ParseAddress("data=database,restarts-per-year=2")
	require.NoError(t, err)
	r, _ := largestRun()
	r.Table = new(odds.Compute(n))

	text := render(t, r.TerminalOdds)

	assert.Contains(t, text, "No Redis")
	assert.NotContains(t, text, r.Table.Grid().Title)
	assert.NotContains(t, text, "down-after")
	assert.NotContains(t, text, "by lease")
}

func TestLoadAcceptsAnOddsTableOfCountedRuns(t *testing.T) {
	// In this format, a figure counts events in simulated runs, and has no basis.
	const numbers = "lease=10s,work=2s,rate=6/min,clients=4,round-trip=2ms,lag=2ms,masters=5,pause=1min," +
		"clock-step=1min,restart=100ms,outage=1min,down-after=30s,fsync=1s,seed=8"
	const stored = `{"meta": {}, "cells": [], "table": {
		"numbers": "` + numbers + `",
		"rows": [{
			"name": "one Redis", "masters": 1, "servers": 1, "round_trips": 1,
			"master_dies": {"median_ns": 5, "longest_ns": 6, "runs": 25},
			"cells": [{
				"fault": "restart",
				"two_holders": {"value": 0.03, "low": 0.028, "high": 0.031, "events": 818, "runs": 1904}
			}]
		}]
	}}`
	path := filepath.Join(t.TempDir(), "results.json")
	require.NoError(t, os.WriteFile(path, []byte(stored), 0o600))

	r, err := Load(path)

	require.NoError(t, err)
	twoHolders := r.Table.Rows[0].Cells[0].TwoHolders
	assert.Equal(t, 818, twoHolders.Events)
	assert.Empty(t, twoHolders.Basis)
	for _, text := range []string{render(t, r.TerminalOdds), render(t, r.Tables)} {
		assertContainsAll(t, text, "The lease is 10 s", "never")
	}
}

// As the key grows, it pushes each later flag across the edge of the screen, where the line must wrap.
func TestCommandLinesKeepAFlagWithItsValue(t *testing.T) {
	for length := 1; length < screenWidth; length++ {
		key := "--key " + strings.Repeat("k", length)

		lines := commandLines("redlock run " + key + " --skip-if-held --ttl 30s -- ./job")

		assertContainsAll(t, strings.Join(lines, "\n"), key, "--ttl 30s", "-- ./job")
	}
}
