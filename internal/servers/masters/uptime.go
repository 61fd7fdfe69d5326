package masters

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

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

// levelAges replaces the older masters with new ones if a young master has no append-only file. A
// client would otherwise conclude that the young master has just restarted, and give it no vote.
func (p *Pool) levelAges(ctx context.Context, all []*Master, modes []Persistence) error {
	const (
		maxSpread = 3 * time.Second // a client tolerates 5 s, and each uptime may be off by a second
		settled   = time.Minute     // longer than the harness's leases
	)
	if p.IsExisting() || len(all) < 2 || !slices.Contains(modes, NoPersistence) {
		return nil
	}
	ages := make([]time.Duration, len(all))
	var reads errgroup.Group
	for i, m := range all {
		reads.Go(func() (err error) {
			ages[i], err = m.Uptime(ctx)
			return err
		})
	}
	err := reads.Wait()
	if youngest := slices.Min(ages); err != nil || youngest > settled || slices.Max(ages)-youngest <= maxSpread {
		return err
	}
	replacements, ctx := errgroup.WithContext(ctx)
	for i, age := range ages {
		if age < maxSpread {
			continue
		}
		replacements.Go(func() error {
			start, err := p.prepare(ctx, modes[i])
			if err != nil {
				return err
			}
			if err := p.stock.Return(all[i], false); err != nil {
				return err
			}
			all[i], err = p.stock.Add(slot{Name(i), modes[i]}, func() (*Master, error) { return start(ctx, Name(i)) })
			return err
		})
	}
	return replacements.Wait()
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
