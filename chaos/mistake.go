package chaos

import (
	"errors"
	"time"
)

// A Mistake is a behavior that no correct lock has.
type Mistake struct {
	What string `json:"what"`
	Mend string `json:"mend"` // continues "To mend it, "

	// Liveness means that a client got no lock, or left a key. The timeouts of a correct lock can cause that on a busy machine.
	Liveness bool `json:"-"`
}

var grantsWithoutMajority = Mistake{
	What: "a client got the lock without a majority of the masters",
	Mend: "require grants from more than half of all masters, not of the masters that replied, and count an error as a refusal",
}

var trustsOwnClock = Mistake{
	What: "a client took over a lock that had not expired on the masters",
	Mend: "give the key a relative expiry (PX), and let only the master decide when it has expired",
}

// ErrNoReply means that a call of a lock program has not returned.
var ErrNoReply = errors.New("no reply")

// WaitsForSilentMaster is the mistake of a lock on several masters that has no timeouts, or too long ones.
var WaitsForSilentMaster = Mistake{
	What:     "a client waited for a master that did not reply",
	Mend:     "give every connection and every request a timeout far below the lease, and count a timeout as a refusal",
	Liveness: true,
}

// Mistake returns the mistake that a run has found, or nil.
func (h History) Mistake() *Mistake {
	for _, e := range h {
		if e.Kind == Blamed {
			return e.Mistake
		}
	}
	return nil
}

// BlameIf ends the script if it has seen a mistake of the lock. The run then breaks.
func (s *Script) BlameIf(seen bool, m Mistake) {
	if seen && s.Running() {
		s.record.Record(Event{Kind: Blamed, Mistake: &m, Text: "MISTAKE: " + m.What})
		s.over = true
	}
}

// Require makes the run inconclusive unless it has reached a state. The text says what happened instead.
func (s *Script) Require(reached bool, otherwise string) {
	if !reached && s.Running() {
		s.err = errors.New(otherwise)
	}
}

// Running reports whether the next step will be carried out.
func (s *Script) Running() bool { return s.err == nil && !s.over }

// Rounding is the error of times that masters and lock programs state in whole milliseconds.
const Rounding = 3 * time.Millisecond

// leaveEndedLeases lets every client whose lease had ended before the latest grant leave its critical section. The script may learn of
// grants in another order, because an interrupted call can succeed without its last requests.
func (s *Script) leaveEndedLeases() {
	var latest time.Duration
	for _, c := range s.clients {
		latest = max(latest, c.since)
	}
	for _, c := range s.clients {
		if end := max(c.until-Rounding, c.since); c.inside && c.until > 0 && end < latest {
			c.inside = false
			c.saw(Event{At: end, Kind: Left, Text: "its lease has ended"})
		}
	}
}
