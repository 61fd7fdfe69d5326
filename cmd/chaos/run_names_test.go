//go:build unix

package main

import (
	"io"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/suite"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestRunAcceptsNamesInAnySpelling(t *testing.T) {
	flags := runFlags{nodes: "Embedded", out: t.TempDir(), Options: suite.Options{Scenario: "GC_Pause", Scheme: "Red-Lock", Guard: "NONE", Resource: "MEMORY"}}
	printed, results := mustRunSuite(t, flags)
	if c := results.Cells; len(c) != 1 || c[0].Fault != "gc-pause" || c[0].Scheme != "redlock" || c[0].Guard != "no-guard" {
		t.Errorf("played %+v:\n%s", c, printed)
	}
}

func TestRunSuggestsTheNearestName(t *testing.T) {
	for want, options := range map[string]suite.Options{
		"gc-pause": {Scenario: "gc-puase"}, "redlock": {Scheme: "redlok"}, "reads+writes": {Guard: "read-write"},
		"postgres": {Resource: "PostgreSQL"}, "embedded": {},
	} {
		flags := runFlags{nodes: "embeded", out: t.TempDir(), Options: options}
		testenv.ErrorContains(t, runSuite(t.Context(), io.Discard, flags), "did you mean "+want+"?")
	}
}

func TestReplayAcceptsNamesInAnySpelling(t *testing.T) {
	want := replay(t, "redlock client-pause no-guard stock 2x1 15 2@7:pause,861ms")
	if got := replay(t, "Redlock client_pause NoGuard STOCK 2x1 15 2@7:Pause,861ms"); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestRunAcceptsTheHeadingsOfTheTable(t *testing.T) {
	for heading, guard := range map[string]string{"lock-alone": "no-guard", "fencing": "reads+writes"} {
		options := suite.Options{Scenario: "gc-pause", Scheme: "one-redis", Guard: heading}
		printed, results := mustRunSuite(t, runFlags{nodes: "embedded", out: t.TempDir(), Options: options})
		if c := results.Cells; len(c) != 1 || c[0].Scheme != "redlock-one" || string(c[0].Guard) != guard {
			t.Errorf("ran %+v:\n%s", c, printed)
		}
	}
}

func TestRunSuggestsTheHeadingsOfTheTable(t *testing.T) {
	for _, test := range []struct {
		options suite.Options
		want    string
	}{
		{options: suite.Options{Guard: "fence"}, want: "fencing"},
		{options: suite.Options{Guard: "fencing-token"}, want: "fencing"},
		{options: suite.Options{Guard: "with fencing"}, want: "fencing"},
		{options: suite.Options{Guard: "alone"}, want: "lock-alone"},
		{options: suite.Options{Scheme: "redis"}, want: "one-redis"},
	} {
		_, err := suite.Choose(t.Context(), io.Discard, test.options)

		testenv.ErrorContains(t, err, "did you mean "+test.want+"?")
	}
}
