package odds

import (
	"fmt"
	"math"
	"testing"

	"github.com/stretchr/testify/assert"
)

// binomial returns the probability of exactly k events in n runs, if each has probability p.
func binomial(k, n int, p float64) float64 {
	combinations := math.Exp(logFactorial(n) - logFactorial(k) - logFactorial(n-k))
	return combinations * math.Pow(p, float64(k)) * math.Pow(1-p, float64(n-k))
}

func TestIntervalOfNoEventIsTheClosedForm(t *testing.T) {
	const tail = 0.025 // on each side of a 95 % interval
	for _, runs := range []int{1, 30, 2000} {
		t.Run(fmt.Sprintf("%d runs", runs), func(t *testing.T) {
			chance := Observed(0, runs)

			assert.Zero(t, chance.Low)
			assert.InDelta(t, 1-math.Pow(tail, 1/float64(runs)), chance.High, 1e-8)
			assert.Regexp(t, "^<", chance.String())
		})
	}
}

func TestChanceStringShowsOnlyTheUpperBoundForASingleEvent(t *testing.T) {
	assert.Equal(t, "< 0.56 % (1 of 1000)", Observed(1, 1000).String())
	assert.Equal(t, "10 % (4.9–18 %, 10 of 100)", Observed(10, 100).String())
}

// The coverage is the total probability of all event counts whose interval contains the true chance.
func TestIntervalOfTwoStrataCoversTheChance(t *testing.T) {
	const runs, weightA, weightB = 25, 0.01, 0.3
	var intervals [runs + 1][runs + 1]Chance // by the number of events in strata A and B
	for a := range intervals {
		for b := range intervals {
			intervals[a][b] = sumOf(usualMiss,
				tally{weight: weightA, events: a, runs: runs},
				tally{weight: weightB, events: b, runs: runs})
		}
	}

	tests := []struct {
		name             string
		chanceA, chanceB float64
	}{
		{name: "events only in A", chanceA: 0.5, chanceB: 0},
		{name: "events mostly in A", chanceA: 0.9, chanceB: 0.01},
		{name: "rare events", chanceA: 0.02, chanceB: 0.1},
		{name: "even chances", chanceA: 0.5, chanceB: 0.5},
		{name: "almost certain events", chanceA: 1, chanceB: 0.97},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			truth := weightA*tt.chanceA + weightB*tt.chanceB

			coverage := 0.0
			for a := range intervals {
				for b, interval := range intervals[a] {
					if interval.Low <= truth && truth <= interval.High {
						coverage += binomial(a, runs, tt.chanceA) * binomial(b, runs, tt.chanceB)
					}
				}
			}

			assert.GreaterOrEqual(t, coverage, 0.95)
		})
	}
}
