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
		attempts := 0
		slowCondition := func() bool {
			time.Sleep(time.Minute)
			attempts++
			return attempts == 400 // poll promises at least 450 attempts
		}

		met := poll(slowCondition)

		assert.True(t, met, "poll gave up after %d attempts", attempts)
	})
}
