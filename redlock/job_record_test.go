package redlock_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// These tests cover the record of a job's last run, which redlock status shows.

// record returns the first master's record of the job "job".
func (d *distantMasters) record() string {
	key := keyspace.RecordKey("job")
	return d.links[0].(*fake.Link).Run(new(transport.ValueRequest(key, key))).Holder
}

func (d *distantMasters) lastRun() keyspace.Run { return keyspace.LastRun([]string{d.record()}) }

func TestEveryRecordsARunAtItsStartAndItsResultAtItsEnd(t *testing.T) {
	for want, result := range map[keyspace.Result]error{keyspace.Succeeded: nil, keyspace.Failed: errCaller} {
		t.Run(string(want), inBubble(func(t *testing.T) {
			captureDefaultLog(t)
			d := newDistantMasters(t)
			var during keyspace.Run

			d.serveHourly(70*time.Minute, func(context.Context, time.Time) error {
				time.Sleep(3 * time.Second)
				during = d.lastRun()
				return result
			})

			assert.Equal(t, keyspace.Running, during.Result)
			assert.Equal(t, want, d.lastRun().Result)
			assert.EqualValues(t, 3000, d.lastRun().TookMS)
		}))
	}
}

// The first instance's job ignores the loss of its lock.
func TestEveryRecordsARunThatHasLostItsLockAsAbandoned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		captureDefaultLog(t)
		d := newDistantMasters(t)
		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Minute)
		defer cancel()
		var first sync.WaitGroup
		defer first.Wait()
		first.Go(func() {
			hangs := func(context.Context, time.Time) error { time.Sleep(20 * time.Minute); return nil }
			d.client().Every(ctx, "job", time.Hour, 0, hangs, redlock.WithAutoExtend(time.Minute))
		})
		time.Sleep(65 * time.Minute)

		d.serveHourly(time.Minute, idleJob)

		assert.Equal(t, keyspace.Abandoned, d.lastRun().Result)
	})
}

func TestEveryRecordsItsScheduleBeforeItsFirstRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		captureDefaultLog(t)
		d := newDistantMasters(t)

		d.serveHourly(30*time.Minute, idleJob)

		last := d.lastRun()
		assert.False(t, last.HasRun())
		assert.Equal(t, "every 1h0m0s with offset 0s", last.Schedule)
		assert.Equal(t, "Jan 1 01:00", last.NextDue.Format("Jan 2 15:04"))
	})
}

func TestCronMovesTheNextDueTimeOfTheRecordOnlyForANewSchedule(t *testing.T) {
	const hourly, weekly = "0 * * * *", "0 3 * * mon"
	tests := map[string]struct {
		spec, want string
		pause      time.Duration // after a whole period, even the same schedule skips its first one
	}{
		"a new schedule at once":   {spec: weekly, want: "Jan 3 03:00"},
		"a new schedule, later":    {spec: weekly, want: "Jan 3 03:00", pause: 3 * time.Hour},
		"the same schedule, later": {spec: hourly, want: "Jan 1 02:00", pause: 3 * time.Hour},
	}
	for name, tt := range tests {
		t.Run(name, inBubble(func(t *testing.T) {
			captureDefaultLog(t)
			d := newDistantMasters(t)
			serve := func(spec string, length time.Duration) {
				ctx, cancel := context.WithTimeout(t.Context(), length)
				defer cancel()
				require.ErrorIs(t, d.client().Cron(ctx, "job", spec, time.UTC, idleJob), context.DeadlineExceeded)
			}
			serve(hourly, 70*time.Minute)
			time.Sleep(tt.pause)

			serve(tt.spec, time.Minute)

			last := d.lastRun()
			assert.Equal(t, keyspace.Succeeded, last.Result)
			assert.Equal(t, "Jan 1 01:00", last.Due.Format("Jan 2 15:04"))
			assert.Equal(t, tt.want, last.NextDue.Format("Jan 2 15:04"))
		}))
	}
}
