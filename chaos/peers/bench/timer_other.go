//go:build !linux

package bench

import "time"

// A timer is as precise as those of Go. The time of PING in the output shows how precise that is.
type timer struct{}

func newTimer() (timer, error) { return timer{}, nil }

func (timer) sleepUntil(due time.Time) error {
	time.Sleep(time.Until(due))
	return nil
}

func (timer) close() {}
