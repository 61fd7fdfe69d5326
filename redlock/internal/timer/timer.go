// Package timer has a timer that may be stopped whether or not it is set.
package timer

// A Timer stops a function that was given to the AfterFunc of a clock. The zero value is a timer that is not set.
type Timer func() bool

// Stop stops the timer if it is set.
func (t *Timer) Stop() {
	if *t != nil {
		(*t)()
		*t = nil
	}
}
