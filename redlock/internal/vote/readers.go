package vote

import (
	"slices"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A TokenChoice is the [Choice] for the acquire of a reader. Each master admits the reader with the
// token of the readers that it already has, so the masters may answer with different tokens. The
// choice counts only the grants of one token, because a reader needs the same token from a whole
// quorum (readers.md).
type TokenChoice struct {
	record

	// token is the picked token, whose grants the ballot counts.
	token transport.Token
}

func (c *TokenChoice) Count(b *Ballot, reply Reply) {
	c.replies = append(c.replies, reply)
	if !c.final && reply.admits() {
		// Only the token of the new reply can have reached a quorum just now.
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

// admits reports whether the reply is a valid grant, with whichever token.
func (r *Reply) admits() bool {
	v := r.vote()
	return v.counts() && v.Answer == Granted
}

// ChooseToken does for a reader what the function [ChooseToken] does for a writer. If a quorum has
// admitted the reader, but with different tokens, the step asks the masters to confirm one of these
// tokens. A token at or above limit comes from a wrong clock, so ChooseToken avoids it if possible.
func (c *TokenChoice) ChooseToken(b *Ballot, limit transport.Token) Step {
	step := ChooseToken(b)
	if step.Action == Fail {
		if token := c.compromise(b.need, limit); token > 0 {
			step = Step{Action: Confirm, Token: token}
		}
	}
	// A master refuses the confirmation if it has other readers with another token.
	step.Hurry = step.Action == Confirm
	return step
}

// compromise returns the token to confirm after the masters have admitted a reader with different
// tokens. It returns 0 if fewer than need masters have admitted the reader.
//
// Usually the result is the largest token. But a token at or above limit comes from a master with a
// wrong clock. So compromise ignores such tokens, the largest first, as long as need tokens remain.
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

// NextReaderMove is [NextMove] for a reader. The contest is over once a quorum has answered that no
// writer has the key, because only the reader's token then remains to be settled.
func NextReaderMove(b *Ballot, s Standing) Move {
	if b.Free() {
		return Finish
	}
	return NextMove(b, s)
}
