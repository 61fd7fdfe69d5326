//go:build unix && full

package main

import (
	"testing"
)

// In these tests, the owner does the checking: it fails the test if chaos touches other keys or any setting.

func TestFullRunTouchesOnlyItsOwnKeys(t *testing.T) {
	o := startOwner(t)

	o.run(t, "run", "--schedules", "0") // skip the search, which uses no master
}

func TestFullSoakTouchesOnlyItsOwnKeys(t *testing.T) {
	o := startOwner(t)

	o.run(t, "soak", "--minutes", "0.6", "--clients", "4", "--seed", "1") // long enough for both kinds of phases

	o.awaitWaiters(t)
}

func TestFullLockProgramTouchesOnlyItsOwnKeys(t *testing.T) {
	program := redisPy(t)
	o := startOwner(t)

	o.run(t, "run", "--lock", program, "--scheme", "redis_py", "--scenario", "gc-pause")
}
