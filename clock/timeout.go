package clock

import (
	"context"
	"time"
)

// timeout is the context returned by WithTimeout. It wraps a standard context, because only those
// can propagate cancellation to derived contexts without a goroutine. The wrapped context can only
// be canceled, so a derived context's Err returns context.Canceled even after a timeout.
type timeout struct {
	context.Context

	// deadline is the context's deadline in real time, or zero if unknown.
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

// inRealTime is implemented by clocks whose waits take a predictable amount of real time.
type inRealTime interface {
	// realTime returns how long a wait of d takes in real time, assuming the clock is not adjusted
	// in the meantime. ok is false if this is unknown.
	realTime(d time.Duration) (wait time.Duration, ok bool)
}

// deadlineOf returns the real time at which a timeout of d on c expires. It returns the parent's
// deadline instead if that is earlier or if c does not wait in real time.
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
