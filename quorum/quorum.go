package quorum

import "fmt"

// Majority returns the smallest majority of n voters, n/2 + 1. Any two sets of that size have a
// voter in common, and two smaller sets may have none.
func Majority(n int) int { return max(n, 0)/2 + 1 }

// Valid returns an error unless need out of n voters is a quorum. need must be at least n/2 + 1, so
// that any two quorums have a voter in common. It must be at most n, so that a quorum can be
// reached, and there must be at least one voter.
func Valid(n, need int) error {
	switch least := Majority(n); {
	case n < 1:
		return fmt.Errorf("a quorum of %d needs voters, and there are %d", need, n)
	case need < least:
		return fmt.Errorf("a quorum of %d out of %d is too small: two of them may have no voter in common; the least is %d", need, n, least)
	case need > n:
		return fmt.Errorf("a quorum of %d out of %d can never be reached; the most is %d", need, n, n)
	}
	return nil
}

// Intersection returns the smallest number of voters that two sets of the sizes a and b, out of n
// voters, must have in common. A size below 0 counts as 0, and a size above n counts as n.
func Intersection(n, a, b int) int {
	if min(n, a, b) <= 0 {
		return 0
	}
	return max(min(a, n)-n+min(b, n), 0)
}

// Outcome is the result of the votes so far. Once it is Won or Lost, no further
// vote changes it.
type Outcome int

const (
	Open Outcome = iota // further votes decide
	Won                 // enough voters said yes
	Lost                // too many voters said no
)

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
