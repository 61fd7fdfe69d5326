package quorum

import "fmt"

// Majority returns the smallest majority of n voters, n/2 + 1. Any two sets of that size have a
// voter in common, whereas two smaller sets may be disjoint.
func Majority(n int) int { return max(n, 0)/2 + 1 }

// Valid returns an error unless need is a valid quorum size for n voters. There must be at least
// one voter. need must be at least n/2 + 1, so that any two quorums overlap, and at most n, so that
// a quorum can be reached.
func Valid(n, need int) error {
	switch least := Majority(n); {
	case n < 1:
		return fmt.Errorf("a quorum of %d needs at least one voter, got %d", need, n)
	case need < least:
		return fmt.Errorf("a quorum of %d out of %d is too small: two quorums might not overlap; the minimum is %d",
			need, n, least)
	case need > n:
		return fmt.Errorf("a quorum of %d out of %d can never be reached; the maximum is %d", need, n, n)
	}
	return nil
}

// Intersection returns the minimum number of voters shared by two sets of sizes a and b drawn from
// n voters. Sizes are clamped to the range [0, n].
func Intersection(n, a, b int) int {
	if min(n, a, b) <= 0 {
		return 0
	}
	return max(min(a, n)-n+min(b, n), 0)
}

// An Outcome is the result of the votes counted so far. Won and Lost are final.
type Outcome int

// The possible outcomes of a [Tally].
const (
	Open Outcome = iota // not yet decided
	Won                 // enough yes votes
	Lost                // too many no votes
)

// String returns the outcome's name in lower case.
func (o Outcome) String() string {
	switch o {
	case Open:
		return "open"
	case Won:
		return "won"
	case Lost:
		return "lost"
	}
	return fmt.Sprintf("Outcome(%d)", int(o))
}
