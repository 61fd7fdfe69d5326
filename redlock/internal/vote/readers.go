package vote

import (
	"slices"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A TokenChoice is the [Choice] for the acquire of a reader. Each master admits it with the token of the readers that it has.
type TokenChoice struct {
	record
	token transport.Token // on which the ballot has the votes
}

func (c *TokenChoice) Count(b *Ballot, reply Reply) {
	c.replies = append(c.replies, reply)
	if !c.final && reply.admits() {
		c.token = reply.Token // only this one can have reached a quorum now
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

func (r *Reply) admits() bool {
	v := r.vote()
	return v.counts() && v.Answer == Granted
}

// ChooseToken is [ChooseToken] for a reader. If a quorum has admitted it with different tokens, it must confirm one.
func (c *TokenChoice) ChooseToken(b *Ballot, limit transport.Token) Step {
	step := ChooseToken(b)
	if step.Action == Fail {
		if token := c.compromise(b.need, limit); token > 0 {
			step = Step{Action: Confirm, Token: token}
		}
	}
	step.Hurry = step.Action == Confirm // a master refuses if it has other readers with another token
	return step
}

// compromise returns the largest token, or 0 if no quorum has admitted the reader. It leaves out tokens from limit on, if a quorum can do
// without them. Such a token is the time of a master whose clock is wrong.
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

// NextReaderMove is [NextMove] for a reader. Once a quorum has admitted it, only its token is open.
func NextReaderMove(b *Ballot, s Standing) Move {
	if b.Free() {
		return Finish
	}
	return NextMove(b, s)
}
