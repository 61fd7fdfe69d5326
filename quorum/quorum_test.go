package quorum_test

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/quorum"
)

// Two sets of m out of n voters have one in common if 2m > n.
func TestMajorityIsTheSmallestSizeThatIntersects(t *testing.T) {
	for n := 1; n <= 100; n++ {
		if m := quorum.Majority(n); 2*m <= n || 2*(m-1) > n {
			t.Errorf("the majority of %d is %d", n, m)
		}
	}
	if got := quorum.Majority(math.MinInt); got != 1 {
		t.Errorf("the majority of a negative number: %d", got)
	}
	if got := quorum.Majority(math.MaxInt); got != math.MaxInt/2+1 {
		t.Errorf("the majority of the largest number: %d", got)
	}
}

func TestValidAcceptsExactlyMajorities(t *testing.T) {
	for n := -3; n <= 12; n++ {
		for need := -3; need <= 15; need++ {
			want := n >= 1 && 2*need > n && need <= n
			err := quorum.Valid(n, need)
			if (err == nil) != want {
				t.Errorf("Valid(%d, %d) = %v", n, need, err)
			}
			if err != nil && (!strings.Contains(err.Error(), fmt.Sprint(n)) || !strings.Contains(err.Error(), fmt.Sprint(need))) {
				t.Errorf("the error does not name %d and %d: %v", n, need, err)
			}
		}
	}
}

// The two sets overlap least if one has the first voters, and the other has the last.
func TestIntersectionCountsTheVotersThatTwoSetsMustShare(t *testing.T) {
	for n := -1; n <= 7; n++ {
		for a := -1; a <= 9; a++ {
			for b := -1; b <= 9; b++ {
				want := 0
				for voter := range n {
					if voter < a && voter >= n-b {
						want++
					}
				}
				if got := quorum.Intersection(n, a, b); got != want {
					t.Errorf("Intersection(%d, %d, %d) = %d, want %d", n, a, b, got, want)
				}
			}
		}
	}
}

func TestOutcomeStringReturnsItsName(t *testing.T) {
	for outcome, want := range map[quorum.Outcome]string{
		quorum.Open: "open", quorum.Won: "won", quorum.Lost: "lost", 7: "Outcome(7)",
	} {
		if got := outcome.String(); got != want {
			t.Errorf("%d is %q, want %q", int(outcome), got, want)
		}
	}
}

func ExampleValid() {
	fmt.Println(quorum.Valid(5, 3))
	fmt.Println(quorum.Valid(5, 2))
	fmt.Println(quorum.Valid(5, 6))
	// Output:
	// <nil>
	// a quorum of 2 out of 5 is too small: two quorums might not overlap; the minimum is 3
	// a quorum of 6 out of 5 can never be reached; the maximum is 5
}
