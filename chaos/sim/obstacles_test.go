package sim

import (
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
)

// runText plays a plan, and returns its outcome and its story.
func runText(t *testing.T, text string) (Outcome, string) {
	t.Helper()
	plan, err := ParsePlan(text)
	must(t, err)
	s := schemeNamed(t, plan.Scheme)
	return Run(s, plan, nil), describeRun(Cell{Scheme: s}, plan)
}

func TestRunJudgesAFaultOfAnyLength(t *testing.T) {
	for _, test := range []struct {
		scheme, faults  string
		lost, deadlocks int
	}{
		{"redlock-watchdog", "1@write:late-write,LONG", 1, 0},
		{"setnx", "1@write:late-write,LONG", 1, 0},
		{"redlock", "1@write:late-write,LONG 1@1s:crash", 1, 0},
		{"redlock", "1@write:pause,LONG", 1, 0},
		{"redlock", "1@1:pause,LONG", 0, 0},
		{"redlock", "2@150ms:client-clock,LONG", 0, 0},
		{"redlock", "1@1:hang,A,LONG 1@1:hang,B,LONG 1@1:hang,C,LONG", 0, 0},
		{"redlock", "1@1:cut,A 1@1:drop,B,LONG 1@1:hang,C,LONG", 0, 0},
		{"redlock-one", "1@1:far,LONG", 0, 0},
		{"redlock-one", "1@1:stall,LONG", 0, 0},
		{"redlock-one", "1@1:reboot,A,LONG", 0, 0},
		{"redlock-one", "1@1:hang,A,LONG", 0, 0},
		{"single", "1@write:clock,A,-LONG 1@write:crash", 0, 0},
		{"setnx", "1@write:pause,LONG", 0, 0},
		{"setnx", "1@write:late-request,A,LONG", 0, 0}, // the release
		{"setnx", "1@1:hang,A,LONG", 0, 2},             // the master runs a request that its client has given up
	} {
		for _, long := range []string{"19.9s", "90s", "72h"} {
			for _, waits := range []string{"", "waits "} {
				o, story := runText(t, test.scheme+" any no-guard counter 2x1x200ms 138 "+waits+strings.ReplaceAll(test.faults, "LONG", long))
				v, holds := o.Verdict, test.lost+test.deadlocks == 0
				if v.LostUpdates != test.lost || v.Deadlocks != test.deadlocks || holds != (v.Outcome == chaos.Holds) {
					t.Errorf("want %d lost updates and %d deadlocks: %s", test.lost, test.deadlocks, story)
				}
			}
		}
	}
}

func TestRunHoldsOnlyIfItHasEnded(t *testing.T) {
	for plan, want := range map[string]chaos.Outcome{
		"single-watchdog any no-guard counter 2x1x2m 138":    chaos.Holds,
		"single any no-guard counter 2x1 138 1@1:cut,A":      chaos.Holds,
		"single-watchdog any no-guard counter 1x1x1000h 138": chaos.Inconclusive,
		"redlock any cas counter 2x1 138 1@1:pause,2000000h": chaos.Inconclusive,
		"no-lock any no-guard counter 2x1x2000000h 138":      chaos.Breaks,
	} {
		if o, story := runText(t, plan); o.Verdict.Outcome != want {
			t.Errorf("want %q: %s", want, story)
		}
	}
}

// The scheme uses only the first of its five masters.
func TestRunBlamesALockThatWaitsForAMinority(t *testing.T) {
	if o, story := runText(t, "single/5 any no-guard counter 2x1 138 1@1:hang,A,10m"); o.Verdict.Deadlocks != 2 {
		t.Error(story)
	}
}

func TestPlayIsInconclusiveIfTheScriptLeavesAWriteInFlight(t *testing.T) {
	scenario := chaos.Scenario{TTL: TTL, Play: func(s *chaos.Script) {
		one := s.Client(1)
		one.Acquire()
		one.Read()
		one.SendWrite()
	}}
	if h, v, err := Play(scenario, schemeNamed(t, "redlock"), chaos.NoGuard, nil); v.Outcome != chaos.Inconclusive {
		t.Errorf("%s, %v:\n%s", v.Outcome, err, h)
	}
}
