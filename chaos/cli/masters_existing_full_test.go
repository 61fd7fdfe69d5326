//go:build full && unix

package cli

import (
	"testing"
)

// These tests run chaos on masters that belong to another user. The assertions are in startOwner, which watches the
// masters with MONITOR, and fails the test if chaos touches other keys or any setting. awaitWaiters confirms that
// clients have queued for a lock, so that those commands were checked too.

func TestFullRunTouchesOnlyItsOwnKeys(t *testing.T) {
	o := startOwner(t)

	o.run(t, "run", "--all", "--schedules", "0") // skip the search, which uses no master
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
