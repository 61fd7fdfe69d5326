package clock

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// These tests replace bootClock.bootTime, the system call, with a function in virtual time. Where it
// adds an hour, that is the machine's uptime at the start of the test.

// The process is paused both before and after the system call that reads the boot time. Each pause
// is within the tolerance, but their sum may exceed it.
func TestBootKeepsUpWithTheTimersInSpiteOfPauses(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		pauses := rapid.SliceOfN(rapid.Int64Range(0, int64(tolerance)), 1, 50).Draw(rt, "pauses")
		suspends := rapid.SliceOfN(rapid.SampledFrom([]time.Duration{0, 0, time.Hour}), 2, 20).Draw(rt, "suspends")

		// Boot should lead the monotonic clock by the total time that the machine was suspended.
		var leads, wantLeads []time.Duration
		synctest.Test(t, func(*testing.T) {
			began, calls := time.Now(), 0
			var suspended time.Duration
			pause := func() {
				calls++
				time.Sleep(time.Duration(pauses[calls%len(pauses)]))
			}
			c := &bootClock{start: began, bootTime: func() (time.Duration, bool) {
				pause()
				defer pause()
				return time.Since(began) + suspended, true
			}}

			for _, suspend := range suspends {
				suspended += suspend
				time.Sleep(2 * checkInterval)
				now := c.now()
				leads = append(leads, now.Boot-now.Wall.Sub(began))
				wantLeads = append(wantLeads, suspended)
			}
		})

		require.IsNonDecreasing(rt, leads, "Boot fell behind the monotonic clock")
		for i, lead := range leads {
			deviation := (lead - wantLeads[i]).Abs()
			require.LessOrEqual(rt, deviation, tolerance, "reading %d leads by %v, want %v", i, lead, wantLeads[i])
		}
	})
}

// Each call of System returns a new clock, and different processes compare their readings.
func TestFirstReadingOfAClockIsExactInSpiteOfPauses(t *testing.T) {
	for _, pause := range []time.Duration{time.Microsecond, tolerance / 3, time.Second} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			var exact time.Duration
			c := &bootClock{start: began, bootTime: func() (time.Duration, bool) {
				time.Sleep(pause)
				defer time.Sleep(pause)
				exact = time.Hour + time.Since(began)
				return exact, true
			}}

			got := c.now().Boot

			assert.Equal(t, exact, got, "with pauses of %v", pause)
		})
	}
}

// Suspend moves the wall clock against the monotonic clock. synctest cannot do that, so the test
// moves the stored offset instead.
func TestBootMeasuresAgainAfterTheIntervalOrASuspend(t *testing.T) {
	tests := map[string]struct {
		passed, wallJump time.Duration
		wantSystemCall   bool
	}{
		"within the interval":         {passed: checkInterval, wantSystemCall: false},
		"after the interval":          {passed: checkInterval + 1, wantSystemCall: true},
		"a jump within the tolerance": {passed: time.Millisecond, wallJump: tolerance, wantSystemCall: false},
		"a jump forward":              {passed: time.Millisecond, wallJump: tolerance + 1, wantSystemCall: true},
		"a jump back":                 {passed: time.Millisecond, wallJump: -tolerance - 1, wantSystemCall: true},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began, calls := time.Now(), 0
				boot := &bootClock{start: began, bootTime: func() (time.Duration, bool) {
					calls++
					return time.Hour + time.Since(began), true
				}}

				time.Sleep(time.Minute)
				boot.now()
				assert.Equal(t, 1, calls, "system calls for the first reading")

				time.Sleep(test.passed)
				boot.last.Load().wallOffset -= test.wallJump
				got := boot.now().Boot

				assert.Equal(t, time.Hour+time.Since(began), got)
				if test.wantSystemCall {
					assert.Greater(t, calls, 1, "system calls")
				} else {
					assert.Equal(t, 1, calls, "system calls")
				}
			})
		})
	}
}

func TestBootMeasuresAgainAfterAPauseDuringTheSystemCall(t *testing.T) {
	for _, pause := range []time.Duration{tolerance, time.Second} {
		synctest.Test(t, func(t *testing.T) {
			began, nextPause := time.Now(), pause
			c := &bootClock{start: began, bootTime: func() (time.Duration, bool) {
				boot := time.Hour + time.Since(began)
				time.Sleep(nextPause)
				nextPause = 0 // only the first call is paused
				return boot, true
			}}

			got := c.now().Boot

			assert.Equal(t, time.Hour+pause, got, "after a pause of %v", pause)
		})
	}
}
