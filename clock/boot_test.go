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
