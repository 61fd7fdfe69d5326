// Package timer provides a timer that is safe to stop whether or not it is set.
package timer

// A Timer holds the stop function returned by a clock's AfterFunc. The zero value is an unset
// timer.
type Timer func() bool

// Stop stops the timer if it is set.
func (t *Timer) Stop() {
	if *t != nil {
		(*t)()
		*t = nil
	}
}
