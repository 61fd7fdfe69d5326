package throttle_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/internal/throttle"
)

func TestRunHoldsBackTasksBeyondTheLimitInTheOrderOfTheirDeadlines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		th := throttle.New(clock.Runtime(), 2)
		var started []time.Duration
		run := func(deadlines ...time.Duration) {
			for _, deadline := range deadlines {
				th.Run(deadline, func() { started = append(started, deadline) })
			}
		}
		finish := func(tasks int) {
			for range tasks {
				th.Done()
				synctest.Wait()
			}
		}

		run(9, 8, 5, 7, 1)
		assert.Equal(t, []time.Duration{9, 8}, started, "before any task is done")

		finish(1)
		run(6)
		assert.Equal(t, []time.Duration{9, 8, 1}, started, "after one task is done")

		finish(5)
		assert.Equal(t, []time.Duration{9, 8, 1, 5, 6, 7}, started, "after all tasks are done")

		started = nil
		run(3, 2, 1)
		assert.Equal(t, []time.Duration{3, 2}, started, "in the next burst")
	})
}
