package sim

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
)

// runAndDescribe runs a plan, and returns its outcome and a description for failure messages. In the plan
//
//	redlock any no-guard counter 2x1x200ms 138 1@write:pause,5s 2@1:hang,A,1s
//
// two clients each increment an unguarded counter once, working for 200 ms, and the seed is 138.
// Client 1 pauses for 5 s before its write, and master A hangs for 1 s at client 2's first step.
func runAndDescribe(t *testing.T, text string) (Outcome, string) {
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
		want            chaos.Outcome
		wantLostUpdates int
		wantDeadlocks   int
	}{
		{
			name:            "late write despite a watchdog",
			scheme:          "redlock-watchdog",
			faults:          "1@write:late-write,LONG",
			want:            chaos.Breaks,
			wantLostUpdates: 1,
		},
		{
			name:            "late write without a lease",
			scheme:          "setnx",
			faults:          "1@write:late-write,LONG",
			want:            chaos.Breaks,
			wantLostUpdates: 1,
		},
		{
			name:            "late write of a dead client",
			scheme:          "redlock",
			faults:          "1@write:late-write,LONG 1@1s:crash",
			want:            chaos.Breaks,
			wantLostUpdates: 1,
		},
		{
			name:            "pause before the write",
			scheme:          "redlock",
			faults:          "1@write:pause,LONG",
			want:            chaos.Breaks,
			wantLostUpdates: 1,
		},
		{
			name:   "pause before acquiring",
			scheme: "redlock",
			faults: "1@1:pause,LONG",
			want:   chaos.Holds,
		},
		{
			name:   "client clock jump",
			scheme: "redlock",
			faults: "2@150ms:client-clock,LONG",
			want:   chaos.Holds,
		},
		{
			name:   "a majority hangs",
			scheme: "redlock",
			faults: "1@1:hang,A,LONG 1@1:hang,B,LONG 1@1:hang,C,LONG",
			want:   chaos.Holds,
		},
		{
			name:   "a majority is unreachable",
			scheme: "redlock",
			faults: "1@1:cut,A 1@1:drop,B,LONG 1@1:hang,C,LONG",
			want:   chaos.Holds,
		},
		{
			name:   "slow network",
			scheme: "redlock-one",
			faults: "1@1:far,LONG",
			want:   chaos.Holds,
		},
		{
			name:   "stalled network",
			scheme: "redlock-one",
			faults: "1@1:stall,LONG",
			want:   chaos.Holds,
		},
		{
			name:   "the only master reboots",
			scheme: "redlock-one",
			faults: "1@1:reboot,A,LONG",
			want:   chaos.Holds,
		},
		{
			name:   "the only master hangs",
			scheme: "redlock-one",
			faults: "1@1:hang,A,LONG",
			want:   chaos.Holds,
		},
		{
			name:   "a clock jump prolongs a key",
			scheme: "single",
			faults: "1@write:clock,A,-LONG 1@write:crash",
			want:   chaos.Holds,
		},
		{
			name:   "pause without a lease",
			scheme: "setnx",
			faults: "1@write:pause,LONG",
			want:   chaos.Holds,
		},
		{
			name:   "late release",
			scheme: "setnx",
			faults: "1@write:late-request,A,LONG",
			want:   chaos.Holds,
		},
		// The master executes the request after its client has given up, and the key never expires.
		{
			name:          "abandoned request",
			scheme:        "setnx",
			faults:        "1@1:hang,A,LONG",
			want:          chaos.Breaks,
			wantDeadlocks: 2, // both clients give up
		},
	}
	// A client waits 20 s (maxWait) for the lock, so the faults end just before that, or long after it.
	durations := []string{"19.9s", "90s", "72h"}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			for _, duration := range durations {
				faults := strings.ReplaceAll(tt.faults, "LONG", duration)
				for _, waits := range []string{"", "waits "} { // clients poll, or use the lock's own waiting
					plan := tt.scheme + " any no-guard counter 2x1x200ms 138 " + waits + faults

					run, story := runAndDescribe(t, plan)

					assert.Equal(t, tt.wantLostUpdates, run.Verdict.LostUpdates, story)
					assert.Equal(t, tt.wantDeadlocks, run.Verdict.Deadlocks, story)
					assert.Equal(t, tt.want, run.Verdict.Outcome, story)
				}
			}
		})
	}
}

// The simulation limits the length of a run. If it stops a run early, a failure might still have
// followed, so the run is inconclusive unless it has already broken.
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
			want: chaos.Holds, // a client that cannot reach a quorum stops trying, so the run finishes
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
			run, story := runAndDescribe(t, tt.plan)

			assert.Equal(t, tt.want, run.Verdict.Outcome, story)
		})
	}
}

// This lock uses only master A of its five, so both clients give up although a majority is healthy.
func TestRunBlamesALockThatWaitsForAMinority(t *testing.T) {
	run, story := runAndDescribe(t, "single/5 any no-guard counter 2x1 138 1@1:hang,A,10m")

	assert.Equal(t, 2, run.Verdict.Deadlocks, story)
}

func TestPlayIsInconclusiveIfTheScriptLeavesAWriteInFlight(t *testing.T) {
	scenario := chaos.Scenario{TTL: TTL, Play: func(s *chaos.Script) {
		one := s.Client(1)
		one.Acquire()
		one.Read()
		one.SendWrite() // never delivered, so its effect is unknown
	}}

	history, verdict, err := Play(scenario, schemeNamed(t, "redlock"), chaos.NoGuard, nil)

	assert.Equal(t, chaos.Inconclusive, verdict.Outcome, "error: %v\n%v", err, history)
}
