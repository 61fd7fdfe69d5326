package vote

import (
	"slices"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// A TokenChoice is the [Choice] for acquiring a read lock. Each master admits a new reader under
// the token its existing readers share, so different masters may reply with different tokens. A
// reader needs the same token from an entire quorum, so only the grants for one token are counted
// (readers.md).
type TokenChoice struct {
	replyLog

	// token is the selected token.
	token transport.Token
}

// Count implements [Choice].
func (c *TokenChoice) Count(b *Ballot, reply Reply) {
	c.replies = append(c.replies, reply)
	if !c.final && reply.admits() {
		// Only this reply's token can have just reached a quorum.
		c.token = reply.Token
	}
	c.recount(b, func(r *Reply, v Vote) Vote {
		otherToken := v.Answer == Granted && r.Token != c.token
		if otherToken || v.Answer == Gone {
			v.Answer = Elsewhere
		}
		return v
	})
	c.final = c.final || b.Won()
}

// admits reports whether r is a valid grant, regardless of its token.
func (r *Reply) admits() bool {
	v := r.vote()
	return v.counts() && v.Answer == Granted
}

// ChooseToken is the reader's counterpart to the [ChooseToken] function. If a quorum admitted the
// reader but disagreed on the token, the returned step asks the masters to confirm one of their
// tokens. Tokens at or above limit come from a faulty clock and are avoided if possible.
func (c *TokenChoice) ChooseToken(b *Ballot, limit transport.Token) Step {
	step := ChooseToken(b)
	if step.Action == Fail {
		if token := c.compromise(b.need, limit); token > 0 {
			step = Step{Action: Confirm, Token: token}
		}
	}
	// A master refuses the confirmation if its other readers use a different token.
	step.Hurry = step.Action == Confirm
	return step
}

// compromise returns the token to confirm when the masters admitted a reader with different tokens,
// or 0 if fewer than need masters admitted it.
//
// This is normally the largest token. Tokens at or above limit come from a faulty clock, however,
// so they are discarded, largest first, as long as at least need tokens remain.
func (c *TokenChoice) compromise(need int, limit transport.Token) transport.Token {
	var tokens []transport.Token
	for _, r := range c.replies {
		if r.admits() {
			tokens = append(tokens, r.Token)
		}
	}
	if len(tokens) < need {
		return 0
	}
	slices.Sort(tokens)
	below, _ := slices.BinarySearch(tokens, limit)
	return tokens[max(below, need)-1]
}

// NextReaderMove is [NextMove] for a reader. The contest is over once a quorum reports that no
// writer holds the key, since all that remains is to agree on the token.
func NextReaderMove(b *Ballot, s Standing) Move {
	if b.Free() {
		return Finish
	}
	return NextMove(b, s)
}
