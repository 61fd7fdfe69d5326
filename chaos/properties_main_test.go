//go:build unix && !race

package chaos_test

// This file builds what the properties share, before any test runs.

import (
	"os"
	"testing"

	"github.com/redis/go-redis/v9/logging"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/property"
	"github.com/quorumlock/quorumlock/chaos/internal/property/evidence"
	"github.com/quorumlock/quorumlock/chaos/internal/property/execute"
	"github.com/quorumlock/quorumlock/chaos/live/agent"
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
