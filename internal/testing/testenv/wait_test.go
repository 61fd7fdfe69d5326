package testenv

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestPollGivesUpWithinAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()

		met := poll(func() bool { return false })

		assert.False(t, met)
		assert.LessOrEqual(t, time.Since(start), time.Minute)
	})
}

func TestPollWaitsLongerOnASlowMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const promisedAttempts = 450 // the limit of 45 s, at no more than 100 ms per attempt
		attempts := 0
		slowCondition := func() bool {
			time.Sleep(time.Minute)
			attempts++
			return attempts == promisedAttempts
		}

		met := poll(slowCondition)

		assert.True(t, met, "poll gave up after %d attempts", attempts)
	})
}
