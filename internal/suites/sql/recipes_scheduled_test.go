package sql_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

func TestRunScheduledRunsOnceOrReportsAnError(t *testing.T) {
	for name, test := range map[string]struct {
		spread, outage, work time.Duration
		runs                 int64
		err                  error
	}{
		"a short job":                {runs: 1},
		"a late instance":            {spread: 14 * time.Second, runs: 1},
		"a wait beyond the hold":     {spread: 16 * time.Second, runs: 2},
		"a job longer than the hold": {work: 50 * time.Minute, runs: 1},
		"a hung job":                 {work: 2 * time.Hour, err: redlock.ErrExpired},
		"a short outage":             {outage: 10 * time.Second, runs: 1},
		"a long outage":              {outage: time.Minute, err: redlock.ErrNoQuorum},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				locks := redlocktest.New(t)
				clients := []*redlock.Client{locks.Client, locks.NewClient()}
				var runs atomic.Int64
				job := func(ctx context.Context, _ *redlock.Lock) error {
					select {
					case <-time.After(test.work):
						runs.Add(1)
						return nil
					case <-ctx.Done():
						return ctx.Err()
					}
				}
				if test.outage > 0 {
					locks.Stop()
				}
				results := make([]error, len(clients))
				var instances sync.WaitGroup
				for i, client := range clients {
					instances.Go(func() {
						time.Sleep(time.Duration(i) * test.spread)
						results[i] = runScheduled(t.Context(), client, "lock:report", job)
					})
				}
				time.Sleep(test.outage)
				locks.Start()
				instances.Wait()
				if err := errors.Join(results...); runs.Load() != test.runs || !errors.Is(err, test.err) {
					t.Errorf("got %d runs and error %v, want %d and %v", runs.Load(), err, test.runs, test.err)
				}
			})
		})
	}
}

func TestRunScheduledReportsErrHeldFromInsideTheJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t)
		locks.Steal("lock:item:mug")
		err := runScheduled(t.Context(), locks.Client, "lock:report", func(ctx context.Context, _ *redlock.Lock) error {
			return withItem(ctx, locks.Client, nil, "mug", noStatements)
		})
		testenv.ErrorIs(t, err, redlock.ErrHeld)
	})
}
