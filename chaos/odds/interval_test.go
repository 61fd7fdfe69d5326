package odds

import (
	"math"
	"testing"
)

func binomial(k, n int, p float64) float64 {
	return math.Exp(logFactorial(n)-logFactorial(k)-logFactorial(n-k)) * math.Pow(p, float64(k)) * math.Pow(1-p, float64(n-k))
}

func TestIntervalOfNoEventIsTheClosedForm(t *testing.T) {
	for _, runs := range []int{1, 30, 2000} {
		c, want := Observed(0, runs), 1-math.Pow(0.025, 1/float64(runs))
		if c.Low != 0 || math.Abs(c.High-want) > 1e-8 || c.String()[0] != '<' {
			t.Errorf("0 of %d: %+v, %v, want up to %v", runs, c.Estimate, c, want)
		}
	}
}

func TestChanceStringShowsOnlyTheUpperBoundForASingleEvent(t *testing.T) {
	for want, c := range map[string]Chance{"< 0.56 % (1 of 1000)": Observed(1, 1000), "10 % (4.9–18 %, 10 of 100)": Observed(10, 100)} {
		if c.String() != want {
			t.Errorf("%v, want %s", c, want)
		}
	}
}

// The test adds up the probabilities of all counts whose interval has the true chance.
func TestIntervalOfTwoStrataCoversTheChance(t *testing.T) {
	const runs, small, large = 25, 0.01, 0.3
	var intervals [runs + 1][runs + 1]Chance
	for a := range intervals {
		for b := range intervals {
			intervals[a][b] = sumOf(usualMiss, tally{small, a, runs}, tally{large, b, runs})
		}
	}
	for _, p := range [][2]float64{{0.5, 0}, {0.9, 0.01}, {0.02, 0.1}, {0.5, 0.5}, {1, 0.97}} {
		truth, covered := small*p[0]+large*p[1], 0.0
		for a := range intervals {
			for b, c := range intervals[a] {
				if c.Low <= truth && truth <= c.High {
					covered += binomial(a, runs, p[0]) * binomial(b, runs, p[1])
				}
			}
		}
		if covered < 0.95 {
			t.Errorf("shares %v: the interval covers %.3f", p, covered)
		}
	}
}
