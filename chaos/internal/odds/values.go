package odds

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// A value parses and formats one input. Errors from set are phrased to follow the offending text,
// as in `"-1" is negative`.
type value interface {
	set(text string) error
	String() string
}

type unit struct {
	name   string
	length time.Duration
}

// units lists the units used for formatting, longest first.
var units = []unit{
	{"day", day},
	{"h", time.Hour},
	{"min", time.Minute},
	{"s", time.Second},
	{"ms", time.Millisecond},
	{"us", time.Microsecond},
}

// spellings maps the accepted time unit names to their lengths. Plurals are accepted too.
var spellings = map[string]time.Duration{
	"ns": time.Nanosecond,
	"us": time.Microsecond, "µs": time.Microsecond, "μs": time.Microsecond,
	"ms": time.Millisecond, "msec": time.Millisecond, "millisecond": time.Millisecond,
	"s": time.Second, "sec": time.Second, "second": time.Second,
	"m": time.Minute, "min": time.Minute, "minute": time.Minute,
	"h": time.Hour, "hr": time.Hour, "hour": time.Hour,
	"d": day, "day": day,
	"week":  7 * day,
	"month": 30 * day,
	"year":  365 * day,
}

var (
	errNegative = errors.New("is negative")
	errNoTime   = errors.New("is not a duration such as 500ms, 30s or 1h 30min")
	errTooRare  = errors.New("is below the minimum of one job a year")
)

// number parses a finite, non-negative number.
func number(text string) (float64, error) {
	x, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
	switch {
	case strings.Contains(text, ","):
		return 0, errors.New("has a comma: write 1.5 or 1000")
	case err != nil || math.IsNaN(x) || math.IsInf(x, 0):
		return 0, errors.New("is not a number")
	case x < 0:
		return 0, errNegative
	}
	return math.Abs(x), nil // normalize -0 to 0
}

// timePart matches a number followed by a unit. Spaces are allowed between the two but not within
// either.
var timePart = regexp.MustCompile(`^\s*((?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?)\s*(\pL+)`)

// parseTime parses a duration with one or more components, such as "1m30s", "2 hours" or
// "1h 30min". Only zero needs no unit.
func parseTime(text string) (time.Duration, error) {
	text = strings.ToLower(strings.TrimSpace(text))
	switch x, err := number(text); {
	case err == nil && x == 0:
		return 0, nil
	case err == nil:
		return 0, fmt.Errorf("has no unit: write %[1]sms, %[1]ss or %[1]smin", text)
	case strings.HasPrefix(text, "-"):
		return 0, errNegative
	case strings.Contains(text, ","):
		return 0, err
	}
	var sum float64
	for rest := strings.TrimPrefix(text, "+"); ; {
		part := timePart.FindStringSubmatch(rest)
		if part == nil {
			return 0, errNoTime
		}
		x, err := number(part[1])
		length := cmp.Or(spellings[part[2]], spellings[strings.TrimSuffix(part[2], "s")])
		if err != nil || length == 0 {
			return 0, errNoTime
		}
		sum += x * float64(length)
		if rest = rest[len(part[0]):]; rest == "" {
			// Cap the sum so that the conversion cannot overflow.
			return time.Duration(min(math.Round(sum), 1<<62)), nil
		}
	}
}

// A duration is a value for a length of time within inclusive bounds.
type duration struct {
	d           *time.Duration
	least, most time.Duration
}

func (v duration) set(text string) (err error) {
	*v.d, err = parseTime(text)
	switch {
	case err != nil:
		return err
	case *v.d < v.least:
		return fmt.Errorf("is shorter than the minimum of %s", Duration(v.least))
	case *v.d > v.most:
		return fmt.Errorf("is longer than the maximum of %s", Duration(v.most))
	}
	return nil
}

func (v duration) String() string {
	for _, u := range units {
		if *v.d >= u.length && *v.d%u.length == 0 {
			return fmt.Sprintf("%d%s", *v.d/u.length, u.name)
		}
	}
	return strings.Replace(v.d.String(), "µ", "u", 1)
}

// A rate is a value for a job rate, such as "6/min".
type rate struct{ perSecond *float64 }

// set parses a rate such as "10/s", "6 per min" or "1/5min". It rejects rates below one per year.
func (v rate) set(text string) error {
	jobs, period, hasPeriod := strings.Cut(strings.Replace(text, " per ", "/", 1), "/")
	x, err := number(jobs)
	if err != nil && !hasPeriod && err != errNegative {
		return errors.New("is not a rate such as 10/s, 6/min or 1/day")
	} else if err != nil {
		return err
	}
	if !hasPeriod && x == 0 {
		return errTooRare
	} else if !hasPeriod {
		return fmt.Errorf("has no unit: write %[1]s/s, %[1]s/min, %[1]s/h or %[1]s/day", plain(x))
	}
	// A period without a number, as in "6/min", means one such unit.
	if period = strings.TrimSpace(period); strings.IndexAny(period, "0123456789.-") != 0 {
		period = "1" + period
	}
	d, err := parseTime(period)
	if err != nil || d == 0 {
		return errors.New("does not end in /s, /min, /h, /day or a duration such as /5min")
	}
	if *v.perSecond = x / d.Seconds(); *v.perSecond < 1/(365*day).Seconds() {
		return errTooRare
	}
	return nil
}

// String returns text that parses back to exactly the same rate, using a whole number if possible.
func (v rate) String() string {
	periods := []unit{{"s", time.Second}, {"min", time.Minute}, {"h", time.Hour}, {"day", day}, {"week", 7 * day}}
	for _, u := range periods {
		if jobs := math.Round(*v.perSecond * u.length.Seconds()); jobs/u.length.Seconds() == *v.perSecond {
			return plain(jobs) + "/" + u.name
		}
	}
	return plain(*v.perSecond) + "/s"
}

// plain formats x without an exponent.
func plain(x float64) string { return strconv.FormatFloat(x, 'f', -1, 64) }

// A count is a value for an integer within inclusive bounds.
type count struct {
	n           *int
	least, most int
}

func (v count) set(text string) error {
	x, err := number(text)
	switch {
	case err != nil:
		return err
	case x != math.Trunc(x):
		return errors.New("is not a whole number")
	case x < float64(v.least) || x > float64(v.most):
		return fmt.Errorf("is not between %d and %d", v.least, v.most)
	}
	*v.n = int(x)
	return nil
}

func (v count) String() string { return strconv.Itoa(*v.n) }

type seed struct{ n *uint64 }

func (v seed) set(text string) (err error) {
	if *v.n, err = strconv.ParseUint(text, 10, 64); err != nil {
		return errors.New("is not a non-negative integer")
	}
	return nil
}

func (v seed) String() string { return strconv.FormatUint(*v.n, 10) }

// A frequency is a value for the number of faults per year.
type frequency struct {
	perYear *float64
	given   *bool
}

func (v frequency) set(text string) (err error) {
	const most = 100_000 // every five minutes
	if strings.Contains(text, "/") {
		return errors.New("has a unit: write just the number per year, such as 12 or 0.5")
	}
	if *v.perYear, err = number(text); *v.perYear > most {
		return fmt.Errorf("is more than %d a year: the faults would overlap, but the table assumes one at a time", most)
	}
	*v.given = true
	return err
}

func (v frequency) String() string {
	if !*v.given && *v.perYear == 0 {
		return ""
	}
	return plain(*v.perYear)
}

// money is a value for an amount in any currency.
type money struct {
	amount *float64
	given  *bool // nil if the field has a default
}

func (v money) set(text string) (err error) {
	const most = 1e15
	if *v.amount, err = number(text); *v.amount > most {
		return fmt.Errorf("is more than %g", most)
	}
	if v.given != nil {
		*v.given = true
	}
	return err
}

func (v money) String() string {
	if v.given != nil && !*v.given {
		return ""
	}
	return plain(*v.amount)
}

// A share is a value for a fraction between 0 and 1, which may be written as a percentage.
type share struct{ x *float64 }

func (v share) set(text string) (err error) {
	text, percent := strings.CutSuffix(text, "%")
	if *v.x, err = number(text); percent {
		*v.x /= 100
	}
	if *v.x > 1 {
		return errors.New("is more than 100%: write 0.1 or 10%")
	}
	return err
}

func (v share) String() string { return plain(*v.x) }

// A Choice is a keyword that a field accepts, along with its description.
type Choice struct{ Word, About string }

// A word is a value restricted to a set of case-insensitive keywords.
type word struct {
	text    *string
	choices []Choice
}

func (v word) set(text string) error {
	for _, c := range v.choices {
		if strings.EqualFold(text, c.Word) {
			*v.text = c.Word
			return nil
		}
	}
	return errors.New("is not one of " + Describe(v.choices))
}

func (v word) String() string { return *v.text }

// Describe formats choices as a list for use in a message.
func Describe(choices []Choice) string {
	var words []string
	for _, c := range choices {
		words = append(words, fmt.Sprintf("%s (%s)", c.Word, c.About))
	}
	return strings.Join(words, ", ")
}
