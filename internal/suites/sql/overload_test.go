package sql_test

import (
	"context"
	"database/sql"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// An overload has more requests for one lock than the lock can serve.
type overload struct {
	interval time.Duration // between two requests
	work     time.Duration // how long a request holds the lock
	deadline time.Duration // of each request
}

// A handler runs the work of a request under the lock.
type handler func(
	ctx context.Context, locks *redlock.Client, db *sql.DB, item string, work func(context.Context, *sql.Tx) error,
) error

// usefulShare sends the requests to three instances in virtual time, and returns the share of the time
// in which the lock did work that succeeded.
func (o overload) usefulShare(t *testing.T, handle handler) (share float64) {
	synctest.Test(t, func(t *testing.T) {
		db, _ := newRecipeSQLite(t)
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

		// The first requests find a short queue and succeed with any handler, so they are not measured.
		warmUp, measured := 4*o.deadline, 4*o.deadline
		var succeeded atomic.Int64
		var requests sync.WaitGroup
		start := time.Now()
		for i := 0; time.Since(start) < warmUp+measured; i++ {
			requests.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), o.deadline)
				defer cancel()
				err := handle(ctx, instances[i%len(instances)], db, "mug", work)

				end := time.Since(start)
				isMeasured := warmUp < end && end <= warmUp+measured
				if err == nil && isMeasured {
					succeeded.Add(1)
				}
			})
			time.Sleep(o.interval)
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

// Table.Do waits for at most half of a request's remaining time, so a request that gets the
// lock can still finish. The unbounded handler is the control, which shows that the load is high enough.
func TestTableDoKeepsAnOverloadedLockProductive(t *testing.T) {
	useSQLiteTokens(t)
	// Without a bound on the wait, a request gets the lock when it has no time left for its work.
	waitsUntilTheDeadline := func(
		ctx context.Context, locks *redlock.Client, _ *sql.DB, item string, work func(context.Context, *sql.Tx) error,
	) error {
		return locks.Do(ctx, item, func(ctx context.Context, _ *redlock.Lock) error { return work(ctx, nil) })
	}

	const ms = time.Millisecond
	// The load, as a multiple of the capacity, is work / interval.
	tests := map[string]overload{
		"1.5 times the capacity": {interval: 33 * ms, work: 50 * ms, deadline: time.Second},
		"7 times the capacity":   {interval: 7 * ms, work: 50 * ms, deadline: 200 * ms},
		"slow work":              {interval: 310 * ms, work: time.Second, deadline: 3 * time.Second},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			bounded := test.usefulShare(t, withItem)
			unbounded := test.usefulShare(t, waitsUntilTheDeadline)

			assert.GreaterOrEqual(t, bounded, 0.8, "share of useful work with Table.Do")
			assert.LessOrEqual(t, unbounded, 0.2, "share of useful work without a bound on the wait")
		})
	}
}
