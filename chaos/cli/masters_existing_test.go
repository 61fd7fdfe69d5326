//go:build long && unix

package cli

import "testing"

// These tests run chaos on masters that belong to another user. The assertions are in startOwner, which watches the
// masters with MONITOR, and fails the test if chaos touches other keys or any setting. awaitWaiters confirms that
// clients have queued for a lock, so that those commands were checked too.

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
