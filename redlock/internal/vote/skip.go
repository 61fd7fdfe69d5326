package vote

import (
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

const (
	// SkipAge is how old the readers' token must be before a reader sends a [Skip] to reopen the
	// masters that admit no new readers. Usually all readers leave sooner, and the masters then
	// admit new readers anyway. An earlier skip would only cost two rounds, and keep readers of
	// version 0.3 out.
	SkipAge = 2 * time.Second

	// skipLead is how far ahead of the masters' time a [Skip] sets their counters. Counters follow
	// that time, so the lead keeps the skip's bound above them until the repair that follows the
	// skip has arrived.
	skipLead = time.Second
)

// A Renewal is the [Choice] for the extension or the repair of a reader. It counts like [NoChoice],
// and also finds the closed masters, which admit no new reader with this reader's token. A [Skip]
// can open them (readers.md, "Opening a master again").
type Renewal struct {
	NoChoice

	// Closed has the indexes of the closed masters. It leaves out a master whose counter is so far
	// ahead that no skip can open it.
	Closed []int

	// token is the reader's token.
	token transport.Token

	// now is the masters' time, in microseconds.
	now int64
}

// NewRenewal returns the choice for one round of the reader with this token. now is the masters'
// time, in microseconds.
func NewRenewal(token transport.Token, now int64) *Renewal { return &Renewal{token: token, now: now} }

// bound returns the number to which a skip would raise the masters' counters.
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

// SkipTo decides whether the reader must send a [Skip] now, and returns the number to which the
// skip raises the counters. It returns 0 if no skip is due: c.Closed is empty, this round is the
// repair after a skip, or the token is younger than [SkipAge].
func (c *Renewal) SkipTo(b *Ballot) transport.Token {
	followsSkip := b.request.Bound > 0
	young := c.now-c.token < SkipAge.Microseconds()
	if len(c.Closed) == 0 || followsSkip || young {
		return 0
	}
	return c.bound()
}

// A Skip is the [Choice] for a skip: a request that raises the masters' counters to a bound, so
// that no token between the readers' token and the bound can ever be granted. It counts like
// [NoChoice].
type Skip struct {
	NoChoice

	// Closed has the masters that the skip is meant to open, as the [Renewal] found them.
	Closed []int
}

// Reopens returns the masters that the reader may now open to new readers, by sending them the
// skip's bound in a repair. It returns none unless a quorum has accepted the skip, because a writer
// could otherwise have a token below the bound (readers.md, claim 2).
func (c Skip) Reopens(b *Ballot) []int {
	if !b.Won() {
		return nil
	}
	return c.Closed
}
