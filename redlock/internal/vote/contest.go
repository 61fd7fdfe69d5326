package vote

import "github.com/quorumlock/quorumlock/redlock/transport"

const (
	// MaxContestRounds is the number of rounds after which a client gives up a contest, whatever its
	// rivals do. A contest is the series of attempts with which one caller finds out whether it can
	// have the lock now. It needs many rounds only if several clients have each got some masters,
	// and none has a quorum.
	MaxContestRounds = 64

	// maxLeadRounds is the number of rounds for which an attempt keeps its masters. If its rivals
	// have not made way by then, the attempt makes way itself.
	maxLeadRounds = 6
)

// A Move is what an attempt does after a round that it has not won.
type Move uint8

const (
	Finish  Move = iota // stop competing: the contest is over
	MakeWay             // release the masters, and make a new attempt later
	Lead                // keep the masters, and ask again after a pause
	AskNow              // keep the masters, and ask again at once
)

// A Standing is what [NextMove] must know about a client that competes with others for a lock.
type Standing struct {
	// Value is the value that the current attempt stores in the lock's key.
	Value string

	// AttemptRounds counts the rounds of the current attempt.
	AttemptRounds int

	// ContestRounds counts the rounds of all attempts in this contest.
	ContestRounds int

	// Slow is set if the attempt has used too much of its lease to go on.
	Slow bool

	// Overdue is set once the caller's maximum wait has passed.
	Overdue bool

	// Rivals remembers the other clients that earlier rounds have shown.
	Rivals Rivals
}

// Rivals remembers what the earlier rounds of a contest have shown about the other clients.
type Rivals interface {
	// Stays reports whether the client with this value has kept its key for longer than it needs to
	// make way. Such a client is a holder, or has stopped.
	Stays(value string) bool
}

// NextMove decides what an attempt does after a round that it has not won. If several clients have
// split the masters, the attempt with the smallest value keeps its masters, and the others release
// theirs. So no two clients wait for each other ("wait-die", Rosenkrantz and others, 1978). Safety
// does not depend on the move, because only a won ballot grants a lock.
func NextMove(b *Ballot, s Standing) Move {
	switch {
	case s.exhausted() || !mayBecomeFree(b, s.Rivals):
		return Finish
	case !leads(s.Value, b) || s.AttemptRounds == maxLeadRounds || s.Slow:
		return MakeWay
	}
	return Lead
}

// exhausted reports whether the contest has used up its rounds. It gets fewer of them once the
// caller's maximum wait has passed.
func (s Standing) exhausted() bool {
	if s.Overdue {
		return s.ContestRounds > 2*maxLeadRounds
	}
	return s.ContestRounds >= MaxContestRounds
}

// mayBecomeFree reports whether this client may still get a quorum, once the clients that compete
// with it have deleted their keys.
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

// outnumbersReaders reports whether the attempt is a writer's, and may get more masters than the
// competing readers have. Such a writer must keep competing, because a reader that uses a smaller
// quorum may mistake it for a holder and give up. If the writer gave up too, neither would get the
// lock.
func outnumbersReaders(b *Ballot) bool {
	return !b.request.Shared && b.Yes()+b.Pending() > b.readers()
}

// leads reports whether the attempt with this value may keep its keys while its rivals delete
// theirs. It may if it has at least one master and at least one rival, and no rival has a smaller
// value.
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
