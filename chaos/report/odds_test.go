package report

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/quorumlock/quorumlock/chaos/odds"
)

func TestTerminalOddsFitsTheScreenAndAsksOnlyOpenQuestions(t *testing.T) {
	for _, preset := range odds.Presets() {
		n, err := odds.ParseAddress("data=yes,masters=6,restarts-per-year=2,preset=" + preset.Word)
		must(t, err)
		text := render(t, Results{Table: new(odds.Compute(n))}.TerminalOdds)
		assertContainsAll(t, text, "GO_ON=no", "6 masters", "by lease")
		for line := range strings.SplitSeq(text, "\n") {
			if utf8.RuneCountInString(line) > screenWidth || strings.Contains(line, "DATA=") || strings.Contains(line, "COST=") {
				t.Errorf("%s: %s", preset.Word, line)
			}
		}
	}
}

func TestTerminalOddsBeginsWithTheVerdictAndEndsWithItsSettings(t *testing.T) {
	const height = 24 - 1 // the shell's prompt follows
	for _, preset := range odds.Presets() {
		for _, data := range []string{"", "no", "database", "yes", "unguarded"} {
			for _, goOn := range []string{"", "no", "failover", "yes", "two"} {
				for _, cost := range []string{"", "100000"} {
					address := fmt.Sprintf("preset=%s,data=%s,go-on=%s,cost=%s", preset.Word, data, goOn, cost)
					n, err := odds.ParseAddress(address)
					must(t, err)
					table := &odds.Table{Numbers: n}
					text := render(t, Results{Table: table}.TerminalOdds)
					lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
					if slices.ContainsFunc(lines, func(line string) bool { return utf8.RuneCountInString(line) > 80 }) {
						t.Errorf("%s: a line is too long:\n%s", address, text)
					}
					screen := sentences(strings.ReplaceAll(strings.Join(lines[max(0, len(lines)-height):], "\n"), "\\\n", ""))
					advice := table.Advice()
					if !strings.HasPrefix(sentences(text), "VERDICT: "+advice[0].Take) {
						t.Errorf("%s: the verdict is not first:\n%s", address, text)
					}
					var want []string
					for _, a := range advice[1:] {
						if !isQuestion(a) {
							want = append(want, sentences(a.Case+":", a.Take, a.Command))
						}
					}
					if !strings.Contains(screen, advice[0].Take) || !strings.HasSuffix(screen, sentences(want...)) {
						t.Errorf("%s: the last screen lacks a part of the verdict or the settings:\n%s", address, text)
					}
				}
			}
		}
	}
}

func TestTerminalOddsOmitsTheTableIfItAdvisesAgainstRedis(t *testing.T) {
	n, err := odds.ParseAddress("data=database,restarts-per-year=2")
	must(t, err)
	r, _ := largestRun()
	r.Table = new(odds.Compute(n))
	text := render(t, r.TerminalOdds)
	assertContainsAll(t, text, "No Redis")
	if strings.Contains(text, r.Table.Grid().Title) || strings.Contains(text, "down-after") || strings.Contains(text, "by lease") {
		t.Error(text)
	}
}

func TestLoadKeepsACountedTableAndAdvisesForItsNumbers(t *testing.T) {
	const stored = `{"meta": {}, "cells": [], "table": {
		"numbers": "lease=10s,work=2s,rate=6/min,clients=4,round-trip=2ms,lag=2ms,masters=5,pause=1min,clock-step=1min,restart=100ms,outage=1min,down-after=30s,fsync=1s,seed=8",
		"rows": [{"name": "one Redis", "masters": 1, "servers": 1, "round_trips": 1, "master_dies": {"median_ns": 5, "longest_ns": 6, "runs": 25},
			"cells": [{"fault": "restart", "two_holders": {"value": 0.03, "low": 0.028, "high": 0.031, "events": 818, "runs": 1904}}]}]}}`
	path := filepath.Join(t.TempDir(), "results.json")
	must(t, os.WriteFile(path, []byte(stored), 0o600))
	r, err := Load(path)
	must(t, err)
	if c := r.Table.Rows[0].Cells[0].TwoHolders; c.Events != 818 || c.Basis != "" {
		t.Errorf("%+v", c)
	}
	for _, text := range []string{render(t, r.TerminalOdds), render(t, r.Tables)} {
		assertContainsAll(t, text, "The lease is 10 s", "never")
	}
}

func TestCommandLinesKeepAFlagWithItsValue(t *testing.T) {
	for length := 1; length < screenWidth; length++ {
		key := "--key " + strings.Repeat("k", length)

		lines := commandLines("redlock run " + key + " --skip-if-held --ttl 30s -- ./job")

		assertContainsAll(t, strings.Join(lines, "\n"), key, "--ttl 30s", "-- ./job")
	}
}
