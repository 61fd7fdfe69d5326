package vote

import (
	"slices"

	"github.com/quorumlock/quorumlock/quorum"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A Ballot counts the votes of the masters on one request. It is not safe for concurrent use.
type Ballot struct {
	// Tally counts each valid grant as a yes, and every other vote as a no.
	quorum.Tally

	// Votes has the vote of each master, in the order of the client's list.
	Votes []Vote

	// TimedOut is set by the client when the round's time has passed. The masters that have not
	// replied then count as failed.
	TimedOut bool

	// request is the request on which the masters vote.
	request *transport.Request

	// need is the quorum.
	need int

	// held, gone and elsewhere count the valid votes with the answers Held, Gone and Elsewhere.
	held, gone, elsewhere int

	// invalid counts the masters that have failed, or have answered during their rejoin delay.
	invalid int

	// counters is a summary of the counters in the replies, from which the client chooses the
	// token.
	counters counters

	// handedOver is set if a master has answered a release by handing the lock to a waiter.
	handedOver bool

	// yielded is set if a master has answered a release by leaving the lock free for a waiter of
	// version 0.1.
	yielded bool
}

// NewBallot returns an empty ballot that is won with need grants. The ballot stores its votes in
// the given slice, which must have one element for each master.
func NewBallot(request *transport.Request, need int, votes []Vote) Ballot {
	return Ballot{Tally: quorum.NewTally(len(votes), need), Votes: votes, request: request, need: need}
}

// count adds v, the vote that the reply r stands for, to the ballot.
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
	// Only the replies up to the one that completes the quorum decide the token.
	case alreadyWon:
	case b.request.Op == transport.OpRelease:
		b.handedOver = b.handedOver || r.HandedOver()
		b.yielded = b.yielded || r.Token == transport.Yielded
	default:
		b.counters.add(r, b.request.Token)
	}
}

// VotedAs reports whether this server has already voted, and returns the index of the master under
// which it has. A server that the client knows under two addresses must vote only once, or two
// quorums might share no server. If a server does not identify itself, VotedAs reports false.
func (b *Ballot) VotedAs(server transport.Server) (master int, voted bool) {
	if server == (transport.Server{}) {
		return 0, false
	}
	master = slices.IndexFunc(b.Votes, func(v Vote) bool { return v.Err == nil && v.server == server })
	return master, master >= 0
}

// Masters returns the indexes of the masters for whose votes match returns true.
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

// Quorate reports whether a quorum of the masters has cast valid votes, whether grants or refusals.
func (b *Ballot) Quorate() bool { return len(b.Votes)-b.Unknown() >= b.need }

// unanswered returns how many masters will cast no valid vote, because they have failed, are in
// their rejoin delay, or have timed out.
func (b *Ballot) unanswered() int {
	if b.TimedOut {
		return b.Unknown()
	}
	return b.invalid
}

// blocks reports whether the loss of this many masters leaves too few for a quorum.
func (b *Ballot) blocks(masters int) bool { return masters > len(b.Votes)-b.need }

// Unreachable reports whether so many masters have failed that no quorum can answer.
func (b *Ballot) Unreachable() bool { return b.blocks(b.unanswered()) }

// Explained reports whether the ballot is won, or is lost and the client can tell why. If a quorum
// has answered, the reason is that masters have refused. If no quorum can answer anymore, the
// reason is that masters are down. The client waits for the reason so that it can return the right
// error.
func (b *Ballot) Explained() bool {
	reasonKnown := b.Unreachable() || b.Quorate()
	lostForKnownReason := b.Lost() && reasonKnown
	return b.Won() || lostForKnownReason
}

// Contested reports whether a quorum has answered, and another client has the key on at least one
// master.
func (b *Ballot) Contested() bool { return b.held > 0 && b.Quorate() }

// Free reports whether a quorum has answered that no other client has the key.
func (b *Ballot) Free() bool { return b.Yes()+b.gone+b.elsewhere >= b.need }

// HandedOver reports whether a release has woken a waiting client.
func (b *Ballot) HandedOver() bool { return b.handedOver }
