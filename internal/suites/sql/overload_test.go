package sql_test

import (
	"context"
	"database/sql"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// An overload has more requests for one lock than the lock can serve.
type overload struct{ pause, work, deadline time.Duration }

// A handler runs the work of a request under the lock.
type handler func(ctx context.Context, locks *redlock.Client, db *sql.DB, item string, work func(context.Context, *sql.Tx) error) error

// usefulShare sends the requests to three instances in virtual time, and returns the share of the time
// in which the lock did work that succeeded.
func (o overload) usefulShare(t *testing.T, handle handler) (share float64) {
	synctest.Test(t, func(t *testing.T) {
		db, _ := newRecipeFile(t)
		locks := redlocktest.New(t)
		instances := []*redlock.Client{locks.Client, locks.NewClient(), locks.NewClient()}
		work := func(ctx context.Context, _ *sql.Tx) error {
			select {
			case <-time.After(o.work):
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		warmUp, measured := 4*o.deadline, 4*o.deadline
		var succeeded atomic.Int64
		var requests sync.WaitGroup
		for i, start := 0, time.Now(); time.Since(start) < warmUp+measured; i++ {
			requests.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), o.deadline)
				defer cancel()
				err := handle(ctx, instances[i%len(instances)], db, "mug", work)
				if end := time.Since(start); err == nil && warmUp < end && end <= warmUp+measured {
					succeeded.Add(1)
				}
			})
			time.Sleep(o.pause)
		}
		requests.Wait()
		share = float64(succeeded.Load()) * o.work.Seconds() / measured.Seconds()
	})
	return share
}

// useSQLiteTokens makes the recipes use SQLite, because a database on the network would stop the
// virtual time. The test must not run in parallel with others.
func useSQLiteTokens(t *testing.T) {
	sqliteDSN(t) // skips the test if the machine lacks the driver
	onPostgres := tokens
	tokens = fence.SQLiteTable("lock_tokens")
	t.Cleanup(func() { tokens = onPostgres })
}

func TestWithItemKeepsAnOverloadedLockProductive(t *testing.T) {
	useSQLiteTokens(t)
	waitsUntilTheDeadline := func(ctx context.Context, locks *redlock.Client, _ *sql.DB, item string, work func(context.Context, *sql.Tx) error) error {
		return locks.Do(ctx, item, func(ctx context.Context, _ *redlock.Lock) error { return work(ctx, nil) })
	}
	const ms = time.Millisecond
	for _, o := range []overload{
		{pause: 33 * ms, work: 50 * ms, deadline: time.Second},
		{pause: 7 * ms, work: 50 * ms, deadline: 200 * ms},
		{pause: 310 * ms, work: time.Second, deadline: 3 * time.Second},
	} {
		bounded, unbounded := o.usefulShare(t, withItem), o.usefulShare(t, waitsUntilTheDeadline)
		if bounded < 0.8 || unbounded > 0.2 {
			t.Errorf("%+v: the lock does useful work for %.2f of the time, and for %.2f without a bound on the wait", o, bounded, unbounded)
		}
	}
}
