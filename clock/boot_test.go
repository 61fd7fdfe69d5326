package clock

import (
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"
)

// The process is paused before and after the system call. Both pauses together may be longer than the tolerance.
func TestBootKeepsUpWithTheTimersInSpiteOfPauses(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		pauses := rapid.SliceOfN(rapid.Int64Range(0, int64(tolerance)), 1, 50).Draw(rt, "pauses")
		suspends := rapid.SliceOfN(rapid.SampledFrom([]time.Duration{0, 0, time.Hour}), 2, 20).Draw(rt, "suspends")
		var leads, suspended []time.Duration // for each reading: Boot minus the monotonic clock, and what that should be
		synctest.Test(t, func(*testing.T) {
			began, calls := time.Now(), 0
			var sum time.Duration
			pause := func() {
				calls++
				time.Sleep(time.Duration(pauses[calls%len(pauses)]))
			}
			c := &bootClock{start: began, bootTime: func() (time.Duration, bool) {
				pause()
				defer pause()
				return time.Since(began) + sum, true
			}}
			for _, suspend := range suspends {
				sum += suspend
				time.Sleep(2 * checkInterval)
				now := c.now()
				leads, suspended = append(leads, now.Boot-now.Wall.Sub(began)), append(suspended, sum)
			}
		})
		for i, lead := range leads {
			if i > 0 && lead < leads[i-1] {
				rt.Fatalf("reading %d fell behind by %v", i, leads[i-1]-lead)
			}
			if (lead - suspended[i]).Abs() > tolerance {
				rt.Fatalf("reading %d shows %v of suspend, want %v", i, lead, suspended[i])
			}
		}
	})
}

// Each call of System returns another clock, and processes compare their readings.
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
			if got := c.now().Boot; got != exact {
				t.Errorf("with pauses of %v, Boot is off by %v", pause, got-exact)
			}
		})
	}
}

// Suspend moves the wall clock against the monotonic clock. A bubble cannot do that, so the test
// moves the stored offset instead.
func TestBootMeasuresAgainAfterTheIntervalOrASuspend(t *testing.T) {
	for about, c := range map[string]struct {
		passed, wallJump time.Duration
		measures         bool
	}{
		"within the interval":         {checkInterval, 0, false},
		"after the interval":          {checkInterval + 1, 0, true},
		"a jump within the tolerance": {time.Millisecond, tolerance, false},
		"a jump forward":              {time.Millisecond, tolerance + 1, true},
		"a jump back":                 {time.Millisecond, -tolerance - 1, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, calls := time.Now(), 0
			boot := &bootClock{start: began, bootTime: func() (time.Duration, bool) {
				calls++
				return time.Hour + time.Since(began), true
			}}
			time.Sleep(time.Minute)
			boot.now()
			if calls != 1 {
				t.Errorf("the first reading takes %d system calls", calls)
			}
			time.Sleep(c.passed)
			boot.last.Load().wallOffset -= c.wallJump
			if got, want := boot.now().Boot, time.Hour+time.Since(began); got != want || calls > 1 != c.measures {
				t.Errorf("%s: Boot is %v after %d system calls, want %v", about, got, calls, want)
			}
		})
	}
}

func TestBootMeasuresAgainAfterAPauseDuringTheSystemCall(t *testing.T) {
	for _, pause := range []time.Duration{tolerance, time.Second} {
		synctest.Test(t, func(t *testing.T) {
			began, next := time.Now(), pause
			c := &bootClock{start: began, bootTime: func() (time.Duration, bool) {
				boot := time.Hour + time.Since(began)
				time.Sleep(next)
				next = 0
				return boot, true
			}}
			if got := c.now().Boot; got != time.Hour+pause {
				t.Errorf("after a pause of %v, Boot is behind by %v", pause, time.Hour+pause-got)
			}
		})
	}
}
