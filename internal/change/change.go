// Package change plans a migration from one list of masters to another while clients continue to
// acquire locks.
//
// Clients from two consecutive steps run side by side, so every pair of their quorums must share a
// master. Steps that are further apart have no such overlap and must be separated by a wait. See
// docs/design/proofs/changes.md for the proof.
package change

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// A Setup is the configuration used by all clients in one step of a migration.
type Setup struct {
	Masters []string // no duplicates; a server has the same name in every setup
	Quorum  int
}

// Spare returns the number of masters that can be down without losing the quorum.
func (s Setup) Spare() int { return len(s.Masters) - s.Quorum }

// Overlap returns the minimum number of masters shared by a quorum of a and a quorum of b. The
// setups are compatible if the result is positive.
func Overlap(a, b Setup) int {
	shared := len(a.Masters) + len(b.Masters) - len(union(a, b))
	return max(shared-a.Spare()-b.Spare(), 0)
}

// Plan returns the sequence of setups to deploy, ending with to. Each step tolerates as many
// unavailable masters, and as many faulty ones, as the weaker of from and to.
func Plan(from, to Setup) []Setup {
	needed := min(Overlap(from, from), Overlap(to, to))
	if Overlap(from, to) >= needed {
		return []Setup{to}
	}
	all := union(from, to)
	// Go through a setup with all the masters. Its quorums must share at least needed masters with
	// those of from, with those of to, and with each other, which gives these three limits.
	spare := min(from.Quorum-needed, to.Quorum-needed, (len(all)-needed)/2)
	return []Setup{{Masters: all, Quorum: len(all) - spare}, to}
}

func union(a, b Setup) []string {
	all := slices.Clone(a.Masters)
	for _, master := range b.Masters {
		if !slices.Contains(all, master) {
			all = append(all, master)
		}
	}
	return all
}

// Times holds the values that determine how long to wait after a step. Clocks and counters are
// given as offsets from a single reference clock and cover both the old and the new masters.
type Times struct {
	Lease, MinHold   time.Duration // longest used by any client
	Slowest, Fastest time.Duration // slowest and fastest master clocks
	Counter          time.Duration // largest counter, as a time; at most Fastest if none is ahead
}

// Wait returns how long a step must remain in place after the last client from the previous step
// exits. By then that client's locks have expired, and every master has been issuing tokens higher
// than the client's for a full lease, which is how long a crashed reader can keep a lower token in
// use.
func (t Times) Wait() time.Duration {
	// lead is how far the old client's tokens may be ahead of the lowest token issued now.
	lead := max(t.Fastest+transport.Tolerance, t.Counter) - (t.Slowest - transport.Tolerance)
	// Add 1 ns because the wait must exceed the lead, and round up to whole seconds.
	return (max(t.MinHold, lead+1+t.Lease) + time.Second - 1).Truncate(time.Second)
}
