// Package timer has a timer that may be stopped whether or not it is set.
package timer

// A Timer holds the stop function that a clock's AfterFunc has returned. The zero value is a timer
// that is not set.
type Timer func() bool

// Stop stops the timer if it is set.
func (t *Timer) Stop() {
	if *t != nil {
		(*t)()
		*t = nil
	}
}
