//go:build unix

package suite

import (
	"cmp"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/sim"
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
	switch {
	case guard == chaos.GuardCAS && scheme == "redlock-naive":
		return chaos.Holds // it takes a partition that never heals to block its clients
	case guard == chaos.GuardWrites && scheme == "redlock-shared":
		return chaos.Breaks // the search omits this guard, but the writers are like redlock's
	case guard == chaos.GuardMark:
		// The search omits this guard. Like fencing, it stops a paused holder only if it has a token.
		return cmp.Or(sim.Expected(scheme, "client-pause", chaos.GuardReadsWrites), chaos.Holds)
	}
	for _, fault := range soakFaults {
		if sim.Expected(scheme, fault, guard) == chaos.Breaks {
			return chaos.Breaks
		}
	}
	return chaos.Holds
}
