package calendar

import (
	"math/bits"
	"sort"
	"time"
)

const day = 24 * time.Hour

// A cron is the calendar of a cron expression. The expression describes wall times, which are what the
// zone's clocks show. This file represents a wall time as the time in UTC that has the same digits.
type cron struct {
	minutes, hours, days, months, weekdays set

	// lastDay is true if the days include the month's last.
	lastDay bool

	// inWeek holds the weekdays that count only once a month. Its index is 0 for the month's last such day,
	// and n for its nth.
	inWeek [6]set

	spec string
	zone *time.Location
}

// A set has one bit for each value of a field.
type set uint64

func (s set) has(n int) bool { return s>>n&1 == 1 }

// after returns the smallest member that is larger than n, but at most limit.
func (s set) after(n, limit int) int { return min(n+1+bits.TrailingZeros64(uint64(s>>(n+1))), limit) }

func (c *cron) String() string { return c.spec + " in " + c.zone.String() }

func (c *cron) Next(t time.Time) time.Time {
	t = t.Truncate(time.Minute).Add(time.Minute)
	for !c.isDue(t) {
		step := c.untilCandidate(c.wall(t))
		if c.offset(t.Add(step)) != c.offset(t) { // the clocks change on the way
			step = time.Minute
		}
		t = t.Add(step)
	}
	return t.In(c.zone)
}

// Last searches with Next, so that the two cannot disagree.
func (c *cron) Last(t time.Time) time.Time {
	isBeforeLast := func(back time.Duration) bool { return !c.Next(t.Add(-back)).After(t) }
	limit := 1 // in minutes
	for !isBeforeLast(time.Duration(limit) * time.Minute) {
		limit *= 16
	}
	back := sort.Search(limit, func(minutes int) bool { return isBeforeLast(time.Duration(minutes) * time.Minute) })
	return c.Next(t.Add(-time.Duration(back) * time.Minute))
}

// isDue reports whether a period begins at t, which is a whole minute.
func (c *cron) isDue(t time.Time) bool {
	wall := c.wall(t)
	// A job that runs in every hour neither gains a run nor loses one when the clocks change.
	const everyHour = 1<<24 - 1
	if c.hours == everyHour {
		return c.matches(wall)
	}
	// If the clocks have just jumped forward, the times that they have skipped are due now.
	for skipped := c.wall(t.Add(-time.Minute)).Add(time.Minute); skipped.Before(wall); skipped = skipped.Add(time.Minute) {
		if c.matches(skipped) {
			return true
		}
	}
	return c.matches(wall) && !c.isRepeated(t)
}

// isRepeated reports whether the clocks have shown t's wall time before, and have gone back since.
func (c *cron) isRepeated(t time.Time) bool {
	back := c.offset(t.Add(-day)) - c.offset(t)
	return back > 0 && c.wall(t.Add(-back)).Equal(c.wall(t))
}

// untilCandidate returns how far the wall time can advance without passing a match. That is at most a
// day, in which no zone changes its clocks twice.
func (c *cron) untilCandidate(wall time.Time) time.Duration {
	hour, minute, _ := wall.Clock()
	var minutes int
	switch {
	case !c.matchesDate(wall):
		minutes = (24-hour)*60 - minute
	case !c.hours.has(hour):
		minutes = (c.hours.after(hour, 24)-hour)*60 - minute
	default:
		minutes = c.minutes.after(minute, 60) - minute
	}
	return time.Duration(minutes) * time.Minute
}

func (c *cron) matches(wall time.Time) bool {
	return c.minutes.has(wall.Minute()) && c.hours.has(wall.Hour()) && c.matchesDate(wall)
}

func (c *cron) matchesDate(wall time.Time) bool {
	_, month, dayOfMonth := wall.Date()
	weekday := int(wall.Weekday())
	isAmongLast := func(days time.Duration) bool { return wall.Add(days*day).Month() != month }
	return c.months.has(int(month)) &&
		(c.days.has(dayOfMonth) || c.lastDay && isAmongLast(1)) &&
		(c.weekdays.has(weekday) || c.inWeek[(dayOfMonth+6)/7].has(weekday) || c.inWeek[0].has(weekday) && isAmongLast(7))
}

func (c *cron) wall(t time.Time) time.Time { return t.UTC().Add(c.offset(t)) }

func (c *cron) offset(t time.Time) time.Duration {
	_, seconds := t.In(c.zone).Zone()
	return time.Duration(seconds) * time.Second
}
