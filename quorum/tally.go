package quorum

// A Tally counts the votes in one round. Use [NewTally] to create one. It is not safe for
// concurrent use and must not be copied after the first vote.
type Tally struct {
	// n is the number of voters, and need is the number of yes votes required.
	n, need int

	// yes and no count the votes so far.
	yes, no int

	// voted is a bitmap recording which of the first 64 voters have voted.
	voted uint64

	// more extends the bitmap to voters 64 and up. With 64 voters or fewer it is nil, which saves
	// an allocation.
	more []uint64
}

// NewTally returns a tally for voters 0 through n-1 that requires need yes votes. Any value of need
// is accepted; use [Valid] to check that it is a quorum. If need exceeds n, the tally is [Lost]
// from the start. Values below 1 are treated as 1.
func NewTally(n, need int) Tally {
	t := Tally{n: max(n, 0), need: max(need, 1)}
	if t.n > 64 {
		t.more = make([]uint64, (t.n-1)/64) // the first word is t.voted
	}
	return t
}

// Add records a vote and reports whether it was counted. It ignores repeat votes and voters outside
// the range [0, n).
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

// Won reports whether a quorum has voted yes.
func (t *Tally) Won() bool { return t.Outcome() == Won }

// Lost reports whether a quorum is out of reach.
func (t *Tally) Lost() bool { return t.Outcome() == Lost }

// Decided reports whether the outcome is final.
func (t *Tally) Decided() bool { return t.Outcome() != Open }

// Yes returns the number of yes votes.
func (t *Tally) Yes() int { return t.yes }

// No returns the number of no votes.
func (t *Tally) No() int { return t.no }

// Pending returns the number of voters that have not voted.
func (t *Tally) Pending() int { return t.n - t.yes - t.no }
