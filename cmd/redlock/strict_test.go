//go:build unix

package main

import (
	"testing"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// In strict mode, a master counts toward a quorum only if it has the marker key that redlock init writes. A master
// that loses its data loses the marker too.

// shortInit keeps init's wait for older leases short.
const shortInit = "--longest-ttl=10ms"

func TestInitRequiresTheLongestTTL(t *testing.T) {
	c := startMasters(t, 5)

	execute(c.env(), "init").assertExit(t, exitUsage, "longest-ttl")
	execute(c.env(), "init", "--longest-ttl=0").assertExit(t, exitUsage, "longest TTL")
}

func TestStrictModeRefusesMastersWithoutAMarker(t *testing.T) {
	c := startMasters(t, 5)

	execute(c.env(), "init", shortInit).assertExit(t, exitNoQuorum, "0 of 5 masters have a marker (need 3)", "--first")
	execute(c.env(), "run", "--strict", "--key=k", "--wait=0", "true").assertExit(t, exitNoQuorum, "has no marker")
	execute(c.env(), "status", "--strict", "k").assertExit(t, exitNoQuorum, "has no marker")
	execute(c.env(), "doctor", "--strict").assertExit(t, exitCritical, "has no marker", "redlock init")
}

func TestInitEnablesLockingInStrictMode(t *testing.T) {
	c := startMasters(t, 5)

	execute(c.env(), "init", shortInit, "--first").assertExit(t, 0, "waiting 10ms", "all masters have a marker")

	execute(c.env(), "run", "--strict", "--key=k", "--wait=0", "true").assertSilentExit(t, 0)
	execute(c.env(), "bench", "--strict", "--count=10", "--clients=2").assertExit(t, 0)
}

func TestStrictModeExcludesAMasterThatLostItsDataUntilInit(t *testing.T) {
	c := startMasters(t, 5)

	execute(c.env(), "init", shortInit, "--first").assertExit(t, 0)

	// Master 0 loses its data. Status still shows the counter of the other masters.
	c.do("SET " + transport.SharedCounterKey("k") + " 01234567")
	c.onMaster(0).do("FLUSHALL")
	execute(c.env(), "status", "--strict", "k").assertExit(t, 0, "free on 4 of 5", "has no marker", " 1234567")
	execute(c.env(), "doctor", "--strict").assertExit(t, exitWarning, "has no marker")

	// Init restores master 0's marker, but cannot reach master 4.
	c.killMaster(4)
	execute(c.env(), "init", shortInit).
		assertExit(t, exitNoQuorum, "4 of 5 masters have a marker", "connection refused")
}
