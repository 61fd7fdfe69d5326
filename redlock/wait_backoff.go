package redlock

import (
	"time"

	"github.com/quorumlock/quorumlock/clock"
)

// This file has the sleep of a [waiter] that cannot count on a message.

const (
	// operatorPause is added to the backoff while the failure requires an operator.
	operatorPause = time.Second

	// maxRejoinPause limits the extra backoff while masters have no vote yet.
	maxRejoinPause = time.Second
)

// awaitRetry backs off before the next attempt. It pauses longer if the masters would only repeat
// their refusal.
func (w *waiter) awaitRetry() error {
	switch {
	case !w.blockedByMasters():
		defer func() { w.lastHeldAt = w.waited() }()
		return w.backOff(0, clock.Forever)
	case w.refusal.needsOperator(false):
		return w.backOff(operatorPause, clock.Forever)
	}
	return w.backOff(min(w.refusal.rejoinsIn(), maxRejoinPause), clock.Forever)
}

// shortBackoff returns the maximum delay for a waiter that expects the lock's state to change soon.
// It ignores [WithRetry], which is meant for master failures. The delay doubles with each retry but
// at most 9 times, which caps it at about 5 s and keeps the shift from overflowing.
func (w *waiter) shortBackoff() time.Duration { return DefaultRetryMin << min(w.retries, 9) }

// backOff sleeps for min(least+jitter, most), where jitter is a random duration whose upper bound
// doubles with each retry ("full jitter").
func (w *waiter) backOff(least, most time.Duration) error {
	s := w.settings
	bound := s.retryMax
	if belowMaximum := w.retries < 32 && s.retryMin < s.retryMax>>w.retries; belowMaximum {
		bound = s.retryMin << w.retries
	}
	w.retries++
	jitter, err := randomUpTo(bound, s)
	if err == nil {
		w.pause(least + min(jitter, most-least)) // cannot overflow
	}
	return err
}
