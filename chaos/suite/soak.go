//go:build unix

package suite

import (
	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/sim"
)

// soakFaults lists the faults injected by a soak test, using the simulation's names for them.
var soakFaults = []string{
	"client-pause", "client-crash", "client-clock-back", "late-write", "late-packets", "lost-packets",
	"master-hang", "master-restart", "master-amnesia", "master-clock-forward",
}

// ExpectedOfSoak returns the expected outcome of a soak test: [chaos.Breaks] if any of its faults
// breaks the scheme and guard in the simulation, and [chaos.Holds] otherwise.
func ExpectedOfSoak(scheme string, guard chaos.Guard) chaos.Outcome {
	for _, fault := range soakFaults {
		if sim.Expected(scheme, fault, guard) == chaos.Breaks {
			return chaos.Breaks
		}
	}
	return chaos.Holds
}
