package quorum_test

import (
	"fmt"
	"math"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/quorum"
)

// Two sets of m out of n voters have one in common if 2m > n.
func TestMajorityIsTheSmallestSizeThatIntersects(t *testing.T) {
	for n := 1; n <= 100; n++ {
		m := quorum.Majority(n)

		assert.Greater(t, 2*m, n, "Majority(%d) = %d is too small", n, m)
		assert.LessOrEqual(t, 2*(m-1), n, "Majority(%d) = %d is too large", n, m)
	}
}

func TestMajorityHandlesExtremeArguments(t *testing.T) {
	assert.Equal(t, 1, quorum.Majority(math.MinInt))
	assert.Equal(t, math.MaxInt/2+1, quorum.Majority(math.MaxInt))
}

func TestValidAcceptsExactlyMajorities(t *testing.T) {
	for n := -3; n <= 12; n++ {
		for need := -3; need <= 15; need++ {
			isMajority := n >= 1 && 2*need > n && need <= n

			err := quorum.Valid(n, need)

			if isMajority {
				assert.NoError(t, err, "Valid(%d, %d)", n, need)
			} else {
				assert.ErrorContains(t, err, fmt.Sprint(n), "Valid(%d, %d)", n, need)
				assert.ErrorContains(t, err, fmt.Sprint(need), "Valid(%d, %d)", n, need)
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

				assert.Equal(t, want, quorum.Intersection(n, a, b), "Intersection(%d, %d, %d)", n, a, b)
			}
		}
	}
}

func TestOutcomeStringReturnsItsName(t *testing.T) {
	assert.Equal(t, "open", quorum.Open.String())
	assert.Equal(t, "won", quorum.Won.String())
	assert.Equal(t, "lost", quorum.Lost.String())
	assert.Equal(t, "Outcome(7)", quorum.Outcome(7).String())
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
