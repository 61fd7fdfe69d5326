//go:build !linux

package clock

import "time"

// bootTime always fails, because only Linux has CLOCK_BOOTTIME.
func bootTime() (boot time.Duration, ok bool) { return 0, false }
