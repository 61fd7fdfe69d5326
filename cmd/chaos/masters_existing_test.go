//go:build unix

package main

import "testing"

// In these tests, the owner does the checking: it fails the test if chaos touches other keys or any setting.

func TestRunWaitsInTurnAndTouchesOnlyItsOwnKeys(t *testing.T) {
	o := startOwner(t)

	o.run(t, "run", "--scenario", "eviction", "--scheme", "redlock", "--guard", "no-guard")
	o.run(t, "run", "--scenario", "oversell", "--scheme", "redlock", "--guard", "reads+writes", "--resource", "redis")

	o.awaitWaiters(t)
}

func TestInterruptedSoakWaitsInTurnAndTouchesOnlyItsOwnKeys(t *testing.T) {
	o := startOwner(t)

	soakUntilALeaseIsOutlived(t, o.nodes, func() { o.awaitWaiters(t) })
}

func TestRunWorksOnThreeExistingMasters(t *testing.T) {
	o := startOwnerOf(t, 3)

	o.run(t, "run", "--scenario", "gc-pause", "--scheme", "redlock", "--guard", "reads+writes")
}
