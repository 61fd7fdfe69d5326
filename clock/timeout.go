package clock

import (
	"context"
	"time"
)

// timeout is the context of WithTimeout. It wraps a context of package context, because only such a
// context can end its derived contexts without a goroutine. The wrapped context can only be
// canceled, so Err of a derived context returns context.Canceled even after the timeout.
type timeout struct {
	context.Context

	// deadline is the end of the context in real time, or zero if that is not known.
	deadline time.Time
}

func (t *timeout) Deadline() (time.Time, bool) {
	return t.deadline, !t.deadline.IsZero()
}

func (t *timeout) Err() error {
	err := t.Context.Err()
	if err == context.Canceled && context.Cause(t.Context) == context.DeadlineExceeded {
		return context.DeadlineExceeded
	}
	return err
}

// inRealTime is a clock whose waits take a known real time.
type inRealTime interface {
	// realTime returns how long a wait of d takes in real time, if the clock is not changed
	// meanwhile. ok is false if that is not known.
	realTime(d time.Duration) (wait time.Duration, ok bool)
}

// deadlineOf returns the real time at which a timeout of d on c ends, or the parent's deadline if
// that is earlier or c does not wait in real time.
func deadlineOf(parent context.Context, c Clock, d time.Duration) time.Time {
	deadline, bounded := parent.Deadline()
	if c, ok := c.(inRealTime); ok {
		if wait, ok := c.realTime(d); ok {
			if end := time.Now().Add(wait); !bounded || end.Before(deadline) {
				return end
			}
		}
	}
	return deadline
}
