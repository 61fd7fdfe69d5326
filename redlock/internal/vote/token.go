package vote

import "github.com/quorumlock/quorumlock/redlock/transport"

// counters describes the counters that the masters have reported, up to the reply that completed the quorum.
type counters struct {
	seen, differ bool
	largest      transport.Token
	plausible    transport.Token // the largest one that is not the time of a master that has replaced the proposal
}

func (c *counters) add(r *Reply, proposal transport.Token) {
	if c.seen && r.Token != c.largest {
		c.differ = true
	}
	c.seen, c.largest = true, max(c.largest, r.Token)
	replacedProposal := r.Token == r.Time && r.Token != proposal
	if !replacedProposal {
		c.plausible = max(c.plausible, r.Token)
	}
}

// A Step is what an attempt does next about its token. docs/design/proofs/tokens.md has the proof.
type Step struct {
	Action Action
	Token  transport.Token
	Hurry  bool // masters may well refuse this confirmation, so the client must not wait long for silent ones
}

// An Action is the type of a [Step].
type Action uint8

const (
	Fail    Action = iota // the attempt has failed
	Accept                // the client has the lock with this token
	Confirm               // a quorum must first confirm the token
)

// ChooseToken decides on the replies to an acquire. If the counters of a quorum agree, they are the token. Otherwise one of them needs a
// confirmation.
func ChooseToken(b *Ballot) Step {
	switch c := b.counters; {
	case !b.Won():
		return Step{Action: Fail}
	case c.largest <= 0: // the masters lost their counters between a grant and its repetition
		return Step{Action: Confirm, Token: 1}
	case !c.differ:
		return Step{Action: Accept, Token: c.largest}
	case 0 < c.plausible && c.plausible < c.largest: // first try to keep the time of a wrong clock out of the token
		return Step{Action: Confirm, Token: c.plausible, Hurry: true}
	default:
		return Step{Action: Confirm, Token: c.largest}
	}
}

// AfterConfirm decides on the replies to a confirmation.
func AfterConfirm(b *Ballot) Step {
	switch token := b.request.Token; {
	case b.Won():
		return Step{Action: Accept, Token: token}
	case b.counters.largest > token:
		return Step{Action: Confirm, Token: b.counters.largest}
	default:
		return Step{Action: Fail}
	}
}

// WorthRetry reports whether a confirmation may have failed only because a minority of the masters did, or was slow.
func WorthRetry(b *Ballot) bool { return b.Unknown() > 0 && !b.Unreachable() && !b.Taken() }
