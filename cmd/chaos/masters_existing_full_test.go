//go:build unix && full

package main

import (
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestFullRunTouchesOnlyItsOwnKeys(t *testing.T) {
	startOwner(t).run(t, "run", "--schedules", "0") // the search uses no master
}

func TestFullSoakTouchesOnlyItsOwnKeys(t *testing.T) {
	o := startOwner(t)
	o.run(t, "soak", "--minutes", "0.6", "--clients", "4", "--seed", "1") // both kinds of phases
	o.awaitWaiters(t)
}

func TestFullLockProgramTouchesOnlyItsOwnKeys(t *testing.T) {
	program := testenv.Python(t, "redis") + " ../../chaos/external/examples/redis_py.py"
	startOwner(t).run(t, "run", "--lock", program, "--scheme", "redis_py", "--scenario", "gc-pause")
}
