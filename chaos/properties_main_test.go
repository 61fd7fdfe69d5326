//go:build unix && !race

package chaos_test

// This file builds what the properties share, before any test runs.

// On real servers, a safety violation that a slow machine cannot explain fails at once: a token that
// does not grow, or a lost update despite fencing. So do a second valid lease, a holder without a
// majority of keys, and a master that had the holder's key but does not keep it for the whole lease,
// unless an injected fault accounts for them. Any other difference from the simulation is retried with
// twice the lease. It fails if it appears three times, or in the fifth attempt. The REPEATED line counts
// these runs.
//
// A measured stall can make a run INCONCLUSIVE. A property without a conclusive run says NOT TESTED,
// which is a failure only with QUORUMLOCK_REQUIRE=1.

import (
	"os"
	"testing"

	"github.com/redis/go-redis/v9/logging"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/live/agent"
	"github.com/quorumlock/quorumlock/chaos/internal/property"
	"github.com/quorumlock/quorumlock/chaos/internal/property/evidence"
	"github.com/quorumlock/quorumlock/chaos/internal/property/execute"
)

var (
	env    *property.Env    // the flags, the simulation and the real servers
	report *evidence.Report // prints the claims and their evidence
)

func TestMain(m *testing.M) {
	agent.RunClientIfChild() // the clients are child processes of this test binary
	logging.Disable()

	env = property.NewEnv(property.ParseFlags(defaultNodes), execute.Hooks{
		KeyOn:              (*chaos.Script).KeyOn,
		Narrate:            (*chaos.Client).Narrate,
		GrantedDuringLease: (*chaos.Client).GrantedDuringLease,
	})
	report = env.Report

	os.Exit(env.RunTests(m))
}
