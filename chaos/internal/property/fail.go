//go:build unix

package property

// This file fails a test. The mutant tests match the message, which names the violated rule, tells
// the story of the run, and ends with a command that reproduces it.

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
	"github.com/quorumlock/quorumlock/chaos/internal/property/execute"
	"github.com/quorumlock/quorumlock/chaos/internal/property/gen"
	"github.com/quorumlock/quorumlock/chaos/internal/property/rule"
	"github.com/quorumlock/quorumlock/chaos/internal/property/story"
)

// RequireHolds fails the test with a shrunk counterexample if a run on servers violates a rule.
func (env *Env) RequireHolds(t *testing.T, runs ...execute.Run) {
	t.Helper()
	for _, r := range runs {
		if violated := r.Violation(); violated != rule.None {
			env.Fail(t, violated, env.ShrinkOnServers(t.Context(), r, violated, env.servers.pools))
		}
	}
}

// Require fails the test with the rule and the runs' stories unless ok is true.
func (env *Env) Require(t *testing.T, ok bool, want rule.Rule, runs ...execute.Run) {
	t.Helper()
	if !ok {
		env.Fail(t, want, runs...)
	}
}

// Fail stops the test. It prints the violated rule, the runs' stories, and a command that
// reproduces the failure.
func (env *Env) Fail(t *testing.T, violated rule.Rule, runs ...execute.Run) {
	t.Helper()
	if violated == rule.ScriptAgrees { // either of the two runs can be the wrong one
		runs = append(runs, *runs[0].Simulated)
	}

	var text strings.Builder
	for _, r := range runs {
		if violated == rule.TokensGrow {
			r.History = untilBadToken(r.History)
		}
		fmt.Fprintf(&text, "%s:\n%s", setting(r), r.Story())
		if r.Err != nil {
			fmt.Fprintf(&text, "%s=> The run stops here: %v.\n", story.Indent, r.Err)
		}
		if testing.Verbose() {
			t.Logf("all events:\n%v", r.History)
		}
	}
	t.Fatalf("VIOLATED: %s\n%sTo reproduce: %s", violated, &text, env.Flags.ReproduceCommand())
}

// untilBadToken truncates the history after the first repeated or decreasing token.
func untilBadToken(h chaos.History) chaos.History {
	for end := range h {
		if check.Judge(h[:end], check.Criteria{}).TokenFaults > 0 {
			return h[:end]
		}
	}
	return h
}

// setting describes the run's servers, lock and guard.
func setting(r execute.Run) string {
	place, guard := "In the simulation", "no fencing"
	if r.Where != "" {
		place = "On " + r.Where
	}
	if r.Guard == chaos.GuardReadsWrites {
		guard = "fencing"
	}
	if gen.SchemeOf(r.Lock).Masters == 1 {
		return place + ", with one master and " + guard
	}
	return place + ", with five masters (A to E) and " + guard
}
