package odds

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// rounded rounds x to the given number of significant digits.
func rounded(x float64, digits int) float64 {
	x, _ = strconv.ParseFloat(strconv.FormatFloat(x, 'e', digits-1, 64), 64)
	return x
}

// Count formats x to two significant digits, avoiding long runs of zeros.
func Count(x float64) string {
	x = rounded(x, 2)
	switch {
	case x == 0 || x >= 0.001 && x < 1e6:
		return plain(x)
	case x >= 1e6 && x < 1e9:
		return plain(x/1e6) + " million"
	case x >= 1e9 && x < 1e12:
		return plain(x/1e9) + " billion"
	}
	return strings.NewReplacer("e-0", "e-", "e+", "e").Replace(strconv.FormatFloat(x, 'e', -1, 64))
}

// Duration formats d to three significant digits.
func Duration(d time.Duration) string {
	for _, u := range units {
		// 90 s reads better than 1.5 min.
		if whole := d%u.length == 0 || u.length <= time.Second; d >= u.length && whole || d >= 3*u.length {
			return plain(rounded(float64(d)/float64(u.length), 3)) + " " + strings.Replace(u.name, "u", "µ", 1)
		}
	}
	return d.String()
}

// rateText formats a rate using the shortest time unit that contains at least one job.
func rateText(perSecond float64) string {
	for _, u := range []unit{{"second", time.Second}, {"minute", time.Minute}, {"hour", time.Hour}} {
		if jobs := rounded(perSecond*u.length.Seconds(), 3); jobs >= 1 {
			return plain(jobs) + " per " + u.name
		}
	}
	return plain(rounded(perSecond*day.Seconds(), 3)) + " per day"
}

// isVague reports whether the event occurred in too few runs for e.Value to be meaningful. In a
// large unweighted sample, High is 5.6 times Value for one event and 3.6 times for two, so the
// factor 5 separates those cases.
func (e Estimate) isVague() bool { return e.High > 5*e.Value }

// text formats the value multiplied by scale. If e is vague, it formats the upper bound instead.
func (e Estimate) text(scale float64) string {
	if e.isVague() {
		// Round up to two significant digits, so that the result is still an upper bound.
		step := math.Pow(10, math.Floor(math.Log10(e.High*scale))-1)
		return "< " + Count(math.Ceil(e.High*scale/step)*step)
	}
	return Count(e.Value * scale)
}

// String formats the value, or the upper bound if too few events were observed.
func (e Estimate) String() string { return e.text(1) }

func (e Estimate) interval(scale float64) string {
	return Count(e.Low*scale) + "–" + Count(e.High*scale)
}

// String formats a probability obtained by counting, along with its confidence interval. If too few
// events were observed, it formats only the upper bound and the counts.
func (c Chance) String() string {
	if c.isVague() {
		return fmt.Sprintf("%s %% (%d of %d)", c.text(100), c.Events, c.Runs)
	}
	return fmt.Sprintf("%s %% (%s %%, %d of %d)", c.text(100), c.interval(100), c.Events, c.Runs)
}

// figure formats the result of a formula. It marks zero as approximate, because a formula cannot
// guarantee it, and omits the digits of tiny results, because they are meaningless.
func figure(x float64) string {
	switch {
	case x == 0:
		return "≈0"
	case x < 0.001:
		return "<0.001"
	}
	return Count(x)
}

// text formats r.DoubleRuns scaled by times, the number of faults multiplied by the number of lock
// names. It returns "never" for a guarantee, and marks an upper bound with "<".
func (r Risk) text(times float64) string {
	switch x := times * r.DoubleRuns; {
	case r.Basis == Guarantee:
		return "never"
	case r.Basis == Bound && x >= 0.001:
		return "<" + Count(x)
	default:
		return figure(x)
	}
}

// String formats the median wait to two significant digits.
func (w Wait) String() string { return roughly(w.Median) }

// roughly formats d to two significant digits.
func roughly(d time.Duration) string {
	return Duration(seconds(rounded(d.Seconds(), 2)).Round(time.Microsecond))
}

// inLargestUnit returns d as a whole number of the largest unit that divides it, and the given name of
// that unit. If no unit divides d, it rounds d up to a whole millisecond.
func inLargestUnit(d time.Duration, hour, minute, second, millisecond string) (n int64, name string) {
	for _, u := range []unit{{hour, time.Hour}, {minute, time.Minute}, {second, time.Second}} {
		if d%u.length == 0 {
			return int64(d / u.length), u.name
		}
	}
	return (d + time.Millisecond - 1).Milliseconds(), millisecond
}
