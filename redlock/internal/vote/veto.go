package vote

import "slices"

// A majority of this client's masters cannot outvote a client with another list of masters, because
// that client's quorum may lie elsewhere. A single master that shows the key of such a client
// therefore vetoes the ballot: the lock counts as taken, however many masters grant it.

// A vetoState records whether a master has vetoed the ballot, or is expected to.
type vetoState uint8

const (
	noVeto       vetoState = iota
	vetoExpected           // the master has not replied yet; see [Ballot.ExpectVeto]
	vetoCast
)

// Vetoes reports whether Holder belongs to a client whose list of masters cannot fit this client's.
// A veto also counts during the master's rejoin delay, because the key is there all the same.
func (v Vote) Vetoes() bool { return v.veto == vetoCast }

// Vetoed reports whether any master has vetoed the ballot.
func (b *Ballot) Vetoed() bool { return b.vetoed }

// Won reports whether a quorum has granted the request, and no master has vetoed it.
func (b *Ballot) Won() bool { return b.Tally.Won() && !b.vetoed }

// Lost reports whether the outstanding replies cannot win the ballot.
func (b *Ballot) Lost() bool { return b.Tally.Lost() || b.vetoed }

// Veto turns a master's refusal into a veto on behalf of holder, a reader that the reply did not name.
func (b *Ballot) Veto(master int, holder string) {
	b.Votes[master].Holder, b.Votes[master].veto, b.vetoed = holder, vetoCast, true
}

// ExpectVeto marks a master whose reply is worth waiting for even if a quorum has granted the request.
// It must be called before the first reply.
func (b *Ballot) ExpectVeto(master int) { b.Votes[master].veto = vetoExpected }

// AwaitsVeto reports whether a master marked by ExpectVeto has yet to reply.
func (b *Ballot) AwaitsVeto() bool {
	return slices.ContainsFunc(b.Votes, func(v Vote) bool { return v.veto == vetoExpected })
}

// vetoMayEnd reports whether every veto may come from an attempt that is about to back off.
func vetoMayEnd(b *Ballot, s Standing) bool {
	return !s.HolderHasQuorum && !slices.ContainsFunc(b.Votes, func(v Vote) bool {
		return v.Vetoes() && (!competes(v.Holder) || s.Rivals.Stays(v.Holder))
	})
}
