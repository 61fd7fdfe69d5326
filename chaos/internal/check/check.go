// Package check decides from a run's history whether the lock held. It is an implementation detail
// of the chaos harness. It relies on what the observer and the resource saw, not on what clients
// report, and treats real and simulated runs alike.
//
// A run breaks if any of the following happens:
//
//   - A client overwrites a value that it has not read, writes a value that was already written, or
//     sends a duplicate email.
//   - The resource accepts a write with a stale token, and has either no guard or one that relies
//     on token order.
//   - The resource has no guard, and more clients are in the critical section than the lock allows.
//   - The lock's tokens repeat or decrease, and the guard relies on them; see
//     Criteria.TokensMayRepeat.
//   - A client waits fifty leases without getting the lock, or exceeds a bound set by [Progress].
//   - A dead client's lock keeps other clients waiting for longer than the [Criteria] allow.
//   - A client receives a grant that has already expired, or one that a correct lock must refuse.
//   - A master is left with a key that belongs to no client.
//   - The scenario detects a specific bug in the lock; see [chaos.Mistake].
package check

import (
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// A Verdict is the result of one run. A run that finds no failure does not prove that none exists.
type Verdict struct {
	Overlaps     int // pairs of conflicting clients in the critical section at once; see Holders
	LostUpdates  int // accepted writes over a value that the writer had not read
	StaleWrites  int // accepted writes with a smaller token than the resource had already seen
	Corruptions  int // lost updates and, with no guard or one that orders tokens, stale writes
	Repeated     int // accepted writes of a value that had been written before
	MailedTwice  int // duplicate emails
	Refusals     int // operations that the guard refused
	Deadlocks    int // clients that gave up waiting
	Lingering    int // dead clients whose lock did not become free in time
	Overdue      int // grants that had expired on arrival, by the client's own clock
	Orphans      int // masters with a lock key that belonged to no client
	DoubleGrants int // grants of a held lock where the scenario requires a refusal
	Mistakes     int // see chaos.Mistake
	TokenFaults  int // grants whose fencing token was a duplicate or smaller than an earlier one
	Outcome      chaos.Outcome
	Unfinished   bool // see Criteria

	Stall chaos.Kind // kind of progress failure, or "" if none; see [Progress]
}

// Criteria determine how a run is judged.
type Criteria struct {
	Guard   chaos.Guard
	Reached bool // whether the run reached the state under test; if not, it is inconclusive

	// Unfinished indicates that the run was cut short. Such a run can break, but it cannot hold.
	Unfinished bool

	// TokensMayRepeat indicates that the run's faults exceed what the lock's tokens are guaranteed to
	// survive, and that the guard must protect the data anyway. A repeated or smaller token is then
	// still counted, but only corruption breaks the run.
	TokensMayRepeat bool

	// Lease is how long a dead client's lock may keep other clients waiting, measured as described
	// for [eachUnheld]. Zero means no limit.
	Lease time.Duration
}

// Judge checks a run's history and returns the verdict.
func Judge(h chaos.History, c Criteria) Verdict {
	v := Verdict{Unfinished: c.Unfinished}
	holders := make(Holders, 0, 4)
	written := map[[2]int]bool{} // keyed by slot and value
	mailed := map[int]bool{}
	for _, e := range h {
		v.add(e, c.Guard)
		v.Overlaps += holders.Observe(e)
		if e.Kind == chaos.Mailed {
			v.MailedTwice += btoi(mailed[e.Value])
			mailed[e.Value] = true
		}
		if e.Kind == chaos.Wrote {
			value := [2]int{int(e.Slot), e.Value}
			v.Repeated += btoi(written[value])
			written[value] = true
		}
	}
	v.TokenFaults = tokenFaults(h)
	if c.Lease > 0 {
		eachUnheld(h, func(d time.Duration, death bool) {
			v.Lingering += btoi(death && d > c.Lease)
		})
	}
	switch {
	case !c.Reached:
		v.Outcome = chaos.Inconclusive
	case v.Corruptions > 0,
		v.Repeated > 0,
		v.MailedTwice > 0,
		v.Deadlocks > 0,
		v.Lingering > 0,
		v.Overdue > 0,
		v.Orphans > 0,
		v.DoubleGrants > 0,
		v.Mistakes > 0,
		v.Stall != "",
		c.Guard == chaos.NoGuard && v.Overlaps > 0,
		c.Guard.UsesTokens() && v.TokenFaults > 0 && !c.TokensMayRepeat:
		v.Outcome = chaos.Breaks
	case c.Unfinished:
		v.Outcome = chaos.Inconclusive
	default:
		v.Outcome = chaos.Holds
	}
	return v
}

// add updates the counts that can be derived from a single event.
func (v *Verdict) add(e chaos.Event, guard chaos.Guard) {
	switch e.Kind {
	case chaos.Wrote:
		v.LostUpdates += btoi(e.Lost)
		v.StaleWrites += btoi(e.Stale)
		v.Corruptions += btoi(e.Lost || guard.Judged(e).Stale)
	case chaos.Refused:
		v.Refusals++
	case chaos.GaveUp:
		v.Deadlocks++
	case chaos.Overdue:
		v.Overdue++
	case chaos.Idle, chaos.PassedOver, chaos.Leaderless, chaos.KeptOut:
		v.Stall = e.Kind
	case chaos.Orphan:
		v.Orphans++
	case chaos.DoubleGrant:
		v.DoubleGrants++
	case chaos.Blamed:
		v.Mistakes++
	}
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}
