//go:build unix

package suite

import (
	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/sim"
)

// soakedIn has the faults of a soak, by their names in the simulation.
var soakedIn = []string{
	"client-pause", "client-crash", "client-clock-back", "late-write", "late-packets", "lost-packets",
	"master-hang", "master-restart", "master-amnesia", "master-clock-forward",
}

// ExpectedOfSoak returns chaos.Breaks if the scheme breaks in the simulation with one of the faults of a soak.
func ExpectedOfSoak(scheme string, guard chaos.Guard) chaos.Outcome {
	for _, fault := range soakedIn {
		if sim.Expected(scheme, fault, guard) == chaos.Breaks {
			return chaos.Breaks
		}
	}
	return chaos.Holds
}
