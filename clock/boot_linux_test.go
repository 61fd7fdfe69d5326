package clock_test

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
)

// The first number in /proc/uptime is CLOCK_BOOTTIME in seconds; see proc_uptime(5). Some
// containers report less, so it is only a lower bound.
func TestBootMatchesTheUptimeOfTheMachine(t *testing.T) {
	text, err := os.ReadFile("/proc/uptime")
	require.NoError(t, err)
	var whole, hundredths int64
	_, err = fmt.Sscanf(string(text), "%d.%d", &whole, &hundredths)
	require.NoError(t, err)
	uptime := time.Duration(whole)*time.Second + time.Duration(hundredths)*10*time.Millisecond

	now := clock.System().Now()

	assert.GreaterOrEqual(t, now.Boot, uptime)
	bootYear := now.Wall.Add(-now.Boot).Year()
	assert.GreaterOrEqual(t, bootYear, 2000, "Boot is implausibly large: %v", now.Boot)
}

func TestBootNeverGoesBackFromOneSystemClockToTheNext(t *testing.T) {
	readings := []time.Duration{clock.System().Now().Boot}
	for range 100_000 {
		readings = append(readings, clock.System().Now().Boot)
	}

	assert.IsNonDecreasing(t, readings)
}
