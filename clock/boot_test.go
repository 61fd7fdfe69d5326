package clock

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// Reading the boot time takes a system call, so a bootClock measures it only now and then, and
// extrapolates with Go's monotonic clock in between. It accepts an error of 1 ms (tolerance), and
// measures again after 100 ms (checkInterval).

// A fakeBootCall replaces the system call, and can pause the process before and after it.
type fakeBootCall struct {
	began     time.Time
	lead      time.Duration        // how far the boot time is ahead of the time since began
	nextPause func() time.Duration // called before and after each system call; nil for no pauses

	calls      int
	lastResult time.Duration
}

func (f *fakeBootCall) newClock() *bootClock {
	return &bootClock{start: f.began, bootTime: f.read}
}

func (f *fakeBootCall) read() (time.Duration, bool) {
	f.pause()
	f.calls++
	f.lastResult = f.lead + time.Since(f.began)
	f.pause()
	return f.lastResult, true
}

func (f *fakeBootCall) pause() {
	if f.nextPause != nil {
		time.Sleep(f.nextPause())
	}
}

// cycleOfPauses returns a function that cycles through the given pauses.
func cycleOfPauses(nanoseconds []int64) func() time.Duration {
	i := 0
	return func() time.Duration {
		i = (i + 1) % len(nanoseconds)
		return time.Duration(nanoseconds[i])
	}
}

// initialUptime is the boot time at the start of a test.
const initialUptime = time.Hour

// Boot should lead the monotonic clock, which drives the timers, by the total time that the machine
// was suspended. A pause makes the measured lead too small, and if the lead ever shrank, a timer
// would appear to fire early. Each pause is within the tolerance, but two together may exceed it.
func TestBootKeepsUpWithTheTimersInSpiteOfPauses(t *testing.T) {
	// Zero is listed twice, so that most readings do not follow a suspend.
	suspendLength := rapid.SampledFrom([]time.Duration{0, 0, time.Hour})

	rapid.Check(t, func(rt *rapid.T) {
		pauses := rapid.SliceOfN(rapid.Int64Range(0, int64(tolerance)), 1, 50).Draw(rt, "pauses")
		suspends := rapid.SliceOfN(suspendLength, 2, 20).Draw(rt, "suspends")

		var leads, wantLeads []time.Duration
		synctest.Test(t, func(*testing.T) {
			fake := &fakeBootCall{began: time.Now(), nextPause: cycleOfPauses(pauses)}
			c := fake.newClock()

			for _, suspend := range suspends {
				fake.lead += suspend
				time.Sleep(2 * checkInterval) // forces a new measurement

				now := c.now()

				monotonic := now.Wall.Sub(fake.began) // the two clocks agree under synctest
				leads = append(leads, now.Boot-monotonic)
				wantLeads = append(wantLeads, fake.lead)
			}
		})

		require.IsNonDecreasing(rt, leads, "Boot fell behind the monotonic clock")
		for i, lead := range leads {
			deviation := (lead - wantLeads[i]).Abs()
			require.LessOrEqual(rt, deviation, tolerance, "reading %d leads by %v, want %v", i, lead, wantLeads[i])
		}
	})
}

// Each call of System returns a new clock, and different processes compare their readings. So the
// first reading must be exactly what the system call returned.
func TestFirstReadingOfAClockIsExactInSpiteOfPauses(t *testing.T) {
	tests := map[string]struct{ pause time.Duration }{
		"tiny pauses":                     {pause: time.Microsecond},
		"both pauses fit the tolerance":   {pause: tolerance / 3},
		"pauses far beyond the tolerance": {pause: time.Second},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake := &fakeBootCall{began: time.Now(), lead: initialUptime}
				fake.nextPause = func() time.Duration { return test.pause }

				got := fake.newClock().now().Boot

				assert.Equal(t, fake.lastResult, got)
			})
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
				fake := &fakeBootCall{began: time.Now(), lead: initialUptime}
				c := fake.newClock()

				// The interval must count from the first reading, so take it long after the clock's start.
				time.Sleep(time.Minute)
				c.now()
				assert.Equal(t, 1, fake.calls, "system calls for the first reading")

				time.Sleep(test.passed)
				c.last.Load().wallOffset -= test.wallJump
				got := c.now().Boot

				assert.Equal(t, initialUptime+time.Since(fake.began), got)
				if test.wantSystemCall {
					assert.Greater(t, fake.calls, 1, "system calls")
				} else {
					assert.Equal(t, 1, fake.calls, "system calls")
				}
			})
		})
	}
}

// The first system call returns initialUptime, which the pause then makes stale. Only a second call
// can return a boot time that includes the pause.
func TestBootMeasuresAgainAfterAPauseDuringTheSystemCall(t *testing.T) {
	tests := map[string]struct{ pause time.Duration }{
		"exactly the tolerance":    {pause: tolerance},
		"far beyond the tolerance": {pause: time.Second},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake := &fakeBootCall{began: time.Now(), lead: initialUptime}
				fake.nextPause = func() time.Duration {
					if fake.calls == 1 && time.Since(fake.began) == 0 { // right after the first call
						return test.pause
					}
					return 0
				}

				got := fake.newClock().now().Boot

				assert.Equal(t, initialUptime+test.pause, got)
			})
		})
	}
}
