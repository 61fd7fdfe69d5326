package redlock_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
)

// Each shutdown begins 1 s into the run.
func TestShutdownLetsARunFinishWithinItsDrain(t *testing.T) {
	const s = time.Second
	type how int
	const (
		cancels how = iota
		closes
		endsOuterLock
	)
	tests := map[string]struct {
		shutdown    how
		length      time.Duration
		opts        []redlock.Option
		losesLockAt time.Duration
		cause       error // of the job's context
		want        string
	}{
		"canceled":              {shutdown: cancels, length: 15 * s, want: "1h ok after 15s"},
		"closed":                {shutdown: closes, length: 15 * s, want: "1h ok after 15s"},
		"canceled, too long":    {shutdown: cancels, length: time.Hour, cause: context.Canceled, want: "1h failed after 21s"},
		"closed, too long":      {shutdown: closes, length: time.Hour, cause: redlock.ErrClosed, want: "1h failed after 21s"},
		"a longer drain":        {shutdown: closes, length: time.Minute, opts: []redlock.Option{redlock.WithDrain(time.Minute)}, want: "1h ok after 1m"},
		"no drain":              {length: 15 * s, opts: []redlock.Option{redlock.WithDrain(0)}, cause: context.Canceled, want: "1h failed after 1s"},
		"the lock is lost":      {length: 15 * s, losesLockAt: 5 * s, cause: redlock.ErrExpired, want: "1h expired after 5s"},
		"an outer lock is lost": {shutdown: endsOuterLock, length: 15 * s, cause: redlock.ErrExpired, want: "1h expired after 1s"},
	}
	for name, test := range tests {
		t.Run(name, inBubble(func(t *testing.T) {
			reports, trace := traceJobs()
			tt := hourlyTimetable(t, trace)
			client := tt.NewClient()
			ctx, shutDown := context.WithCancel(t.Context())
			defer shutDown()
			switch test.shutdown {
			case closes:
				shutDown = func() {
					assert.NoError(t, client.Close())
					assert.False(t, tt.Held("job"), "Close must wait for the release")
				}
			case endsOuterLock:
				ctx = mustAcquire(t, client, "leader", redlock.WithAutoExtend(redlock.NoLimit)).Context()
				shutDown = func() { tt.Expire("leader") }
			}
			tt.at(time.Hour+s, shutDown)
			if test.losesLockAt > 0 {
				tt.at(time.Hour+test.losesLockAt, func() { tt.Expire("job") })
			}

			err := client.Every(ctx, "job", time.Hour, 0, func(ctx context.Context, _ time.Time) error {
				clock.Runtime().Sleep(ctx, test.length)
				assert.ErrorIs(t, context.Cause(ctx), test.cause)
				return nil // even if it was canceled
			}, test.opts...)

			require.Error(t, err)
			tt.finish()
			assert.Equal(t, test.want, reports.String())
			assert.False(t, tt.Held("job"))
			if test.losesLockAt == 0 {
				assert.Zero(t, tt.logged("has lost its lock"), "a shutdown is not a loss")
			}
		}))
	}
}

func TestJobSeesItsCallersDeadlineOnlyWithoutADrain(t *testing.T) {
	for drain, want := range map[time.Duration]bool{0: true, time.Second: false} {
		synctest.Test(t, func(t *testing.T) {
			tt := hourlyTimetable(t)
			tt.opts = []redlock.Option{redlock.WithDrain(drain)}
			tt.job = func(ctx context.Context, _ time.Time) error {
				_, hasDeadline := ctx.Deadline()
				assert.Equal(t, want, hasDeadline, "with a drain of %v", drain)
				return nil
			}

			tt.call(0, 90*time.Minute)

			assert.Equal(t, "1h", tt.finish())
		})
	}
}

func TestCloseStartsNoFurtherRunButLetsTheJobUseTheClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tt := hourlyTimetable(t)
		client, runs := tt.NewClient(), 0
		tt.at(1500*time.Millisecond, func() { assert.NoError(t, client.Close()) })

		err := client.Every(t.Context(), "job", time.Second, 0, func(ctx context.Context, _ time.Time) error {
			runs++
			time.Sleep(5 * time.Second)
			assert.NoError(t, client.Do(ctx, "other", doNothing))
			assert.ErrorIs(t, client.Every(t.Context(), "late", time.Second, 0, tt.record), redlock.ErrClosed)
			return nil
		})

		require.ErrorIs(t, err, redlock.ErrClosed)
		assert.Equal(t, 1, runs)
		assert.Empty(t, tt.finish(), "runs of a job that was called during the drain")
	})
}

func TestCloseDrainsEveryJobOfTheClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reports, trace := traceJobs()
		tt := hourlyTimetable(t, trace)
		client := tt.NewClient()
		for i, length := range []time.Duration{15 * time.Second, 10 * time.Second, 5 * time.Second} {
			tt.at(time.Duration(i)*time.Minute, func() {
				err := client.Every(t.Context(), fmt.Sprint("job", i), time.Hour, 0, sleepingJob(length))
				assert.ErrorIs(t, err, redlock.ErrClosed)
			})
		}

		tt.at(time.Hour+time.Second, func() { assert.NoError(t, client.Close()) })

		tt.finish()
		assert.Equal(t, "1h ok after 5s, 1h ok after 10s, 1h ok after 15s", reports.String())
	})
}

func TestCloseWaitsNoLongerThanTheDrainForAJobThatIgnoresItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tt := hourlyTimetable(t)
		client := tt.NewClient()

		err := client.Every(t.Context(), "job", time.Hour, 0, func(context.Context, time.Time) error {
			began := time.Now()
			assert.NoError(t, client.Close())
			assert.Equal(t, 20*time.Second+3*defaultMasterTimeout, time.Since(began))
			return nil
		})

		require.ErrorIs(t, err, redlock.ErrClosed)
	})
}

func TestShutdownBetweenRunsTakesNoTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tt := hourlyTimetable(t)
		client := tt.NewClient()
		tt.at(90*time.Minute, func() { assert.NoError(t, client.Close()) })

		require.ErrorIs(t, client.Cron(t.Context(), "job", "@hourly", time.UTC, tt.record), redlock.ErrClosed)

		assert.Equal(t, "1h", tt.finish())
		assert.Equal(t, 90*time.Minute, time.Since(tt.start))
	})
}
