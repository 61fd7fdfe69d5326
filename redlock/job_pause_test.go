package redlock_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
)

func TestEveryKeepsTheOtherInstancesOutOfTheWinnersWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tt := hourlyTimetable(t)
		tt.job = func(ctx context.Context, _ time.Time) error { return clock.Runtime().Sleep(ctx, time.Millisecond) }
		delays := make(chan time.Duration, 10)
		tt.opts = []redlock.Option{redlock.WithTrace(&redlock.Trace{Granted: func(string, redlock.Token, time.Duration) {
			if delay := time.Since(tt.start.Add(time.Hour)); delay >= 0 {
				delays <- delay
			}
		}})}
		tt.call(time.Minute, 90*time.Minute)
		tt.call(time.Minute, 90*time.Minute)

		assert.Equal(t, "1h", tt.finish())

		require.Len(t, delays, 2, "turns in that period")
		assert.Less(t, <-delays, 100*time.Millisecond, "the winner's turn")
		assert.GreaterOrEqual(t, <-delays, 250*time.Millisecond, "the other instance's turn")
	})
}

func TestEveryRunsAPeriodWhoseLockIsReleasedShortlyBeforeItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ms = time.Millisecond
		tt := hourlyTimetable(t)
		tt.call(0, time.Minute) // leaves the first period's mark
		tt.at(2*time.Hour-time.Second, func() {
			assert.NoError(t, tt.Do(t.Context(), "job", func(ctx context.Context, _ *redlock.Lock) error {
				return clock.Runtime().Sleep(ctx, 850*ms)
			}))
		})

		tt.call(2*time.Hour-200*ms, 2*time.Hour+time.Minute)

		assert.Equal(t, "1h+59m59s 2h", tt.finish())
	})
}

// The four rounds acquire the job's lock, read its record, acquire the mark, and extend it to its hold. A pause in any
// further round would come after the last check of the lock and the period.
func TestEveryStartsAPunctualRunAfterFourRoundTrips(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		captureDefaultLog(t)
		var asked time.Time
		var delays []time.Duration
		noteTime := redlock.WithTrace(&redlock.Trace{Acquiring: func(context.Context, string) func(redlock.Token, error) {
			asked = time.Now()
			return nil
		}})
		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Minute)
		defer cancel()

		err := newDistantMasters(t).client(noteTime).Every(ctx, "job", time.Hour, 0, func(context.Context, time.Time) error {
			delays = append(delays, time.Since(asked))
			return nil
		})

		require.ErrorIs(t, err, context.DeadlineExceeded)
		assert.Equal(t, []time.Duration{4 * 2 * time.Millisecond}, delays)
	})
}
