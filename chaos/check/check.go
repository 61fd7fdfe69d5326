// Package check is plumbing of the chaos harness: it judges the history of a run. It looks at what
// the observer and the resource saw, and not at what clients report. It works the same for runs on
// real masters and in the simulation.
//
// A run breaks if one of these things happens:
//
//   - A client overwrites a value that it has not read, repeats another client's write, or sends a
//     mail a second time.
//   - The resource has no guard, and more clients are in the critical section than the lock allows.
//   - The lock's tokens repeat or decrease, and the guard relies on them.
//   - A client still has no lock after it has waited fifty times as long as a lease.
//   - The lock of a dead client stays taken for longer than a lease.
//   - A client gets a grant whose lease has already ended, or a grant that a correct lock must refuse.
package check

import (
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// Verdict is the result of one run. A run without a failure is not a proof that there is none.
type Verdict struct {
	Overlaps     int // pairs of clients that were in the critical section at the same time, and must not be: see Holders
	LostUpdates  int // accepted writes over a value that the writer had not read
	StaleWrites  int // accepted writes with a token smaller than the largest that the resource had seen
	Corruptions  int // accepted writes that did damage: lost updates and, if the guard orders tokens, stale writes
	Repeated     int // accepted writes of a value that had been written before
	MailedTwice  int // mails that had been sent before
	Refusals     int // operations that the guard refused
	Deadlocks    int // clients that gave up waiting
	Lingering    int // dead clients whose lock was not free in time
	Overdue      int // grants that reached a client after their validity, by the client's own clock
	Orphans      int // masters that had a key of the lock that belonged to no client
	DoubleGrants int // grants of a lock that another client held, where the scenario needs a refusal
	Mistakes     int // see chaos.Mistake
	TokenFaults  int // grants with a fencing token that is not unique, or smaller than an earlier one
	Outcome      chaos.Outcome
	Unfinished   bool // see Criteria

	Stall chaos.Kind // the failure of progress, see [Progress]; "" if there is none
}

// Criteria are the rules for the outcome of a run.
type Criteria struct {
	Guard   chaos.Guard
	Reached bool // the run reached the state that it tests; otherwise it is inconclusive

	// Unfinished means that the run was cut short. It can break, but it cannot hold.
	Unfinished bool

	// Lease is how long the lock of a dead client may stay taken; 0 for any time.
	Lease time.Duration
}

// Judge returns the verdict of a run.
func Judge(h chaos.History, c Criteria) Verdict {
	v := Verdict{Unfinished: c.Unfinished}
	holders := make(Holders, 0, 4)
	written := map[[2]int]bool{} // by slot and value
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
		eachUnheld(h, func(d time.Duration, death bool) { v.Lingering += btoi(death && d > c.Lease) })
	}
	switch {
	case !c.Reached:
		v.Outcome = chaos.Inconclusive
	case v.Corruptions > 0, v.Repeated > 0, v.MailedTwice > 0, v.Deadlocks > 0, v.Lingering > 0, v.Overdue > 0, v.Orphans > 0, v.DoubleGrants > 0,
		v.Mistakes > 0,
		v.Stall != "",
		c.Guard == chaos.NoGuard && v.Overlaps > 0,
		c.Guard.UsesTokens() && v.TokenFaults > 0:
		v.Outcome = chaos.Breaks
	case c.Unfinished:
		v.Outcome = chaos.Inconclusive
	default:
		v.Outcome = chaos.Holds
	}
	return v
}

// add counts what a single event shows.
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
