package chaos

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

// A Kind identifies the type of an [Event].
type Kind string

// Event kinds.
const (
	Asked    Kind = "asked"    // a client requested the lock
	Acquired Kind = "acquired" // a client was granted the lock and entered its critical section
	Denied   Kind = "denied"   // a client was not granted the lock
	GaveUp   Kind = "gave up"  // a client waited fifty leases without getting the lock
	Checked  Kind = "checked"  // a client checked its lease
	Expired  Kind = "expired"  // a lease expired, whether or not its holder noticed
	Left     Kind = "left"     // a client left its critical section
	Died     Kind = "died"     // a client died
	Read     Kind = "read"     // the resource replied to a read
	Wrote    Kind = "wrote"    // the resource accepted a write
	Refused  Kind = "refused"  // the resource refused an operation
	Mailed   Kind = "mailed"   // a client sent email number Value
	Overdue  Kind = "overdue"  // a grant had expired on arrival, by the client's own clock
	Began    Kind = "began"    // a fault was injected; the event includes the proof
	Ended    Kind = "ended"    // a fault was cleared
	Said     Kind = "said"     // a note for the reader
	Orphan   Kind = "orphan"   // a master stored a lock key that belonged to no client

	// DoubleGrant means that a client was granted the lock during another client's lease, at a step
	// where the scenario requires a refusal.
	DoubleGrant Kind = "double grant"
	// Blamed means that the observer detected a [Mistake] in the lock.
	Blamed Kind = "mistake"
)

// Progress failures, which the observer infers from other events. The actor is the waiting client.
const (
	Idle       Kind = "waits for a free lock"
	PassedOver Kind = "is passed over"
	Leaderless Kind = "does not replace the leader in time"
	KeptOut    Kind = "cannot join the other readers"
)

// A FaultKind classifies a fault by what it affects.
type FaultKind string

// Fault kinds.
const (
	FaultPause     FaultKind = "pause"     // a process is paused
	FaultKill      FaultKind = "kill"      // a process is killed
	FaultRestart   FaultKind = "restart"   // a master restarts immediately with its data intact
	FaultDataLoss  FaultKind = "memory"    // a master loses data
	FaultPartition FaultKind = "partition" // the network is partitioned
	FaultPacket    FaultKind = "packet"    // a packet is delayed or lost
	FaultClock     FaultKind = "clock"     // a clock is wrong
)

// An Event is something that the observer or the resource saw. Events rely on a client's own report
// only for its claims about its lock, since those claims are what is being tested.
//
// A field whose comment starts with a list of kinds applies only to events of those kinds.
type Event struct {
	// At is the time since the start of the run, on the observer's clock. Zero means now.
	At time.Duration `json:"at_ns"`
	// Actor is a client ("1", "2", ...), a master ("A" to "G") or the observer ("").
	Actor string `json:"actor"`
	Kind  Kind   `json:"kind"`
	// Refused: the refused operation, either Read or Wrote.
	Op Kind `json:"op,omitempty"`
	// Acquired, Read, Wrote, Refused: the client's fencing token.
	Token redlock.Token `json:"token,omitempty"`
	// Read, Wrote, Refused (writes only): the value read or written.
	Value int `json:"value,omitempty"`
	// Wrote: whether the write replaced a value that the client had not read.
	Lost bool `json:"lost,omitempty"`
	// Wrote: whether the resource had already seen a larger token.
	Stale bool `json:"stale,omitempty"`
	// Refused: whether the token was not too small, but another holder had already used it.
	SameToken bool `json:"same_token,omitempty"`
	// Acquired: when the client expects the lease to expire, on the observer's clock; 0 if never.
	// Checked, Said: the same, if the lease may have been extended.
	Until time.Duration `json:"until_ns,omitempty"`
	// Began, Ended, Died: the kind of fault.
	Fault FaultKind `json:"fault,omitempty"`
	// Began, Ended, Died: which fault of that kind it is, such as "late-write". A fault that the
	// simulation's plans also have is named as in a plan. The restart of a killed master is
	// "amnesia" if the master was seen to be empty. A stored story may lack the names.
	FaultName string `json:"fault_name,omitempty"`
	// Began: how far a clock jumps, or else the fault's amount in its plan.
	Amount time.Duration `json:"amount_ns,omitempty"`
	// Began: whether the master was seen to have the lock's key before the fault, but not after it.
	KeyLost bool `json:"key_lost,omitempty"`
	// Denied: whether the client refused a grant because its lease had already expired.
	TooLate bool `json:"too_late,omitempty"`
	// Began, Ended: the masters from which the fault separates the actor, such as "D, E".
	Peers string `json:"peers,omitempty"`
	// Text gives details for human readers. No logic depends on it.
	Text string `json:"text,omitempty"`

	// Blamed: the bug that was detected.
	Mistake *Mistake `json:"mistake,omitempty"`

	// Acquired: the share granted. Read, Wrote, Refused: the slot only.
	Share
}

// Describe returns a phrase describing what the actor did or what happened to it.
func (e Event) Describe() string {
	switch e.Kind {
	case Asked:
		return "requests the lock"
	case Acquired:
		text := "acquires " + e.Share.describe()
		if e.Token != 0 {
			text += fmt.Sprintf(", token %d", e.Token)
		}
		if e.Until != 0 {
			text += fmt.Sprintf(", lease until %.3f s", e.Until.Seconds())
		}
		return text
	case Denied:
		return e.with("does not get the lock")
	case GaveUp:
		return e.with("gives up after waiting 50 lease periods")
	case Checked:
		return e.with("checks its lease")
	case Left:
		return e.with("leaves the critical section")
	case Read:
		return fmt.Sprintf("reads %d", e.Value)
	case Wrote:
		return e.describeWrite()
	case Refused:
		if e.Op == Read {
			return e.with("tries to read, but is REFUSED")
		}
		return e.with(fmt.Sprintf("tries to write %d, but is REFUSED", e.Value))
	case Idle, PassedOver, Leaderless, KeptOut:
		return e.with(strings.ToUpper(string(e.Kind)))
	case Overdue:
		return e.with("gets the lock, although by its own clock the lease has already expired")
	}
	text := e.Text
	if !strings.Contains(text, e.Peers) { // a script's text already names them
		text += " " + e.Peers
	}
	return cmp.Or(strings.TrimSpace(text), string(e.Kind))
}

// describeWrite describes an accepted write and any corruption that it caused.
func (e Event) describeWrite() string {
	var harm []string
	if e.Lost {
		harm = append(harm, "LOST UPDATE (overwrites a value it never read)")
	}
	if e.Stale {
		harm = append(harm, "STALE WRITE (the resource has seen a larger token)")
	}
	if len(harm) == 0 {
		return fmt.Sprintf("writes %d", e.Value)
	}
	return fmt.Sprintf("writes %d: %s", e.Value, strings.Join(harm, "; "))
}

// with appends the event's details, if any, to text.
func (e Event) with(text string) string {
	if e.Text == "" {
		return text
	}
	return text + ": " + e.Text
}

func (e Event) String() string {
	return fmt.Sprintf("%7.3fs  %-2s %s", e.At.Seconds(), cmp.Or(e.Actor, "-"), e.Describe())
}

// A History is the ordered list of events in a run.
type History []Event

// Has reports whether h has an event of the given kind.
func (h History) Has(kind Kind) bool {
	return slices.ContainsFunc(h, func(e Event) bool { return e.Kind == kind })
}

func (h History) String() string {
	var b strings.Builder
	for i, e := range h {
		fmt.Fprintf(&b, "%3d %v\n", i+1, e)
	}
	return b.String()
}

// A Recorder collects events from multiple goroutines and timestamps them with a single clock.
type Recorder struct {
	now  func() time.Duration
	each func(Event)

	mu     sync.Mutex
	events History
}

// NewRecorder returns a Recorder that uses now for timestamps. If each is non-nil, it is called for
// every event.
func NewRecorder(now func() time.Duration, each func(Event)) *Recorder {
	return &Recorder{now: now, each: each}
}

// Record adds an event. If e.At is zero, it is set to the current time.
func (r *Recorder) Record(e Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if e.At == 0 {
		e.At = r.now()
	}
	r.events = append(r.events, e)
	if r.each != nil {
		r.each(e)
	}
}

// has reports whether an event of the given kind has been recorded.
func (r *Recorder) has(kind Kind) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.events.Has(kind)
}

// History returns the events so far, sorted by time. This may differ from the order in which they
// were recorded, because clients report their grants after the fact.
func (r *Recorder) History() History {
	r.mu.Lock()
	defer r.mu.Unlock()
	h := append(History(nil), r.events...)
	byTime := func(a, b Event) int { return cmp.Compare(a.At, b.At) }
	if !slices.IsSortedFunc(h, byTime) {
		slices.SortStableFunc(h, byTime)
	}
	return h
}
