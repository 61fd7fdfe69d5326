package check

import (
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/redlock"
)

// Progress has what the bounds on a wait depend on. These are the bounds, and their reasons:
//
//   - A free lock or slot must be taken within a second, because the reservation for a vanished
//     waiter may have to run out, and a backoff may follow.
//   - A waiter may be passed five times by clients that asked over a second later, because its
//     ticket keeps its place. All grants within one tenure of 25 ms count as one pass.
//   - A leader must be replaced within the longest backoff, 250 ms, and ten round trips. If a
//     standby has failed too, the bound is that of a free lock.
//   - A reader must be able to join other readers within a lease and a second, because the next
//     extension repairs the masters. The bound is at least 3 s, because a dead writer keeps readers
//     out for 2 s. It applies only while all masters answer and no writer waits.
//
// On a slow network, each "second" becomes twenty round trips, if those take longer. The times
// count from one lease after a client's fault has begun or ended, because that client may have left
// keys. The failure of a minority of the masters excuses no delay, except that of a reader.
//
// In the search for such failures, two to fifteen clients call Do or Lead again and again, while some
// of them stall or die. In results.json, these runs have "world": "progress".
type Progress struct {
	TTL       time.Duration
	RoundTrip time.Duration // of the most distant client
	Spare     int           // how many masters may be down
	Leaders   bool          // the clients elect a leader
}

const (
	maxPasses    = 5                     // of one waiter
	turn         = 25 * time.Millisecond // the grants within this time are one pass
	priorityLife = 2 * time.Second       // for which a writer that is gone keeps readers out
)

// slack is how long a waiter may need to join the queue, or to find the lock free.
func (p Progress) slack() time.Duration { return max(time.Second, 20*p.RoundTrip) }

// UntilFailure returns a history up to its first failure of progress, which becomes the last event. Without one, it returns the history
// up to the end. The events of kind Asked must have the share for which the client asks.
func (p Progress) UntilFailure(h chaos.History, end time.Duration) chaos.History {
	o := observer{Progress: p, freed: map[int16]time.Duration{}, impaired: map[string]int{}, down: map[string]int{}}
	for i := 0; ; i++ {
		next := end
		if i < len(h) {
			next = min(h[i].At, end)
		}
		if failure, ok := o.failureBefore(next); ok {
			return append(h[:i:i], failure)
		}
		if next == end {
			return h[:i]
		}
		o.observe(h[i])
	}
}

// An observer follows the holders, the waiters and the faults of a history.
type observer struct {
	Progress
	now         time.Duration
	holders     Holders
	waiters     []*waiter
	freed       map[int16]time.Duration // when a holder last left each slot
	impaired    map[string]int          // for each client that has had a fault: how many have not ended
	down        map[string]int          // for each master that does not answer: the number of its faults
	leasesEnd   time.Duration           // of the keys that faults may have left
	onlyReaders time.Duration           // since when the lock has been open to readers, if it is
}

type waiter struct {
	chaos.Event               // its request
	since       time.Duration // of the request, or of the end of a fault that kept it from a quorum
	passes      int
	lastPass    time.Duration
}

func (o *observer) observe(e chaos.Event) {
	o.now = e.At
	if !o.openToReaders() {
		o.onlyReaders = e.At
	}
	switch e.Kind {
	case chaos.Asked:
		o.waiters = append(o.waiters, &waiter{Event: e, since: e.At})
	case chaos.Acquired:
		if winner := o.removeWaiter(e.Actor); winner != nil {
			o.countPasses(winner)
		}
	case chaos.Left:
		o.freed[e.Slot] = e.At
	case chaos.Died, chaos.GaveUp:
		o.removeWaiter(e.Actor)
		o.countFault(e.Actor, 1)
	case chaos.Began:
		o.countFault(e.Actor, 1)
	case chaos.Ended:
		o.countFault(e.Actor, -1)
	}
	o.holders.Observe(e)
}

func (o *observer) removeWaiter(client string) (removed *waiter) {
	if i := slices.IndexFunc(o.waiters, func(w *waiter) bool { return w.Actor == client }); i >= 0 {
		removed = o.waiters[i]
		o.waiters = slices.Delete(o.waiters, i, i+1)
	}
	return removed
}

// countFault follows the start or the end of a fault. A minority of the masters excuses no delay.
func (o *observer) countFault(actor string, change int) {
	isClient, outage := actor < "A", !o.hasQuorum()
	if isClient {
		o.impaired[actor] += change
	} else {
		o.down[actor] += change
	}
	if o.down[actor] == 0 {
		delete(o.down, actor)
	}
	if isClient || outage {
		o.leasesEnd = o.now + o.TTL
	}
	for _, w := range o.waiters {
		if w.Actor == actor || outage {
			w.since = o.now
		}
	}
}

func (o *observer) hasQuorum() bool { return len(o.down) <= o.Spare }

// countPasses counts a grant against each waiter that was in the queue before the winner asked.
func (o *observer) countPasses(winner *waiter) {
	for _, w := range o.waiters {
		queued := o.impaired[w.Actor] == 0 && w.since+o.slack() < winner.At
		bothRead := w.Reader && winner.Reader
		if queued && !bothRead && o.now-w.lastPass >= turn {
			w.passes, w.lastPass = w.passes+1, o.now
		}
	}
}

// openToReaders reports whether only readers hold the lock and wait for it, and all masters answer.
func (o *observer) openToReaders() bool {
	writerHolds := slices.ContainsFunc(o.holders, func(e chaos.Event) bool { return !e.Reader })
	writerWaits := slices.ContainsFunc(o.waiters, func(w *waiter) bool { return !w.Reader })
	return len(o.holders) > 0 && !writerHolds && !writerWaits && len(o.down) == 0
}

// held reports whether a slot has a holder that can extend its lease.
func (o *observer) held(slot int16) bool {
	return slices.ContainsFunc(o.holders, func(e chaos.Event) bool { return e.Slot == slot && o.impaired[e.Actor] == 0 })
}

// idleBound returns how long a lock may be free while a client waits, and the failure after that.
func (o *observer) idleBound() (time.Duration, chaos.Kind) {
	switch {
	case !o.Leaders:
		return o.slack(), chaos.Idle
	case len(o.impaired) > 1: // a standby has failed, too
		return o.slack(), chaos.Leaderless
	}
	return redlock.DefaultRetryMax + 10*o.RoundTrip, chaos.Leaderless
}

// failureBefore returns the first bound that a wait exceeds if nothing happens until next.
func (o *observer) failureBefore(next time.Duration) (first chaos.Event, found bool) {
	exceeds := func(w *waiter, since, bound time.Duration, kind chaos.Kind, format string) {
		if at := max(since, w.since, o.leasesEnd) + bound; at < next {
			next, first, found = at, w.failure(max(at, o.now), kind, fmt.Sprintf(format, bound)), true
		}
	}
	idleBound, idle := o.idleBound()
	for _, w := range o.waiters {
		if o.impaired[w.Actor] > 0 || !o.hasQuorum() {
			continue
		}
		if w.passes > maxPasses {
			return w.failure(o.now, chaos.PassedOver, fmt.Sprintf("at least %d later requests have got the lock", w.passes)), true
		}
		if w.Reader && o.openToReaders() {
			exceeds(w, o.onlyReaders, max(o.TTL, priorityLife)+o.slack(), chaos.KeptOut, "for %v all masters have answered, and no writer has asked")
		}
		for slot := range max(w.Limit, 1) {
			if !o.held(slot) {
				exceeds(w, o.freed[slot], idleBound, idle, "the last lease ended at least %v ago")
			}
		}
	}
	return first, found
}

func (w *waiter) failure(at time.Duration, kind chaos.Kind, why string) chaos.Event {
	return chaos.Event{At: at, Actor: w.Actor, Kind: kind, Text: fmt.Sprintf("it asked at %.3fs, and %s", w.At.Seconds(), why)}
}
