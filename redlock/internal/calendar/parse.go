package calendar

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Cron returns the calendar of a cron expression in a time zone. It accepts what the common cron daemons
// agree on and the most used extensions, except for expressions that rarely mean what their author thinks.
func Cron(spec string, zone *time.Location) (Calendar, error) {
	const longest = 1024
	switch {
	case len(spec) > longest:
		return nil, fmt.Errorf("the cron expression is %d bytes long; the maximum is %d", len(spec), longest)
	case zone == nil:
		return nil, errors.New("the time zone is nil; pass time.UTC, or a zone from time.LoadLocation")
	case zone == machineZone && zone != time.UTC:
		return nil, errors.New("time.Local can differ between instances; pass time.UTC, or a zone from time.LoadLocation")
	}
	c := &cron{zone: zone}
	if err := c.parse(spec); err != nil {
		return nil, fmt.Errorf("cron expression %q: %w", spec, err)
	}
	return c, nil
}

// machineZone stays the same if a service assigns another zone to time.Local.
var machineZone = time.Local

var shorthands = map[string]string{
	"@hourly": "0 * * * *",
	"@daily":  "0 0 * * *", "@midnight": "0 0 * * *",
	"@weekly":  "0 0 * * 0",
	"@monthly": "0 0 1 * *",
	"@yearly":  "0 0 1 1 *", "@annually": "0 0 1 1 *",
}

// parse sets the fields of c that describe spec.
func (c *cron) parse(spec string) error {
	texts, err := splitFields(strings.ToLower(spec))
	if err != nil {
		return err
	}
	c.spec = strings.Join(texts, " ")
	for i, text := range texts {
		for item := range strings.SplitSeq(text, ",") {
			if err := c.add(i, item); err != nil {
				return fmt.Errorf("%s %q: %w", fields[i].name, item, cmp.Or(unsupported(item), err))
			}
		}
	}
	c.weekdays |= c.weekdays >> 7 // 7 is Sunday too

	if texts[dayField] != "*" && texts[weekdayField] != "*" {
		return errors.New("it limits both the day of the month and the weekday, which cron takes to mean either of them; " +
			"write * for one, and let the job test its due time")
	}
	for year := 2001; year <= 2028; year++ { // then the weekdays and leap years repeat
		if !c.occursIn(year) {
			return errors.New("its date does not occur in every year")
		}
	}
	return nil
}

func (c *cron) occursIn(year int) bool {
	for date := time.Date(year, time.January, 1, 0, 0, 0, 0, time.UTC); date.Year() == year; date = date.Add(day) {
		if c.matchesDate(date) {
			return true
		}
	}
	return false
}

// add adds one item of a list to the field with the given index.
func (c *cron) add(index int, item string) error {
	if index == dayField && item == "l" {
		c.lastDay = true
		return nil
	}
	if index == weekdayField && item != "l" {
		if name, isLast := strings.CutSuffix(item, "l"); isLast {
			return c.addInWeek(0, name)
		}
		if name, nth, ok := strings.Cut(item, "#"); ok {
			if n := parseNumber(nth); 1 <= n && n < len(c.inWeek) {
				return c.addInWeek(n, name)
			}
			return errors.New("expected a number from 1 to 5 after #")
		}
	}
	values, err := fields[index].parse(item)
	*[...]*set{&c.minutes, &c.hours, &c.days, &c.months, &c.weekdays}[index] |= values
	return err
}

func (c *cron) addInWeek(week int, name string) error {
	weekday, err := fields[weekdayField].parseValue(name)
	if err != nil {
		return errors.New("# and L need a single weekday, as in mon#2 or friL")
	}
	c.inWeek[week] |= 1 << (weekday % 7)
	return nil
}

// otherForms explains the forms of other schedulers, where they are not accepted.
var otherForms = []struct {
	pattern *regexp.Regexp
	reason  string
}{
	{regexp.MustCompile(`^(\d*|l)w$`), "W, for the nearest weekday, is not supported; run on each day in question, and let the job test its due time"},
	{regexp.MustCompile(`^h\b|~`), "H and ~, for a time that the scheduler picks, are not supported; pick a number"},
	{regexp.MustCompile(`\bl\b`), "L must stand alone as a day of the month, or follow a weekday, as in friL"},
	{regexp.MustCompile(`\?`), "? must stand alone, for the day of the month or the weekday"},
}

// unsupported returns the reason why an item is refused if it has one of otherForms, and otherwise nil.
func unsupported(item string) error {
	for _, form := range otherForms {
		if form.pattern.MatchString(item) {
			return errors.New(form.reason)
		}
	}
	return nil
}

// splitFields returns the five fields of an expression in lower case.
func splitFields(spec string) ([]string, error) {
	spec = strings.TrimSpace(spec)
	if long, ok := shorthands[spec]; ok {
		spec = long
	}
	const five = "five: minute, hour, day of the month, month and weekday"
	switch texts := strings.Fields(spec); {
	case strings.HasPrefix(spec, "@every"):
		return nil, errors.New("@every would count from each instance's start; use Every")
	case strings.HasPrefix(spec, "@"):
		return nil, errors.New("the shorthands are @hourly, @daily, @weekly, @monthly and @yearly, and must stand alone")
	case strings.HasPrefix(spec, "tz=") || strings.HasPrefix(spec, "cron_tz="):
		return nil, errors.New("pass the time zone as its own argument")
	case len(texts) > len(fields):
		return nil, fmt.Errorf("it has %d fields, but needs %s; leave out seconds, a year or a command", len(texts), five)
	case len(texts) < len(fields):
		return nil, fmt.Errorf("it has %d fields, but needs %s", len(texts), five)
	default:
		for _, i := range []int{dayField, weekdayField} {
			if texts[i] == "?" {
				texts[i] = "*"
			}
		}
		return texts, nil
	}
}

// A field describes one of the five parts of an expression.
type field struct {
	name        string
	first, last int
	names       []string // of the values, from first on

	// cycle is the number of distinct values.
	cycle int
}

const dayField, weekdayField = 2, 4

var fields = [...]field{
	{name: "minute", first: 0, last: 59, cycle: 60},
	{name: "hour", first: 0, last: 23, cycle: 24},
	{name: "day of the month", first: 1, last: 31, cycle: 31},
	{name: "month", first: 1, last: 12, cycle: 12, names: strings.Fields(
		"january february march april may june july august september october november december")},
	{name: "weekday", first: 0, last: 7, cycle: 7, names: strings.Fields("sunday monday tuesday wednesday thursday friday saturday")},
}

// parse returns the values of one item of a list: *, N or N-M, each of which may end in /STEP.
func (f field) parse(item string) (values set, err error) {
	span, stepText, hasStep := strings.Cut(item, "/")
	from, to, err := f.parseRange(span)
	if err != nil {
		return 0, err
	}
	step := 1
	if hasStep {
		if step = parseNumber(stepText); step < 1 || step > f.cycle {
			return 0, fmt.Errorf("the step must be from 1 to %d, because it counts only within this field", f.cycle)
		}
		if span != "*" && !strings.Contains(span, "-") {
			to = max(from, f.first+f.cycle-1)
		}
	}
	for n := from; n <= to; n += step {
		values |= 1 << n
	}
	return values, nil
}

func (f field) parseRange(text string) (from, to int, err error) {
	if text == "*" {
		return f.first, f.last, nil
	}
	fromText, toText, isRange := strings.Cut(text, "-")
	if from, err = f.parseValue(fromText); err != nil || !isRange {
		return from, from, err
	}
	if to, err = f.parseValue(toText); err != nil {
		return 0, 0, err
	}
	if to < from && to+f.cycle <= f.last { // sat-sun ends with the Sunday that is 7
		to += f.cycle
	}
	if to < from {
		return 0, 0, errors.New("the range runs backward; write two ranges with a comma between them")
	}
	return from, to, nil
}

func (f field) parseValue(text string) (int, error) {
	if i := slices.IndexFunc(f.names, func(name string) bool { return strings.HasPrefix(name, text) }); i >= 0 && len(text) >= 3 {
		return f.first + i, nil
	}
	if n := parseNumber(text); f.first <= n && n <= f.last {
		return n, nil
	}
	if f.names != nil {
		return 0, fmt.Errorf("expected *, a number from %d to %d, or a name such as %s", f.first, f.last, f.names[0][:3])
	}
	return 0, fmt.Errorf("expected * or a number from %d to %d", f.first, f.last)
}

// parseNumber returns the value of a small number without a sign, or -1.
func parseNumber(text string) int {
	n, err := strconv.ParseUint(text, 10, 8)
	if err != nil {
		return -1
	}
	return int(n)
}
