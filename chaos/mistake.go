package chaos

import (
	"errors"
	"time"
)

// A Mistake describes a bug: behavior that no correct lock exhibits.
type Mistake struct {
	What string `json:"what"`
	Mend string `json:"mend"` // advice, phrased to follow "To fix it, "

	// Liveness indicates that a client failed to get the lock or left a key behind. On a busy
	// machine, timeouts can make a correct lock do the same.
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

// ErrNoReply indicates that a call to an external lock program did not return.
var ErrNoReply = errors.New("no reply")

// WaitsForSilentMaster is reported for a multi-master lock whose timeouts are missing or too long.
var WaitsForSilentMaster = Mistake{
	What:     "a client waited for a master that did not reply",
	Mend:     "give every connection and every request a timeout much shorter than the lease, and count a timeout as a refusal",
	Liveness: true,
}

// Mistake returns the bug that the run found, or nil if there is none.
func (h History) Mistake() *Mistake {
	for _, e := range h {
		if e.Kind == Blamed {
			return e.Mistake
		}
	}
	return nil
}

// BlameIf records m and stops the script if seen is true. The run then breaks. BlameIf does nothing
// if the script has already stopped.
func (s *Script) BlameIf(seen bool, m Mistake) {
	if seen && s.Running() {
		s.recorder.Record(Event{Kind: Blamed, Mistake: &m, Text: "BUG: " + m.What})
		s.aborted = true
	}
}

// Require makes the run inconclusive unless reached is true. The otherwise argument describes what
// happened instead of the required state. Require does nothing if the script has already stopped.
func (s *Script) Require(reached bool, otherwise string) {
	if !reached && s.Running() {
		s.err = errors.New(otherwise)
	}
}

// Running reports whether the next step will be executed.
func (s *Script) Running() bool { return s.err == nil && !s.aborted }

// Rounding is the tolerance for times that masters and lock programs report in whole milliseconds.
const Rounding = 3 * time.Millisecond

// leaveExpiredLeases moves every client whose lease expired before the latest grant out of its
// critical section. The script may learn of grants out of order, because an interrupted call can
// succeed without its final requests.
func (s *Script) leaveExpiredLeases() {
	var latest time.Duration
	for _, c := range s.clients {
		latest = max(latest, c.since)
	}
	for _, c := range s.clients {
		// Allow for rounding in the lock's favor, but never leave before the client's own grant.
		if end := max(c.until-Rounding, c.since); c.inside && c.until > 0 && end < latest {
			c.inside = false
			c.record(Event{At: end, Kind: Left, Text: "its lease has expired"})
		}
	}
}
