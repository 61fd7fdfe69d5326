package odds

import "math"

// A tally counts the runs and events in one stratum, a set of fault times and job arrivals. The
// weight is the stratum's probability.
type tally struct {
	weight       float64
	events, runs int
}

// usualMiss is the default probability that a confidence interval misses the true value.
const usualMiss = 0.05

// sumOf returns the weighted sum of the strata. The miss probability is divided among them, so the
// combined confidence interval is valid for any counts.
func sumOf(miss float64, strata ...tally) (c Chance) {
	for _, s := range strata {
		low, high := exactInterval(s.events, s.runs, miss/float64(len(strata)))
		c.Estimate = c.plus(Estimate{float64(s.events) / float64(s.runs), low, high}, s.weight)
		c.Events += s.events
		c.Runs += s.runs
	}
	return c
}

// Observed estimates the probability of an event from unweighted runs, such as runs on real
// servers.
func Observed(events, runs int) Chance {
	if runs == 0 {
		return Chance{}
	}
	return sumOf(usualMiss, tally{1, events, runs})
}

// Overlaps reports whether the intervals of e and other have a value in common.
func (e Estimate) Overlaps(other Estimate) bool { return e.Low <= other.High && other.Low <= e.High }

// plus returns e + times*other.
func (e Estimate) plus(other Estimate, times float64) Estimate {
	return Estimate{e.Value + times*other.Value, e.Low + times*other.Low, e.High + times*other.High}
}

// exactInterval returns the Clopper-Pearson interval, which misses the true proportion with
// probability at most miss.
func exactInterval(events, runs int, miss float64) (low, high float64) {
	return 1 - upperBound(runs-events, runs, miss/2), upperBound(events, runs, miss/2)
}

// upperBound uses bisection to find the true proportion for which seeing at most the given number
// of events has the given probability.
func upperBound(events, runs int, probability float64) float64 {
	low, high := float64(events)/float64(runs), 1.0
	for high-low > 1e-9 {
		if p := (low + high) / 2; atMost(events, runs, p) > probability {
			low = p
		} else {
			high = p
		}
	}
	return high
}

// atMost returns the probability of at most k events in n runs. It requires k/n <= p < 1, which
// ensures that the terms shrink as k decreases.
func atMost(k, n int, p float64) (sum float64) {
	logBinomial := logFactorial(n) - logFactorial(k) - logFactorial(n-k)
	term := math.Exp(logBinomial + float64(k)*math.Log(p) + float64(n-k)*math.Log1p(-p))
	for ; k >= 0 && term > sum*1e-12; k-- {
		sum += term
		// This is the ratio of the binomial probabilities of k-1 and k events.
		term *= float64(k) / float64(n-k+1) * (1 - p) / p
	}
	return sum
}

func logFactorial(n int) float64 {
	x, _ := math.Lgamma(float64(n + 1))
	return x
}
