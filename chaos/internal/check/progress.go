package check

import (
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/redlock"
)

// Progress holds the parameters of the progress check, which enforces these bounds on waiting:
//
//   - A free lock or slot must be acquired within a second. This allows for a vanished waiter's
//     reservation to expire, followed by a backoff.
//   - A waiter may be overtaken at most five times by clients that asked more than a second later,
//     because its ticket holds its place in line. All grants within one 25 ms tenure count as one.
//   - A leader must be replaced within the maximum backoff (250 ms) plus ten round trips. If a
//     standby has also failed, the bound for a free lock applies.
//   - A reader must be able to join other readers within a lease plus a second, because the next
//     extension repairs the masters. This bound is at least 3 s, because a dead writer blocks
//     readers for 2 s. It applies only while all masters respond and no writer is waiting.
//
// On a slow network, each "second" becomes twenty round trips if that is longer. When a client
// fault is injected or cleared, the clock starts one lease later, because the client may have left
// keys behind. The failure of a minority of the masters excuses no delay, except for readers.
//
// In the search for progress failures, two to fifteen clients call Do or Lead in a loop while some
// of them stall or die. These runs appear in results.json with "world": "progress".
type Progress struct {
	TTL       time.Duration
	RoundTrip time.Duration // longest round-trip time of any client
	Spare     int           // number of masters that may be down
	Leaders   bool          // whether the clients are electing a leader
}

const (
	maxPasses    = 5                     // times that a waiter may be overtaken
	tenure       = 25 * time.Millisecond // grants within this period count as one pass
	priorityLife = 2 * time.Second       // how long a vanished writer blocks readers
)

// slack returns the time a waiter is allowed for getting in line or noticing that the lock is free.
func (p Progress) slack() time.Duration { return max(time.Second, 20*p.RoundTrip) }

// UntilFailure truncates h at its first progress failure and appends that failure as the last
// event. If there is none, it returns the events before end. Each Asked event must carry the share
// that the client requests.
func (p Progress) UntilFailure(h chaos.History, end time.Duration) chaos.History {
	o := observer{
		Progress: p,
		freed:    map[int16]time.Duration{},
		impaired: map[string]int{},
		down:     map[string]int{},
	}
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

// An observer tracks the holders, waiters and faults in a history.
type observer struct {
	Progress
	now                time.Duration
	holders            Holders
	waiters            []*waiter
	freed              map[int16]time.Duration // when a holder last left each slot
	impaired           map[string]int          // active faults per client that has ever had one
	down               map[string]int          // active faults per unresponsive master
	staleKeysExpiry    time.Duration           // when any keys left behind by faults expire
	openToReadersSince time.Duration           // when the lock became open to readers, if it is
}

type waiter struct {
	chaos.Event               // the request
	since       time.Duration // when it asked, or when a fault stopped keeping it from a quorum
	passes      int
	lastPass    time.Duration
}

// observe updates the waiters, holders and fault counts to reflect e.
func (o *observer) observe(e chaos.Event) {
	o.now = e.At
	if !o.openToReaders() {
		o.openToReadersSince = e.At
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

// countFault records that a fault was injected (+1) or cleared (-1). Faults on a minority of the
// masters do not excuse any delay.
func (o *observer) countFault(actor string, change int) {
	isClient := actor < "A" // clients are named by numbers, masters by letters
	outage := !o.hasQuorum()
	if isClient {
		o.impaired[actor] += change
	} else {
		o.down[actor] += change
	}
	if o.down[actor] == 0 {
		delete(o.down, actor)
	}
	if isClient || outage {
		o.staleKeysExpiry = o.now + o.TTL
	}
	for _, w := range o.waiters {
		if w.Actor == actor || outage {
			w.since = o.now
		}
	}
}

func (o *observer) hasQuorum() bool { return len(o.down) <= o.Spare }

// countPasses records that winner has overtaken each waiter that was in line before winner asked.
// The pass does not count if the waiter has an active fault, if both clients are readers, or if the
// waiter's last pass was less than a tenure ago.
func (o *observer) countPasses(winner *waiter) {
	for _, w := range o.waiters {
		queued := o.impaired[w.Actor] == 0 && w.since+o.slack() < winner.At
		bothRead := w.Reader && winner.Reader
		if queued && !bothRead && o.now-w.lastPass >= tenure {
			w.passes++
			w.lastPass = o.now
		}
	}
}

// openToReaders reports whether all holders and waiters are readers and all masters are responding.
func (o *observer) openToReaders() bool {
	writerHolds := slices.ContainsFunc(o.holders, func(e chaos.Event) bool { return !e.Reader })
	writerWaits := slices.ContainsFunc(o.waiters, func(w *waiter) bool { return !w.Reader })
	return len(o.holders) > 0 && !writerHolds && !writerWaits && len(o.down) == 0
}

// held reports whether a slot has a holder that can extend its lease.
func (o *observer) held(slot int16) bool {
	return slices.ContainsFunc(o.holders, func(e chaos.Event) bool {
		return e.Slot == slot && o.impaired[e.Actor] == 0
	})
}

// idleBound returns how long the lock may stay free while a client waits, and the kind of failure
// to report if it stays free for longer.
func (o *observer) idleBound() (time.Duration, chaos.Kind) {
	switch {
	case !o.Leaders:
		return o.slack(), chaos.Idle
	case len(o.impaired) > 1: // a standby has also failed
		return o.slack(), chaos.Leaderless
	}
	return redlock.DefaultRetryMax + 10*o.RoundTrip, chaos.Leaderless
}

// failureBefore returns the first progress failure that occurs if nothing else happens before next.
func (o *observer) failureBefore(next time.Duration) (first chaos.Event, found bool) {
	// enforce records a failure if the bound runs out before next. It then moves next back to that
	// time, so that the earliest failure wins.
	enforce := func(w *waiter, since, bound time.Duration, kind chaos.Kind, format string) {
		if at := max(since, w.since, o.staleKeysExpiry) + bound; at < next {
			next = at
			first = w.failure(max(at, o.now), kind, fmt.Sprintf(format, bound))
			found = true
		}
	}
	idleBound, idle := o.idleBound()
	for _, w := range o.waiters {
		if o.impaired[w.Actor] > 0 || !o.hasQuorum() {
			continue
		}
		if w.passes > maxPasses {
			why := fmt.Sprintf("at least %d later requests got the lock first", w.passes)
			return w.failure(o.now, chaos.PassedOver, why), true
		}
		if w.Reader && o.openToReaders() {
			bound := max(o.TTL, priorityLife) + o.slack()
			enforce(w, o.openToReadersSince, bound, chaos.KeptOut,
				"for the last %v, all masters have been up and no writer has requested the lock")
		}
		for slot := range max(w.Limit, 1) {
			if !o.held(slot) {
				enforce(w, o.freed[slot], idleBound, idle, "the last lease ended at least %v ago")
			}
		}
	}
	return first, found
}

func (w *waiter) failure(at time.Duration, kind chaos.Kind, why string) chaos.Event {
	text := fmt.Sprintf("it requested the lock at %.3fs, and %s", w.At.Seconds(), why)
	return chaos.Event{At: at, Actor: w.Actor, Kind: kind, Text: text}
}
