package docs_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	_ "time/tzdata"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// The manual copies the code in this file, which uses the lock without a database. The tests run in
// virtual time.

func refreshCatalog(ctx context.Context, locks *redlock.Client, refresh func(context.Context) error) error {
	err := locks.Do(ctx, "lock:catalog", func(ctx context.Context, _ *redlock.Lock) error {
		return refresh(ctx) // ctx is canceled if the lock is lost
	},
		redlock.WithMaxWait(0),            // tries once, instead of waiting for the holder
		redlock.WithAutoExtend(time.Hour), // keeps the lock past its default 10 s, for up to an hour
	)
	if errors.Is(err, redlock.ErrNotRun) && errors.Is(err, redlock.ErrHeld) {
		return nil // the refresh did not run, because the lock is held
	}
	return err
}

func TestRefreshCatalogIsSkippedWhileAnotherInstanceOutlastsTheTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t)
		var refreshes atomic.Int32
		refresh := func(ctx context.Context) error {
			refreshes.Add(1)
			time.Sleep(6 * redlock.DefaultTTL)
			return ctx.Err()
		}
		var first sync.WaitGroup
		first.Go(func() { assert.NoError(t, refreshCatalog(t.Context(), locks.Client, refresh), "first instance") })
		time.Sleep(3 * redlock.DefaultTTL)

		began := time.Now()
		err := refreshCatalog(t.Context(), locks.NewClient(), refresh)
		took := time.Since(began)
		first.Wait()

		assert.NoError(t, err, "second instance")
		assert.Less(t, took, time.Second, "the second instance must not wait")
		assert.Equal(t, int32(1), refreshes.Load(), "refreshes")
	})
}

func TestRefreshCatalogDoesNotTakeAnOutageForASkip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t)
		locks.Stop(0, 1, 2)

		err := refreshCatalog(t.Context(), locks.Client, func(context.Context) error { return nil })

		assert.ErrorIs(t, err, redlock.ErrNoQuorum)
	})
}

// The refresh may need a lock of its own.
func TestRefreshCatalogDoesNotTakeItsOwnFailureForASkip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		err := refreshCatalog(t.Context(), redlocktest.New(t).Client, func(context.Context) error { return redlock.ErrHeld })

		assert.ErrorIs(t, err, redlock.ErrHeld)
	})
}

// refill has the example of Do in package redlock's comment.
func refill(ctx context.Context, locks *redlock.Client, item string, refillIfMissing func(context.Context, string) error) error {
	return locks.Do(ctx, "lock:refill:"+item, func(ctx context.Context, _ *redlock.Lock) error {
		return refillIfMissing(ctx, item) // the previous holder may have refilled it
	}, redlock.WithMaxWait(5*time.Second)) // bounds the wait for the lock; keep it well below ctx's deadline
}

func TestRefillRunsOnceForConcurrentCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t)
		var refills atomic.Int32
		refillIfMissing := func(context.Context, string) error {
			if missing := refills.Load() == 0; missing {
				time.Sleep(time.Second)
				refills.Add(1)
			}
			return nil
		}

		var callers sync.WaitGroup
		for range 3 {
			instance := locks.NewClient()
			callers.Go(func() { assert.NoError(t, refill(t.Context(), instance, "mug", refillIfMissing)) })
		}
		callers.Wait()

		assert.Equal(t, int32(1), refills.Load(), "refills")
	})
}

// reportFromREADME has the README's example of Cron.
func reportFromREADME(
	ctx context.Context, locks *redlock.Client, sendReport func(context.Context, time.Time) error,
) error {
	return locks.Cron(ctx, "lock:report", "0 3 * * *", time.UTC, func(ctx context.Context, due time.Time) error {
		return sendReport(ctx, due) // on one instance, at most once for each day's 03:00
	})
}

func TestDailyReportRunsOnOneOfThreeInstances(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t)
		time.Sleep(time.Minute)
		ctx, cancel := context.WithTimeout(t.Context(), 3*24*time.Hour)
		defer cancel()
		var runs []string
		sendReport := func(_ context.Context, due time.Time) error {
			runs = append(runs, due.Format("Jan 2 15:04"))
			return nil
		}

		var instances sync.WaitGroup
		for range 3 {
			instance := locks.NewClient()
			instances.Go(func() { assert.ErrorIs(t, reportFromREADME(ctx, instance, sendReport), context.DeadlineExceeded) })
		}
		instances.Wait()

		assert.Equal(t, []string{"Jan 1 03:00", "Jan 2 03:00", "Jan 3 03:00"}, runs)
	})
}

func billOnWeekdays(ctx context.Context, locks *redlock.Client, bill func(ctx context.Context, due time.Time) error) error {
	zone, err := time.LoadLocation("Europe/Berlin") // import _ "time/tzdata" if your image has no zone data
	if err != nil {
		return err
	}
	return locks.Cron(ctx, "lock:billing", "30 2 * * mon-fri", zone, bill,
		redlock.WithJobRetries(5),         // only if bill is idempotent
		redlock.WithAutoExtend(time.Hour)) // cancels a hung run; must exceed the longest one
}

func TestBillingRunsOnceOnEachWeekday(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // the time is midnight UTC on Saturday, January 1, 2000
		locks := redlocktest.New(t)
		ctx, cancel := context.WithTimeout(t.Context(), 4*24*time.Hour)
		defer cancel()
		var runs []string
		bill := func(_ context.Context, due time.Time) error {
			runs = append(runs, due.Format("Jan 2 15:04"))
			return nil
		}

		var instances sync.WaitGroup
		for range 3 {
			instance := locks.NewClient()
			instances.Go(func() { billOnWeekdays(ctx, instance, bill) })
		}
		instances.Wait()

		if want := []string{"Jan 3 02:30", "Jan 4 02:30"}; !slices.Equal(runs, want) {
			t.Errorf("the job ran at %q, want %q", runs, want)
		}
	})
}

func billNow(ctx context.Context, locks *redlock.Client, zone *time.Location, failedDue string,
	bill func(ctx context.Context, due time.Time) error,
) error {
	due, err := time.Parse(time.RFC3339, failedDue) // such as 2027-01-08T02:30:00+01:00
	if err != nil {
		return err
	}
	return locks.Do(ctx, "lock:billing", func(ctx context.Context, _ *redlock.Lock) error {
		return bill(ctx, due.In(zone))
	}, redlock.WithAutoExtend(time.Hour), redlock.WithMaxWait(time.Minute))
}

func TestBillingByHandDelaysTheScheduledRunButDoesNotReplaceIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const untilMonday = 49*time.Hour + 30*time.Minute // 02:30 in Berlin
		locks := redlocktest.New(t)
		ctx, cancel := context.WithTimeout(t.Context(), untilMonday+time.Hour)
		defer cancel()
		var starts []string
		bill := func(_ context.Context, due time.Time) error {
			starts = append(starts, time.Now().UTC().Format("15:04")+due.UTC().Format(" for Jan 2 15:04"))
			time.Sleep(10 * time.Minute)
			return nil
		}
		time.AfterFunc(untilMonday-5*time.Minute, func() {
			assert.NoError(t, billNow(ctx, locks.NewClient(), time.UTC, "1999-12-31T02:30:00+01:00", bill))
		})

		assert.ErrorIs(t, billOnWeekdays(ctx, locks.Client, bill), context.DeadlineExceeded)

		assert.Equal(t, []string{"01:25 for Dec 31 01:30", "01:35 for Jan 3 01:30"}, starts)
	})
}

func exportReport(ctx context.Context, locks *redlock.Client, export func(context.Context) error) error {
	return locks.Do(ctx, "lock:export", func(ctx context.Context, _ *redlock.Lock) error {
		return export(ctx)
	}, redlock.WithSlots(3), redlock.WithMaxWait(5*time.Second), redlock.WithAutoExtend(time.Hour))
}

func TestExportReportRefusesAFourthCallerWhileThreeRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t)
		export := func(ctx context.Context) error {
			time.Sleep(6 * redlock.DefaultTTL)
			return ctx.Err()
		}
		var holders sync.WaitGroup
		for range 3 {
			instance := locks.NewClient()
			holders.Go(func() { assert.NoError(t, exportReport(t.Context(), instance, export), "one of the first three") })
		}
		time.Sleep(3 * redlock.DefaultTTL)

		err := exportReport(t.Context(), locks.Client, export)
		holders.Wait()

		assert.ErrorIs(t, err, redlock.ErrHeld)
	})
}
