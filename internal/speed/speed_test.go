package speed

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

// A pair is one acquisition and its release.
func TestRunTimesOnlyPairsThatSucceed(t *testing.T) {
	const acquire, release = 3 * time.Nanosecond, time.Nanosecond
	failForSecondCaller := func(caller int, held func()) error {
		time.Sleep(acquire)
		held() // ends the timing of the acquisition, and starts that of the release
		time.Sleep(release)
		if caller == 1 {
			return io.EOF
		}
		return nil
	}
	// In both cases, the first caller completes two pairs. The second contributes only its error.
	want := Times{Acquire: []time.Duration{acquire, acquire}, Release: []time.Duration{release, release}, Err: io.EOF}

	synctest.Test(t, func(t *testing.T) {
		callers := make(Callers, 2) // shared, because a run must discard the previous run's results
		minimums := map[string]struct {
			pairs    int
			duration time.Duration
		}{
			"two pairs":                 {pairs: 2},
			"just longer than one pair": {pairs: 1, duration: acquire + release + 1},
		}
		for name, minimum := range minimums {
			took := callers.Run(AtLeast(minimum.pairs, minimum.duration), failForSecondCaller)

			assert.Equal(t, 2*(acquire+release), took, name)
			assert.Equal(t, want, callers.Sum(), name)
		}
	})
}

func TestPercentileReturnsAMeasuredValue(t *testing.T) {
	values := []int{40, 10, 30, 20}

	// Each of the four values covers 25 percent, and nothing is interpolated.
	assert.Equal(t, 10, Percentile(values, 1))
	assert.Equal(t, 20, Percentile(values, 50))
	assert.Equal(t, 30, Percentile(values, 51))
	assert.Equal(t, 40, Percentile(values, 99))
	assert.Equal(t, 40, Percentile(values, 100))
}
