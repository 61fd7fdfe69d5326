//go:build long

package sim

import (
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
)

// On a busy machine, a client's call can outlast a lease although the harness never stalls, because
// the client's backoff grows with its round trips. The script must notice this and make the run
// inconclusive. Otherwise it would blame a correct lock, or pass a broken one.
func TestPlayReportsNoWrongOutcomeBecauseAClientIsSlow(t *testing.T) {
	forEachExpectedRun(t, func(t *testing.T, r *Runner, scenario chaos.Scenario, lock chaos.Scheme, guard chaos.Guard) {
		timeout := schemes.MasterTimeout(scenario.TTL, 0)
		slowdowns := []slowdown{
			{delay: scenario.TTL * 9 / 10}, // just within the lease
			{delay: scenario.TTL * 3 / 2},  // past the lease
			{roundTrip: timeout / 4},       // well within the master timeout
			{roundTrip: timeout * 3 / 4},   // close to the master timeout

			{roundTrip: timeout * 3 / 2, lasts: scenario.TTL}, // many attempts time out
			{roundTrip: timeout * 3 / 2, lasts: timeout},      // only the first attempt times out
		}
		for _, slow := range slowdowns {
			assertNoSlowCallMisleads(t, r, scenario, lock, guard, slow)
		}
	})
}
