package sim

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
)

func TestSleepTakesLongerOnASlowClock(t *testing.T) {
	tests := []struct {
		name        string
		rate        float64
		wantAtLeast time.Duration
	}{
		{name: "normal speed", rate: 1, wantAtLeast: time.Second},
		{name: "half speed", rate: 0.5, wantAtLeast: 2 * time.Second},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			took, woke := sleepAtRate(tt.rate, time.Second)

			require.True(t, woke, "the sleep never ended")
			assert.GreaterOrEqual(t, took, tt.wantAtLeast)
		})
	}
}

// An overflow would put the end of the sleep in the past, so the sleep would end at once.
func TestSleepOfAHugeDurationDoesNotOverflow(t *testing.T) {
	tests := []struct {
		name  string
		rate  float64
		sleep time.Duration
	}{
		{name: "almost forever at half speed", rate: 0.5, sleep: clock.Forever - 1},
		{name: "forever at half speed", rate: 0.5, sleep: clock.Forever},
		{name: "forever at normal speed", rate: 1, sleep: clock.Forever},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			took, woke := sleepAtRate(tt.rate, tt.sleep)

			assert.False(t, woke, "the sleep ended after %v", took)
		})
	}
}

// sleepAtRate sleeps for d on a clock that runs at the given rate. It returns the true time that
// the sleep took, and whether it ended within the longest possible run.
func sleepAtRate(rate float64, d time.Duration) (took time.Duration, woke bool) {
	var k kernel
	defer k.close()
	k.reset()
	h := new(host)
	c := hostClock{kernel: &k, host: h, rate: 1}
	c.setRate(rate)

	k.spawn(h, 0, func() {
		err := c.Sleep(context.Background(), d)
		took, woke = k.now, err == nil
	})
	k.spawn(h, maxRunTime, func() {}) // keeps the simulation going until then
	k.run(maxRunTime, func() bool { return false })
	return took, woke
}
