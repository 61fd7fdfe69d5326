//go:build unix && !race

package chaos_test

// This file tests which failures are retried, and that running a case again never hides a failure.

import (
	"errors"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// The masters delete the holder's key, as a bug in the Lua script would.
func TestComparisonRetriesOnlyWhatAStallCanExplain(t *testing.T) {
	testenv.NoError(t, openServers())
	for name, test := range map[string]struct {
		beforeCheck, afterCheck []string // the masters that delete the key
		want                    rule
		wantViolations          int
	}{
		"two holders":     {nil, []string{"A", "B", "C"}, oneHolder, 1},
		"a lost majority": {[]string{"A", "B", "C"}, nil, keysOutlastLease, 1},
		"one missing key": {[]string{"A"}, nil, scriptAgrees, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := script{steps: []step{{work, 0}, {work, 1}}}
			c := &comparison{simulated: simulate(s, fiveMasters, fencing), on: chosen}
			r, violations := c.liveRun(), 0
			r.Scenario.Play = s.scenario(func(x *execution) {
				x.world.DropKey(test.beforeCheck...)
				c.checkStep(x)
				x.world.DropKey(test.afterCheck...)
			}).Play
			r.Each = func(e chaos.Event) {
				if e.Kind == chaos.Blamed {
					violations++
				}
			}
			got, err := c.runWithRetries(t.Context(), r)
			if got.wasSpoiled() {
				testenv.Missing(t, "the machine is too busy for a conclusive run")
			}
			f, failed := errors.AsType[*failure](err)
			if !failed || f.violated != test.want || violations != test.wantViolations {
				t.Errorf("got %v after %d safety violations, want %q after %d", err, violations, test.want, test.wantViolations)
			}
		})
	}
}

// The bug affects one master only, so the holder keeps its majority.
func TestComparisonFailsAtOnceIfAMasterDoesNotKeepAKey(t *testing.T) {
	testenv.NoError(t, openServers())
	for name, bug := range map[string]func(*chaos.Script){
		"deleted":       func(world *chaos.Script) { world.DropKey("A") },
		"expires early": func(world *chaos.Script) { world.StepClock("A", world.TTL/4) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := script{steps: []step{{work, 0}, {work, 1}}}
			c := &comparison{simulated: simulate(s, fiveMasters, fencing), on: withClock}
			r := c.liveRun()
			r.Scenario.StepsMasterClock = true
			r.Scenario.Play = s.scenario(func(x *execution) {
				c.checkStep(x)
				if x.observed == 0 {
					bug(x.world)
				}
			}).Play

			got, err := c.runWithRetries(t.Context(), r)

			if got.wasSpoiled() {
				testenv.Missing(t, "the machine is too busy for a conclusive run")
			}
			if f, failed := errors.AsType[*failure](err); !failed || f.violated != keysStay {
				t.Errorf("got %v, want %q", err, keysStay)
			}
		})
	}
}

func TestComparisonReportsAnUnsafeSimulatedRun(t *testing.T) {
	testenv.NoError(t, openServers())
	c := &comparison{simulated: simulate(script{steps: []step{{work, 0}}}, fiveMasters, fencing), on: chosen}
	c.simulated.Verdict.TokenFaults = 1

	_, err := c.runWithRetries(t.Context(), c.liveRun())

	f, failed := errors.AsType[*failure](err)
	if !failed {
		t.Fatalf("got %v, want a failure", err)
	}
	if got := shortenOnServers(t, f.run, f.violated).violation(); got != tokensGrow {
		t.Errorf("the reported run violates %q, want %q", got, tokensGrow)
	}
}

func TestFindViolationReturnsARunThatFailedOnlyOnce(t *testing.T) {
	for name, want := range map[string]rule{"safety": oneHolder, "liveness": clientsFinish} {
		t.Run(name, func(t *testing.T) {
			bug := errors.New("a bug that appears only once")
			execute := func(s script) run {
				r := run{script: s, Err: bug}
				bug = nil
				return r
			}
			violation := func(r run) rule {
				if r.Err != nil {
					return want
				}
				return none
			}

			r, found := findViolation(t, longScripts(fiveMasters), execute, violation)

			if !found {
				t.Fatalf("found no violation, want %q", want)
			}
			if got := violation(r); got != want {
				t.Errorf("the returned run violates %q, want %q", got, want)
			}
		})
	}
}

func TestSummaryBlamesTheMachineOnlyAfterAStall(t *testing.T) {
	differs := errors.New("the keys differ")
	got := summaryOf([]run{{}, {retried: []error{live.ErrBusy}}, {retried: []error{differs}}, {retried: []error{live.ErrBusy, differs}}})
	if want := "REPEATED: 3 of 4 runs on servers, 1 after a measured stall and 2 without one.\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
