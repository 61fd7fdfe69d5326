package clock_test

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/clock"
)

// The first number in /proc/uptime is CLOCK_BOOTTIME in seconds, see proc_uptime(5). In some containers it is smaller.
func TestBootMatchesTheUptimeOfTheMachine(t *testing.T) {
	text, err := os.ReadFile("/proc/uptime")
	must(t, err)
	var whole, hundredths int64
	if _, err := fmt.Sscanf(string(text), "%d.%d", &whole, &hundredths); err != nil {
		t.Fatal(err)
	}
	uptime := time.Duration(whole)*time.Second + time.Duration(hundredths)*10*time.Millisecond
	now := clock.System().Now()
	if now.Boot < uptime {
		t.Errorf("boot = %v, less than the uptime %v", now.Boot, uptime)
	}
	if year := now.Wall.Add(-now.Boot).Year(); year < 2000 {
		t.Errorf("boot = %v, so the machine was started in %d", now.Boot, year)
	}
}

func TestBootNeverGoesBackFromOneSystemClockToTheNext(t *testing.T) {
	last := clock.System().Now()
	for range 100_000 {
		now := clock.System().Now()
		if now.Boot < last.Boot {
			t.Fatalf("it went back by %v", last.Boot-now.Boot)
		}
		last = now
	}
}
