package vote

import (
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

const (
	// SkipAge is how old a token must be for a skip. Most lists end sooner, and the next one begins open. A skip would cost them two
	// rounds, and keep readers of version 0.3 out.
	SkipAge = 2 * time.Second

	// skipLead puts the bound above what the masters count until the repair arrives.
	skipLead = time.Second
)

// A Renewal is the [Choice] for the extension or the repair of a reader. It counts as usual, and finds the masters that are closed: they
// admit no new reader with its token. docs/design/proofs/readers.md has the proof.
type Renewal struct {
	NoChoice
	Closed []int // without masters that have counted so far ahead that no skip opens them

	token transport.Token
	now   int64
}

// NewRenewal takes the reader's token, and the masters' time in microseconds.
func NewRenewal(token transport.Token, now int64) *Renewal { return &Renewal{token: token, now: now} }

func (c *Renewal) bound() transport.Token { return c.now + skipLead.Microseconds() }

func (c *Renewal) Count(b *Ballot, r Reply) {
	c.NoChoice.Count(b, r)
	v := b.Votes[r.Master]
	countedBeyond := v.Answer == Granted && c.token < r.Token && r.Token < c.bound()
	otherReaders := v.Answer == Held && v.Holder == transport.SharedHolder
	if countedBeyond || otherReaders {
		c.Closed = append(c.Closed, r.Master)
	}
}

// SkipTo returns the bound of the skip that the reader must send now, or 0.
func (c *Renewal) SkipTo(b *Ballot) transport.Token {
	followsSkip := b.request.Bound > 0
	young := c.now-c.token < SkipAge.Microseconds()
	if len(c.Closed) == 0 || followsSkip || young {
		return 0
	}
	return c.bound()
}

// A Skip is the [Choice] for a skip. It counts as usual.
type Skip struct {
	NoChoice
	Closed []int // from the [Renewal]
}

// Reopens returns the masters that get a repair with the bound. Without a quorum, a grant may have a token below it.
func (c Skip) Reopens(b *Ballot) []int {
	if !b.Won() {
		return nil
	}
	return c.Closed
}
