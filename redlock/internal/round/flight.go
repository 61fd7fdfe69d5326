package round

import (
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock/internal/gate"
)

// A flight is the time for which a round counts as load at the client's gate. It lasts until a quorum has
// answered or no longer can, whether or not the caller still waits. So a stalled master delays no caller, and
// callers that give up early cannot flood the transport.
type flight struct {
	load             int
	active           bool
	answered, failed int16
}

// begin must be called before the request is sent.
func (r *Round) begin() {
	r.voters.link.BeginWork()
	if r.Op != transport.OpExtend { // many held locks would leave no room for callers
		r.flight = flight{active: true, load: r.voters.gate.Sent()}
	}
}

// countForGate counts a reply with the given error, and reports whether it ends the flight. r.mu must be held.
func (r *Round) countForGate(err error) (landed bool) {
	f := &r.flight
	if !f.active {
		return false
	}
	if err == nil {
		f.answered++
	} else {
		f.failed++
	}
	quorum := r.voters.gate.Quorum()
	f.active = int(f.answered) < quorum && int(f.failed) <= len(r.Votes)-quorum
	return !f.active
}

// leaveGate reports the end of the flight. err is the error of the reply that ended it.
func (r *Round) leaveGate(err error) {
	var sample gate.Sample
	if r.Allowed > 0 {
		sample = gate.Sample{Took: r.voters.link.Clock.Now().Boot - r.Start.Boot, Allowed: r.Allowed, Load: r.flight.load, Answered: err == nil}
	}
	r.voters.gate.Done(sample)
}
