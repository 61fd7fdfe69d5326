package quorum

// Tally counts the votes of one round. Create it with NewTally. Use it from one
// goroutine at a time, and do not copy it after the first vote.
type Tally struct {
	// n is the number of voters, and need is the number that must say yes.
	n, need int

	// yes and no count the votes so far.
	yes, no int

	// voted has a bit for each of the first 64 voters, which is set once that voter has voted.
	voted uint64

	// more has the same bits for the voters from 64 on. It is nil for up to 64 voters, which saves
	// an allocation.
	more []uint64
}

// NewTally returns a tally for the voters 0 .. n-1, of which need must say yes.
// need may be any number; Valid checks whether it is a quorum. If need is above
// n, the tally is Lost from the start. If it is below 1, it counts as 1.
func NewTally(n, need int) Tally {
	t := Tally{n: max(n, 0), need: max(need, 1)}
	if t.n > 64 {
		t.more = make([]uint64, (t.n-1)/64)
	}
	return t
}

// Add counts one vote, and reports whether it counted. It ignores further votes
// of the same voter, and votes of voters outside 0 .. n-1.
func (t *Tally) Add(voter int, yes bool) bool {
	if voter < 0 || voter >= t.n {
		return false
	}
	word := &t.voted
	if voter >= 64 {
		word = &t.more[voter/64-1]
	}
	bit := uint64(1) << (voter % 64)
	if *word&bit != 0 {
		return false
	}
	*word |= bit
	if yes {
		t.yes++
	} else {
		t.no++
	}
	return true
}

// Outcome returns the result of the votes so far.
func (t *Tally) Outcome() Outcome {
	switch {
	case t.yes >= t.need:
		return Won
	case t.yes+t.Pending() < t.need:
		return Lost
	}
	return Open
}

// Won reports whether a quorum has said yes.
func (t *Tally) Won() bool { return t.Outcome() == Won }

// Lost reports whether a quorum is out of reach.
func (t *Tally) Lost() bool { return t.Outcome() == Lost }

// Decided reports whether no further vote can change the outcome.
func (t *Tally) Decided() bool { return t.Outcome() != Open }

// Yes returns the number of voters that said yes.
func (t *Tally) Yes() int { return t.yes }

// No returns the number of voters that said no.
func (t *Tally) No() int { return t.no }

// Pending returns the number of voters that have not voted.
func (t *Tally) Pending() int { return t.n - t.yes - t.no }
