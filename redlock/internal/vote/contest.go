package vote

import "github.com/quorumlock/quorumlock/internal/transport"

const (
	// MaxContestRounds is the number of rounds after which a client abandons a contest, regardless
	// of what its rivals do. A contest is the series of attempts a caller makes to find out whether
	// it can acquire the lock right now. It takes many rounds only after a split vote, in which
	// several clients each win some masters but none wins a quorum.
	MaxContestRounds = 64

	// maxLeadRounds is how many rounds an attempt may hold on to its grants. If its rivals have not
	// backed off by then, the attempt backs off itself.
	maxLeadRounds = 6
)

// A Move is what an attempt does after failing to win a round.
type Move uint8

const (
	Finish  Move = iota // stop competing: the contest is over
	MakeWay             // back off: release the grants and make a new attempt later
	Lead                // keep the grants and retry after a delay
	AskNow              // keep the grants and retry immediately
)

// A Standing describes a client's position in a contest for a lock. It is the input to [NextMove].
type Standing struct {
	// Value is the value that the current attempt stores in the lock's key.
	Value string

	// AttemptRounds counts the rounds of the current attempt.
	AttemptRounds int

	// ContestRounds counts the rounds of all attempts in this contest.
	ContestRounds int

	// Slow is set if the attempt has used up too much of its lease to continue.
	Slow bool

	// Overdue is set once the caller's maximum wait has elapsed.
	Overdue bool

	// HolderHasQuorum is set if [Ballot.Holder] has its key on as many masters as its own quorum needs.
	HolderHasQuorum bool

	// Rivals tracks the other clients seen in earlier rounds.
	Rivals Rivals
}

// Rivals tracks what earlier rounds of a contest revealed about the other clients.
type Rivals interface {
	// Stays reports whether the client with the given value has kept its key for longer than it
	// would take to back off. Such a client either holds the lock or has stopped running.
	Stays(value string) bool
}

// NextMove decides what an attempt does after failing to win a round. In a split vote, the attempt
// with the smallest value keeps its grants and the others release theirs, so two clients never wait
// for each other ("wait-die", Rosenkrantz et al., 1978). Even that attempt backs off if it has no
// grant, is slow or has run for maxLeadRounds rounds. Safety does not depend on the move, because
// only winning a ballot grants the lock.
func NextMove(b *Ballot, s Standing) Move {
	switch {
	case b.vetoed && !vetoMayEnd(b, s):
		return Finish
	case s.exhausted() || !mayBecomeFree(b, s.Rivals):
		return Finish
	case !leads(s.Value, b) || s.AttemptRounds == maxLeadRounds || s.Slow:
		return MakeWay
	}
	return Lead
}

// exhausted reports whether the contest has run out of rounds. The limit is lower once the caller's
// maximum wait has elapsed.
func (s Standing) exhausted() bool {
	if s.Overdue {
		return s.ContestRounds > 2*maxLeadRounds
	}
	return s.ContestRounds >= MaxContestRounds
}

// mayBecomeFree reports whether this client could still win a quorum once its rivals delete their
// keys.
func mayBecomeFree(b *Ballot, rivals Rivals) bool {
	if b.held == 0 || b.Taken() && !b.vetoed {
		return false
	}
	stayed, notCompeting := 0, 0
	for _, v := range b.Votes {
		switch {
		case v.Answer != Held || !v.counts(): // says nothing about a rival
		case rivals.Stays(v.Holder):
			stayed++
		case v.Holder == transport.SharedHolder && outnumbersReaders(b): // the readers may give up
		case !competes(v.Holder):
			notCompeting++
		}
	}
	// Some rival must still be able to back off, and the masters that will not become free must
	// leave room for a quorum.
	return stayed < b.held && !b.blocks(b.unanswered()+stayed+notCompeting)
}

// outnumbersReaders reports whether the attempt is by a writer that could win more masters than the
// competing readers hold. Such a writer must keep competing, because a reader using a smaller
// quorum may mistake it for a holder and give up. If the writer gave up too, neither would get the
// lock.
func outnumbersReaders(b *Ballot) bool {
	return !b.request.Shared && b.Yes()+b.Pending() > b.readers()
}

// leads reports whether the attempt with the given value may keep its keys while its rivals delete
// theirs. That requires at least one grant, at least one rival, and no rival with a smaller value.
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
