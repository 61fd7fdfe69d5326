package masters

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/quorumlock/quorumlock/internal/await"
)

// StartEarly starts masters in the background so that they accumulate uptime for a later
// [Pool.TakeAged]. The returned function blocks until they are in the pool and must be called
// before the pool is closed. StartEarly does nothing for externally managed masters.
func (p *Pool) StartEarly(ctx context.Context, runs [][]Persistence) (wait func() error) {
	if p.IsExisting() {
		return func() error { return nil }
	}
	started := make(chan error, 1)
	go func() {
		var all []*Master
		var err error
		for _, modes := range runs {
			var taken []*Master
			if taken, err = p.TakeAged(ctx, 0, modes...); err != nil {
				break
			}
			all = append(all, taken...)
		}
		// Return the masters only now, or each run would reuse the previous run's masters.
		started <- cmp.Or(err, p.Return(all))
	}()
	return sync.OnceValue(func() error { return <-started })
}

func (m *Master) awaitUptime(ctx context.Context, minUptime time.Duration) error {
	for {
		up, err := m.Uptime(ctx)
		if err != nil || up >= minUptime {
			return err
		}
		if err := await.Sleep(ctx, min(minUptime-up, time.Second)); err != nil {
			return err
		}
	}
}

// Uptime returns the uptime that the master reports to clients in INFO.
func (m *Master) Uptime(ctx context.Context) (time.Duration, error) {
	seconds, err := infoNumber(ctx, m.client, "server", "uptime_in_seconds")
	if err == nil && seconds < 0 {
		err = errors.New("its clock is earlier than its start time")
	}
	return time.Duration(seconds) * time.Second, err
}
