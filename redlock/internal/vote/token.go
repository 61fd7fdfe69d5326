package vote

import (
	"cmp"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// counters is a summary of the counters in the masters' replies, from which the client chooses the
// token. It ignores the replies after the one that has completed the quorum.
type counters struct {
	// seen is set after the first counter, and differ once two counters were not equal.
	seen, differ bool

	// largest is the largest counter.
	largest transport.Token

	// plausible is the largest counter of the masters whose clocks seem right. A master whose clock
	// is far from the token that the client has proposed reports its own time instead, and that
	// counter is left out here.
	plausible transport.Token

	// earliest is the smallest time in the replies.
	earliest int64

	// largestAt is the time in the reply with the largest counter, or the earliest time if there are
	// several. The time of another master would say nothing, because its reply may be older.
	largestAt int64
}

// add notes the counter in a reply. proposal is the token that the request has proposed.
func (c *counters) add(r *Reply, proposal transport.Token) {
	if c.seen && r.Token != c.largest {
		c.differ = true
	}
	if !c.seen || r.Time < c.earliest {
		c.earliest = r.Time
	}
	if !c.seen || r.Token > c.largest {
		c.largest, c.largestAt = r.Token, r.Time
	} else if r.Token == c.largest {
		c.largestAt = min(c.largestAt, r.Time)
	}
	c.seen = true
	replacedProposal := r.Token == r.Time && r.Token != proposal
	if !replacedProposal {
		c.plausible = max(c.plausible, r.Token)
	}
}

// A Step is what an attempt does next to get its token. docs/design/proofs/tokens.md proves that
// these steps give unique and ordered tokens.
type Step struct {
	// Action says whether the attempt has failed, has its token, or needs a confirmation.
	Action Action

	// Token is the token to accept or to confirm.
	Token transport.Token

	// Hurry is set if some masters are likely to refuse the confirmation. Once a quorum has
	// answered, the client then does not wait long for the other masters.
	Hurry bool
}

// An Action says which kind of [Step] an attempt takes.
type Action uint8

const (
	Fail    Action = iota // the attempt has failed
	Accept                // the client has the lock with this token
	Confirm               // a quorum must first confirm the token
)

// ChooseToken decides how an attempt goes on after the replies to its acquire. If all masters of
// the quorum have reported the same counter, that counter is usually the token. Otherwise a quorum
// must first confirm a token.
//
// Either way, each master of some quorum has had the attempt's key and a counter equal to the token
// at the same time. So every later token is larger (tokens.md, "The proof").
func ChooseToken(b *Ballot) Step {
	c := b.counters
	// If all masters have replaced the proposal, the clocks near the earliest one count as right.
	plausible := cmp.Or(c.plausible, c.earliest+transport.Tolerance.Microseconds())
	proposal := b.request.Token // 0 asks the masters to count without a clock
	onlyAddedOne := 0 < proposal && proposal < c.largest && c.largest < c.largestAt
	switch {
	case !b.Won():
		return Step{Action: Fail}
	// The masters lost their counters between a grant and a repetition of its request.
	case c.largest <= 0:
		return Step{Action: Confirm, Token: 1}
	// The request was slow, or the client's clock is. A master that loses this grant would count to
	// the same number again, but its time moves on. Readers share an old token on purpose.
	case onlyAddedOne && !b.request.Shared:
		return Step{Action: Confirm, Token: c.largestAt}
	case !c.differ:
		return Step{Action: Accept, Token: c.largest}
	// The largest counter comes from a wrong clock, so first try to keep it out of the token.
	case plausible < c.largest:
		return Step{Action: Confirm, Token: plausible, Hurry: true}
	default:
		return Step{Action: Confirm, Token: c.largest}
	}
}

// AfterConfirm decides how an attempt goes on after the replies to a confirmation. If a quorum has
// confirmed the token, the attempt accepts it. Otherwise, if a master has reported a larger
// counter, the attempt asks to confirm that counter instead (tokens.md, "The protocol").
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

// WorthRetry reports whether a new attempt may succeed after a failed confirmation. It may if a
// minority of the masters has failed or was slow, and no other client has the lock.
func WorthRetry(b *Ballot) bool { return b.Unknown() > 0 && !b.Unreachable() && !b.Taken() }
