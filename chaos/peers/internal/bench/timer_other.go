//go:build !linux

package bench

import "time"

// A timer falls back to time.Sleep and shares its precision, which can be judged from the PING time
// in the benchmark's output.
type timer struct{}

func newTimer() (timer, error) { return timer{}, nil }

func (timer) sleepUntil(due time.Time) error {
	time.Sleep(time.Until(due))
	return nil
}

func (timer) close() {}
