package sql_test

import (
	"context"
	"database/sql"
	"log"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	_ "time/tzdata"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
)

// startDaily runs a daily job against the model database until ctx is done, and then closes stopped.
func (f *fleet) startDaily(ctx context.Context, locks *redlock.Client, work func(context.Context)) (stopped chan struct{}) {
	db := sql.OpenDB(&fleetProcess{Clock: clock.Runtime(), fleet: f, alive: ctx})
	job := periodicJob{name: "report", limit: time.Hour, periodAt: dailyAtThree}
	job.work = func(ctx context.Context, _ *sql.Tx, _ time.Time) error {
		work(ctx)
		return nil
	}
	stopped = make(chan struct{})
	go func() {
		defer close(stopped)
		defer db.Close()
		runPeriodic(ctx, locks, db, job)
	}()
	return stopped
}

func newHealthyFleet(t *testing.T) *fleet {
	f := newFleet(t, schedule{period: day, periods: 1, poll: time.Minute}, 0)
	f.faults = nil
	return f
}

func TestRunPeriodicRetriesAJobThatPanics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, attempts := newHealthyFleet(t), 0
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()

		<-f.startDaily(ctx, f.masters.Client, func(context.Context) {
			if attempts++; attempts == 1 {
				panic("a bad row")
			}
		})

		assert.Equal(t, 2, attempts, "the job must panic, commit, and then be skipped")
		assert.Len(t, f.db.ids, 1)
	})
}

func TestRunPeriodicLogsAHungJobButNoShutdown(t *testing.T) {
	const limit = time.Hour // as in startDaily
	tests := map[string]struct {
		work, shutdownAfter time.Duration
		wantLog             string
	}{
		"a job hangs":            {work: 3 * limit, shutdownAfter: 2 * limit, wantLog: `^.* job report must stop: .*expired.*\n$`},
		"a shutdown during work": {work: time.Second, shutdownAfter: time.Second / 2, wantLog: `^$`},
		"a job succeeds":         {work: time.Second, shutdownAfter: 2 * limit, wantLog: `^$`},
	}
	defer log.SetOutput(log.Writer())
	for name, test := range tests {
		synctest.Test(t, func(t *testing.T) {
			var logged strings.Builder
			log.SetOutput(&logged)
			f := newHealthyFleet(t)
			ctx, cancel := context.WithTimeout(t.Context(), test.shutdownAfter)
			defer cancel()

			<-f.startDaily(ctx, f.masters.Client, func(context.Context) { time.Sleep(test.work) })

			assert.Regexp(t, test.wantLog, logged.String(), name)
		})
	}
}

func TestShutdownFreesAJobsLockOnlyIfItWaitsForRunPeriodic(t *testing.T) {
	for _, waits := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			f := newHealthyFleet(t)
			locks := f.masters.NewClient()
			ctx, cancel := context.WithCancel(t.Context())
			stopped := f.startDaily(ctx, locks, func(ctx context.Context) {
				<-ctx.Done()
				time.Sleep(time.Second)
			})
			time.Sleep(time.Second)

			cancel()
			if waits {
				<-stopped
			}
			require.NoError(t, locks.Close())

			assert.Equal(t, !waits, f.masters.Held("report"), "whether the lock is held when the process exits")
			<-stopped
		})
	}
}

// Helsinki changes its clocks at 03:00, Santiago at midnight, and Lord Howe by half an hour.
func TestLocalPeriodAdvancesOnceADayAtAboutThree(t *testing.T) {
	defer func(original *time.Location) { zone = original }(zone)
	for _, name := range []string{
		"UTC", "America/New_York", "Europe/Berlin", "Europe/Helsinki", "America/Santiago",
		"Australia/Lord_Howe", "Asia/Kathmandu", "Pacific/Kiritimati",
	} {
		var err error
		zone, err = time.LoadLocation(name)
		require.NoError(t, err)
		start := time.Date(2027, time.January, 1, 0, 0, 0, 0, zone)
		last, periods := localPeriod(start), 0

		for now := start; now.Year() == 2027; now = now.Add(15 * time.Minute) {
			if period := localPeriod(now.UTC()); !period.Equal(last) {
				require.Equal(t, last.Add(day), period, "%s at %v", name, now)
				require.InDelta(t, 3*60, now.Hour()*60+now.Minute(), 60, "%s at %v", name, now)
				last = period
				periods++
			}
		}

		assert.Equal(t, 365, periods, name)
	}
}
