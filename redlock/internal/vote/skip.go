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

	// maxSkipLead is how far ahead of the masters' time a [Skip] follows a closed master whose clock
	// is wrong. A master that is further ahead stays closed.
	maxSkipLead = time.Second

	// skipSlack is how far a [Skip] may stay behind a closed master's clock. That master keeps the
	// readers' counter within [transport.Tolerance] of its clock, and the repair gets half of that time.
	skipSlack = transport.Tolerance / 2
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

	// start is the masters' time at the start of the round, in microseconds.
	start int64

	// needed is the bound that opens all closed masters. It is above their counters, and at most
	// skipSlack behind their clocks.
	needed transport.Token
}

// NewRenewal returns the choice for one round of the reader with this token. now is the masters'
// time, in microseconds.
func NewRenewal(token transport.Token, now int64) *Renewal { return &Renewal{token: token, start: now} }

func (c *Renewal) Count(b *Ballot, r Reply) {
	c.NoChoice.Count(b, r)
	v := b.Votes[r.Master]
	countedBeyond := v.Answer == Granted && c.token < r.Token && r.Token < c.start+maxSkipLead.Microseconds()
	otherReaders := v.Answer == Held && v.Holder == transport.SharedHolder
	if countedBeyond || otherReaders {
		c.Closed = append(c.Closed, r.Master)
		c.needed = max(c.needed, r.Token+1, r.Time-skipSlack.Microseconds())
	}
}

// SkipTo decides whether the reader must send a [Skip] now, and returns the number to which the
// skip raises the counters. It returns 0 if no skip is due: c.Closed is empty, this round is the
// repair after a skip, or the token is younger than [SkipAge]. now is the masters' time.
//
// While all clocks are right, the number is not ahead of them. Otherwise the next writers would
// merely add 1 to the counters, and a master that lost such a step would repeat a token.
func (c *Renewal) SkipTo(b *Ballot, now int64) transport.Token {
	followsSkip := b.request.SkipBound() > 0
	young := now-c.token < SkipAge.Microseconds()
	if len(c.Closed) == 0 || followsSkip || young {
		return 0
	}
	return min(max(now, c.needed), now+maxSkipLead.Microseconds())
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
