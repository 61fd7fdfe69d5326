// Package calendar divides time into the periods of a scheduled job. It reads no clock.
package calendar

import (
	"fmt"
	"time"
)

// A Calendar says when a job is due. Each due time begins a period, which lasts until the next one.
type Calendar interface {
	// Last returns the latest due time that is not after t.
	Last(t time.Time) time.Time

	// Next returns the earliest due time that is after t.
	Next(t time.Time) time.Time

	// String describes the calendar to an operator. Instances compare it to notice different schedules.
	String() string
}

// Every returns the calendar whose periods begin offset after each multiple of period.
func Every(period, offset time.Duration) (Calendar, error) {
	const longest = 31 * 24 * time.Hour
	switch {
	case period < time.Second || period > longest || period%time.Second != 0:
		return nil, fmt.Errorf("the period %v must be whole seconds, from 1 s to 31 days", period)
	case offset < 0 || offset >= period || offset%time.Second != 0:
		return nil, fmt.Errorf("the offset %v must be whole seconds, from 0 to less than the period", offset)
	}
	return interval{period, offset}, nil
}

type interval struct{ period, offset time.Duration }

func (i interval) Last(t time.Time) time.Time {
	return t.UTC().Add(-i.offset).Truncate(i.period).Add(i.offset)
}

func (i interval) Next(t time.Time) time.Time { return i.Last(t).Add(i.period) }

func (i interval) String() string { return fmt.Sprintf("every %v with offset %v", i.period, i.offset) }
