//go:build long

package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/redlock"
)

func TestPlayReportsNoWrongOutcomeBecauseMastersStaySlow(t *testing.T) {
	forEachExpectedRun(t, func(t *testing.T, r *Runner, scenario chaos.Scenario, lock chaos.Scheme, guard chaos.Guard) {
		roundTrips := []time.Duration{schemes.MasterTimeout(scenario.TTL, 0) * 3 / 2}
		if lock.Masters == 1 {
			roundTrips = append(roundTrips, 6*time.Second) // most of these locks wait for 5 s
		}
		for _, roundTrip := range roundTrips {
			assertNoSlowCallMisleads(t, r, scenario, lock, guard, slowdown{roundTrip: roundTrip})
		}
	})
}

func TestPlayPassesNoBrokenLockBecauseItsAttemptsFail(t *testing.T) {
	failures := []struct {
		name    string
		program string
		failure failure
	}{
		{name: "a built-in lock gets one error", failure: failure{err: errReset, attempts: 1}},
		{name: "a program gets one error", program: "lock", failure: failure{err: errReset, attempts: 1}},
		{name: "a program never reconnects", program: "lock", failure: failure{err: errReset, attempts: 1e9}},
		{name: "a program calls an error a refusal", program: "lock", failure: failure{err: redlock.ErrHeld, attempts: 1}},
		{name: "a program misses its grant", program: "lock", failure: failure{err: errReset, attempts: 1, executed: true}},
		{name: "a program calls a missed grant a refusal", program: "lock", failure: failure{err: redlock.ErrHeld, attempts: 1, executed: true}},
	}
	forEachExpectedRun(t, func(t *testing.T, r *Runner, scenario chaos.Scenario, lock chaos.Scheme, guard chaos.Guard) {
		// A retry changes the tokens that a guard sees. In ghost-lock, the attempt is meant to fail.
		if guard != chaos.NoGuard || scenario.Name == "ghost-lock" {
			return
		}
		for _, tt := range failures {
			lock.Program = tt.program
			if _, verdict, _ := r.play(scenario, lock, guard, nil); verdict.Outcome != chaos.Breaks {
				continue
			}
			if tt.failure.executed && scenario.Name == "pause-in-acquire" {
				continue // the pause explains the missed grant
			}
			const attempts = 8 // any later attempt is a retry, or part of a workload
			for start := range attempts {
				tt.failure.after = start

				history, verdict, _ := r.play(scenario, failing(lock, tt.failure), guard, nil)

				assert.NotEqual(t, chaos.Holds, verdict.Outcome, "%s after %d attempts:\n%v", tt.name, start, history)
			}
		}
	})
}
