package check

import (
	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/redlock"
)

// A StreamingVerdict counts failures while a run is in progress. It keeps no history, so the run
// can last for days. It counts the same failures as [Judge], to the extent that the resource alone
// can detect them.
//
// Each client must read once per grant and write back the value plus one.
type StreamingVerdict struct {
	Verdict          // Outcome is not set
	Reads        int // accepted reads
	Writes       int // accepted writes
	RefusedReads int
	Shared       int // accepted reads and refusals that reused another grant's token

	largest redlock.Token // largest token of any accepted read
	highest int           // highest value written
}

// Add counts the next event of a run that uses the given guard.
func (v *StreamingVerdict) Add(e chaos.Event, guard chaos.Guard) {
	v.add(e, guard)
	switch e.Kind {
	case chaos.Read:
		v.Reads++
		// Other guards may accept a delayed read with a stale token.
		v.Shared += btoi(guard == chaos.GuardReadsWrites && e.Token != 0 && e.Token == v.largest)
		v.largest = max(v.largest, e.Token)
	case chaos.Wrote:
		v.Writes++
		// Each write increments an earlier value, so all values up to the highest have already been
		// written.
		v.Repeated += btoi(e.Value <= v.highest)
		v.highest = max(v.highest, e.Value)
	case chaos.Refused:
		v.RefusedReads += btoi(e.Op == chaos.Read)
		v.Shared += btoi(e.SameToken) // the data is intact, but the lock repeated a token
	}
}

// Damage returns the number of corrupting writes, reused tokens and deadlocks so far. One write can
// count in both Corruptions and Repeated, so only the larger of the two is included.
func (v *StreamingVerdict) Damage() int {
	return max(v.Corruptions, v.Repeated) + v.Shared + v.Deadlocks
}

// Largest returns the largest token of any accepted read.
func (v *StreamingVerdict) Largest() redlock.Token { return v.largest }
