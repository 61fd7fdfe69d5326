package testenv

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestPollGivesUpWithinAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		if ok := poll(func() bool { return false }); ok || time.Since(start) > time.Minute {
			t.Errorf("%v after %v", ok, time.Since(start))
		}
	})
}

func TestPollWaitsLongerOnASlowMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		attempts := 0
		if !poll(func() bool { time.Sleep(time.Minute); attempts++; return attempts == 400 }) {
			t.Errorf("gave up after %d attempts", attempts)
		}
	})
}
