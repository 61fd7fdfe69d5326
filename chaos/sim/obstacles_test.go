package sim

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
)

// runText runs a plan in the format that mustParsePlan describes, and returns its outcome and story.
func runText(t *testing.T, text string) (Outcome, string) {
	t.Helper()
	plan := mustParsePlan(t, text)
	s := schemeNamed(t, plan.Scheme)
	return Run(s, plan, nil), describeRun(Cell{Scheme: s}, plan)
}

// A long fault must neither hide a lost update nor be mistaken for a deadlock.
func TestRunJudgesAFaultOfAnyLength(t *testing.T) {
	tests := []struct {
		name            string
		scheme          string
		faults          string // LONG stands for each of several durations
		wantLostUpdates int
		wantDeadlocks   int
	}{
		{
			name:            "late write despite a watchdog",
			scheme:          "redlock-watchdog",
			faults:          "1@write:late-write,LONG",
			wantLostUpdates: 1,
		},
		{name: "late write without a lease", scheme: "setnx", faults: "1@write:late-write,LONG", wantLostUpdates: 1},
		{
			name:            "late write of a dead client",
			scheme:          "redlock",
			faults:          "1@write:late-write,LONG 1@1s:crash",
			wantLostUpdates: 1,
		},
		{name: "pause before the write", scheme: "redlock", faults: "1@write:pause,LONG", wantLostUpdates: 1},
		{name: "pause before acquiring", scheme: "redlock", faults: "1@1:pause,LONG"},
		{name: "client clock jump", scheme: "redlock", faults: "2@150ms:client-clock,LONG"},
		{name: "a majority hangs", scheme: "redlock", faults: "1@1:hang,A,LONG 1@1:hang,B,LONG 1@1:hang,C,LONG"},
		{name: "a majority is unreachable", scheme: "redlock", faults: "1@1:cut,A 1@1:drop,B,LONG 1@1:hang,C,LONG"},
		{name: "slow network", scheme: "redlock-one", faults: "1@1:far,LONG"},
		{name: "stalled network", scheme: "redlock-one", faults: "1@1:stall,LONG"},
		{name: "the only master reboots", scheme: "redlock-one", faults: "1@1:reboot,A,LONG"},
		{name: "the only master hangs", scheme: "redlock-one", faults: "1@1:hang,A,LONG"},
		{name: "a clock jump prolongs a key", scheme: "single", faults: "1@write:clock,A,-LONG 1@write:crash"},
		{name: "pause without a lease", scheme: "setnx", faults: "1@write:pause,LONG"},
		{name: "late release", scheme: "setnx", faults: "1@write:late-request,A,LONG"},
		// The master executes the request after its client has given up, and the key never expires.
		{name: "abandoned request", scheme: "setnx", faults: "1@1:hang,A,LONG", wantDeadlocks: 2},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			wantHolds := tt.wantLostUpdates == 0 && tt.wantDeadlocks == 0
			for _, duration := range []string{"19.9s", "90s", "72h"} {
				faults := strings.ReplaceAll(tt.faults, "LONG", duration)
				for _, waits := range []string{"", "waits "} {
					run, story := runText(t, tt.scheme+" any no-guard counter 2x1x200ms 138 "+waits+faults)

					assert.Equal(t, tt.wantLostUpdates, run.Verdict.LostUpdates, story)
					assert.Equal(t, tt.wantDeadlocks, run.Verdict.Deadlocks, story)
					assert.Equal(t, wantHolds, run.Verdict.Outcome == chaos.Holds, story)
				}
			}
		})
	}
}

func TestRunHoldsOnlyIfItFinishes(t *testing.T) {
	tests := []struct {
		name string
		plan string
		want chaos.Outcome
	}{
		{
			name: "long work that finishes",
			plan: "single-watchdog any no-guard counter 2x1x2m 138",
			want: chaos.Holds,
		},
		{
			name: "a permanent partition",
			plan: "single any no-guard counter 2x1 138 1@1:cut,A",
			want: chaos.Holds,
		},
		{
			name: "work that outlasts the run",
			plan: "single-watchdog any no-guard counter 1x1x1000h 138",
			want: chaos.Inconclusive,
		},
		{
			name: "a pause that outlasts the run",
			plan: "redlock any cas counter 2x1 138 1@1:pause,2000000h",
			want: chaos.Inconclusive,
		},
		{
			name: "an overlap in an unfinished run",
			plan: "no-lock any no-guard counter 2x1x2000000h 138",
			want: chaos.Breaks,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			run, story := runText(t, tt.plan)

			assert.Equal(t, tt.want, run.Verdict.Outcome, story)
		})
	}
}

// The scheme uses only the first of its five masters.
func TestRunBlamesALockThatWaitsForAMinority(t *testing.T) {
	run, story := runText(t, "single/5 any no-guard counter 2x1 138 1@1:hang,A,10m")

	assert.Equal(t, 2, run.Verdict.Deadlocks, story)
}

func TestPlayIsInconclusiveIfTheScriptLeavesAWriteInFlight(t *testing.T) {
	scenario := chaos.Scenario{TTL: TTL, Play: func(s *chaos.Script) {
		one := s.Client(1)
		one.Acquire()
		one.Read()
		one.SendWrite()
	}}

	history, verdict, err := Play(scenario, schemeNamed(t, "redlock"), chaos.NoGuard, nil)

	assert.Equal(t, chaos.Inconclusive, verdict.Outcome, "error: %v\n%v", err, history)
}
