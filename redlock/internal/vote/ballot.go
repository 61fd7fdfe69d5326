package vote

import (
	"slices"

	"github.com/quorumlock/quorumlock/quorum"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A Ballot has the votes of the masters on one request.
type Ballot struct {
	quorum.Tally
	Votes    []Vote // by master
	TimedOut bool   // masters that have not replied count as failed

	request               *transport.Request
	need                  int
	held, gone, elsewhere int // the valid votes with these answers
	invalid               int // the masters that have failed or are rejoining
	counters              counters
	handedOver            bool
	yielded               bool
}

// NewBallot returns an empty ballot. votes is its memory, with one element for each master.
func NewBallot(request *transport.Request, need int, votes []Vote) Ballot {
	return Ballot{Tally: quorum.NewTally(len(votes), need), Votes: votes, request: request, need: need}
}

// count counts the vote that a reply stands for.
func (b *Ballot) count(r *Reply, v Vote) {
	alreadyWon := b.Won()
	b.Votes[r.Master] = v
	b.Add(r.Master, v.counts() && v.Answer == Granted)
	switch {
	case !v.counts():
		b.invalid++
	case v.Answer == Held:
		b.held++
	case v.Answer == Gone:
		b.gone++
	case v.Answer == Elsewhere:
		b.elsewhere++
	case alreadyWon: // only the first replies that form a quorum decide the token
	case b.request.Op == transport.OpRelease:
		b.handedOver = b.handedOver || r.HandedOver()
		b.yielded = b.yielded || r.Token == transport.Yielded
	default:
		b.counters.add(r, b.request.Token)
	}
}

// VotedAs returns the master under whose address a server has already voted.
func (b *Ballot) VotedAs(server transport.Server) (master int, voted bool) {
	if server == (transport.Server{}) {
		return 0, false
	}
	master = slices.IndexFunc(b.Votes, func(v Vote) bool { return v.Err == nil && v.server == server })
	return master, master >= 0
}

// Masters returns the masters whose votes match.
func (b *Ballot) Masters(match func(Vote) bool) (masters []int) {
	for master, v := range b.Votes {
		if match(v) {
			masters = append(masters, master)
		}
	}
	return masters
}

// Unknown returns how many masters have no valid vote so far.
func (b *Ballot) Unknown() int { return b.invalid + b.Pending() }

// Quorate reports whether a quorum has granted or refused.
func (b *Ballot) Quorate() bool { return len(b.Votes)-b.Unknown() >= b.need }

// unanswered returns how many masters have failed, are rejoining, or have timed out.
func (b *Ballot) unanswered() int {
	if b.TimedOut {
		return b.Unknown()
	}
	return b.invalid
}

// blocks reports whether no quorum is left without so many masters.
func (b *Ballot) blocks(masters int) bool { return masters > len(b.Votes)-b.need }

// Unreachable reports whether so many masters have failed that no quorum can answer.
func (b *Ballot) Unreachable() bool { return b.blocks(b.unanswered()) }

// Explained reports whether the outcome and its reason are known. If a quorum has answered and not granted, another client has the lock. If
// no quorum can answer, masters are down.
func (b *Ballot) Explained() bool {
	reasonKnown := b.Unreachable() || b.Quorate()
	return b.Won() || b.Lost() && reasonKnown
}

// Contested reports whether a quorum has answered, and another client holds some of these masters.
func (b *Ballot) Contested() bool { return b.held > 0 && b.Quorate() }

// Free reports whether a quorum has answered that no other client has the key.
func (b *Ballot) Free() bool { return b.Yes()+b.gone+b.elsewhere >= b.need }

// HandedOver reports whether a release has woken a waiting client.
func (b *Ballot) HandedOver() bool { return b.handedOver }

// Yielded reports whether a release has left the lock free for a waiter of version 0.1.
func (b *Ballot) Yielded() bool { return b.yielded }
