// Package change plans the way from one list of masters to another, for clients that go on taking locks.
//
// Clients of two neighboring steps run side by side, so all their quorums must share a master. Clients of steps that are further apart share
// none, so a wait must separate them. docs/design/proofs/changes.md has the proof.
package change

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A Setup is what all clients of one step use.
type Setup struct {
	Masters []string // each once; a server has the same name in all setups
	Quorum  int
}

// Spare returns how many masters may be down.
func (s Setup) Spare() int { return len(s.Masters) - s.Quorum }

// Overlap returns how many masters a quorum of a and a quorum of b share at least. The setups fit together if that is above 0.
func Overlap(a, b Setup) int {
	shared := len(a.Masters) + len(b.Masters) - len(union(a, b))
	return max(shared-a.Spare()-b.Spare(), 0)
}

// Plan returns the setups to deploy, of which the last is to. Each step survives as many masters that are down, and as many faulty ones, as
// the weaker of from and to.
func Plan(from, to Setup) []Setup {
	needed := min(Overlap(from, from), Overlap(to, to))
	if Overlap(from, to) >= needed {
		return []Setup{to}
	}
	all := union(from, to)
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

// Times has what the wait after a step depends on. Clocks and counters are offsets from one clock, and cover the old and the new masters.
type Times struct {
	Lease, MinHold   time.Duration // the longest of any client
	Slowest, Fastest time.Duration // of the masters' clocks
	Counter          time.Duration // the largest counter, as a time; at most Fastest if none is ahead
}

// Wait returns how long a step must last after the last client of the step before has ended. By then, the locks of that client have ended,
// and every master has counted above its tokens for one lease. For so long, a reader that has died keeps a lower token alive.
func (t Times) Wait() time.Duration {
	lead := max(t.Fastest+transport.Tolerance, t.Counter) - (t.Slowest - transport.Tolerance)
	return (max(t.MinHold, lead+1+t.Lease) + time.Second - 1).Truncate(time.Second)
}
