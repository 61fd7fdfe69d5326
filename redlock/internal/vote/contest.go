package vote

import "github.com/quorumlock/quorumlock/redlock/transport"

const (
	// MaxContestRounds bounds a contest, whatever the rivals do.
	MaxContestRounds = 64

	// maxLeadRounds is how often an attempt asks. If its rivals have not made way by then, it does.
	maxLeadRounds = 6
)

// A Move is what an attempt does after a round that it has not won.
type Move uint8

const (
	Finish  Move = iota // the contest is over
	MakeWay             // release the masters, and make a new attempt later
	Lead                // keep the masters, and ask again after a pause
	AskNow              // keep the masters, and ask again at once
)

// A Standing is the state of a client in a contest.
type Standing struct {
	Value         string // of the attempt
	AttemptRounds int
	ContestRounds int  // of all attempts
	Slow          bool // the attempt has used too much of its lease to go on
	Overdue       bool // the caller's maximum wait has passed
	Rivals        Rivals
}

// Rivals is what earlier rounds have shown about other clients.
type Rivals interface {
	// Stays reports whether the client with this value had the time to make way, and did not.
	Stays(value string) bool
}

// NextMove decides a contest. An attempt keeps its masters if its value is smaller than those of all rivals. Otherwise it makes way. So no
// two clients wait for each other ("wait-die", Rosenkrantz and others, 1978). Safety rests on the quorum alone.
func NextMove(b *Ballot, s Standing) Move {
	switch {
	case s.exhausted() || !mayBecomeFree(b, s.Rivals):
		return Finish
	case !leads(s.Value, b) || s.AttemptRounds == maxLeadRounds || s.Slow:
		return MakeWay
	}
	return Lead
}

func (s Standing) exhausted() bool {
	if s.Overdue {
		return s.ContestRounds > 2*maxLeadRounds
	}
	return s.ContestRounds >= MaxContestRounds
}

// mayBecomeFree reports whether rivals may still leave a quorum to this client.
func mayBecomeFree(b *Ballot, rivals Rivals) bool {
	if b.held == 0 || b.Taken() {
		return false
	}
	stayed, notCompeting := 0, 0
	for _, v := range b.Votes {
		switch {
		case v.Answer != Held || !v.counts():
		case rivals.Stays(v.Holder):
			stayed++
		case v.Holder == transport.SharedHolder && outnumbersReaders(b):
		case !competes(v.Holder):
			notCompeting++
		}
	}
	return stayed < b.held && !b.blocks(b.unanswered()+stayed+notCompeting)
}

// outnumbersReaders reports whether a writer may have more masters than the readers. A reader with a smaller quorum then takes it for a
// holder, and gives up. So the writer must not give up too.
func outnumbersReaders(b *Ballot) bool {
	return !b.request.Shared && b.Yes()+b.Pending() > b.readers()
}

// leads reports whether an attempt keeps its masters.
func leads(value string, b *Ballot) bool {
	rivals := 0
	for _, v := range b.Votes {
		if competes(v.Holder) {
			if v.Holder < value {
				return false
			}
			rivals++
		}
	}
	return rivals > 0 && b.Yes() > 0
}
