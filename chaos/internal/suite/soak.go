//go:build unix

package suite

import (
	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// soakFaults lists the faults injected by a soak test, using the simulation's names for them.
var soakFaults = []string{
	"client-pause", "client-crash", "client-clock-back", "late-write", "late-packets", "lost-packets",
	"master-hang", "master-restart", "master-amnesia", "master-clock-forward",
}

// ExpectedOfSoak returns the expected outcome of a soak test: [chaos.Breaks] if any of its faults
// can break the scheme and guard, and [chaos.Holds] otherwise.
func ExpectedOfSoak(scheme string, guard chaos.Guard) chaos.Outcome {
	if scheme == "redlock-drift" {
		scheme = "redlock" // the search omits it, because only its drift allowance differs
	}
	if guard == chaos.GuardMark {
		guard = chaos.GuardCAS // the search omits this guard, which needs no token either
	}
	switch {
	case guard == chaos.GuardCAS && scheme == "redlock-naive":
		return chaos.Holds // it takes a partition that never heals to block its clients
	case guard == chaos.GuardWrites && scheme == "redlock-shared":
		return chaos.Breaks // the search omits this guard, but the writers are like redlock's
	}
	for _, fault := range soakFaults {
		if sim.Expected(scheme, fault, guard) == chaos.Breaks {
			return chaos.Breaks
		}
	}
	return chaos.Holds
}
