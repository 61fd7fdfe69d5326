package masters

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quorumlock/quorumlock/internal/await"
)

// A Pool starts masters and reuses them across runs, because resetting a master is much faster than
// starting one, especially in a container. Masters that cannot be reset are closed.
type Pool struct {
	kind   Kind
	dir    string
	stock  Stock[*Master] // keyed by slot
	closed atomic.Bool

	mu          sync.Mutex
	starts      map[Persistence]StartFunc
	disposables *Pool // pool used by StartDisposable
}

// A slot identifies a set of interchangeable masters.
type slot struct {
	name        string
	persistence Persistence
}

const (
	defaultLock  = "quorumlock-chaos"
	resetTimeout = 10 * time.Second
)

var errPoolClosed = errors.New("the pool is closed")

// NewPool returns an empty pool. Its masters may store files in dir, which the caller must remove.
func NewPool(kind Kind, dir string) *Pool {
	return &Pool{kind: kind, dir: dir, starts: map[Persistence]StartFunc{}}
}

// String returns the --nodes value that selects this kind of master. The hosts and passwords of
// existing masters are elided.
func (p *Pool) String() string {
	if p.IsExisting() {
		return "redis://..."
	}
	return p.kind.String()
}

// IsExisting reports whether the masters are externally managed, in which case only one run can use
// them at a time.
func (p *Pool) IsExisting() bool {
	_, ok := p.kind.(existing)
	return ok
}

// Given returns the number of externally managed masters, or 0 if the pool starts its own.
func (p *Pool) Given() int {
	e, _ := p.kind.(existing)
	return len(e.urls)
}

// MaxRuns returns how many runs can use the pool at once.
func (p *Pool) MaxRuns() int {
	if p.IsExisting() {
		return 1
	}
	if _, ok := p.kind.(Containers); ok {
		// An engine starts only a few containers at a time and may have far less memory than the
		// host.
		return 10
	}
	return math.MaxInt
}

// Lock returns the lock name to use on these masters. Every key that a run writes must contain it.
func (p *Pool) Lock() string {
	if e, ok := p.kind.(existing); ok {
		return e.lock
	}
	return defaultLock
}

// Warning returns the notice that the user must accept before a run writes to externally managed
// masters. It returns "" for other kinds.
func (p *Pool) Warning() string {
	e, ok := p.kind.(existing)
	if !ok {
		return ""
	}
	return fmt.Sprintf("Test clients, which are deliberately paused and partitioned, will write keys with %q in their names to your masters. "+
		"The harness deletes the keys at the end; the locks' scripts stay in the masters' caches. It touches no other keys and "+
		"injects no faults into the masters.", e.lock)
}

// Take returns n clean masters named "A", "B" and so on. It reuses idle masters and starts new ones
// only as needed.
func (p *Pool) Take(ctx context.Context, n int, persistence Persistence) ([]*Master, error) {
	const maxMasters = 26
	if n < 1 || n > maxMasters {
		return nil, fmt.Errorf("start %d masters: the number must be from 1 to %d", n, maxMasters)
	}
	return p.TakeAged(ctx, 0, slices.Repeat([]Persistence{persistence}, n)...)
}

// TakeAged is like [Pool.Take] but returns masters that have been up for at least minUptime, one
// for each persistence mode given, starting with "A". If minUptime is positive, it prefers the
// masters that have been idle longest and waits if they are not yet old enough.
func (p *Pool) TakeAged(ctx context.Context, minUptime time.Duration, modes ...Persistence) ([]*Master, error) {
	all := make([]*Master, len(modes))
	takes, taking := errgroup.WithContext(ctx)
	for i, mode := range modes {
		takes.Go(func() error {
			start, err := p.prepare(taking, mode)
			if err != nil {
				return err
			}
			startNew := func() (*Master, error) { return start(taking, Name(i)) }
			all[i], err = p.stock.Take(slot{Name(i), mode}, minUptime > 0, startNew)
			if err == nil && minUptime > 0 {
				err = all[i].awaitUptime(taking, minUptime)
			}
			if err != nil {
				return fmt.Errorf("master %s: %w", Name(i), err)
			}
			return nil
		})
	}
	err := takes.Wait()
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	if err == nil && minUptime == 0 {
		err = p.levelAges(ctx, all, modes)
	}
	if p.closed.Load() { // Close may have missed a master that was starting
		err = errPoolClosed
	}
	if err != nil {
		taken := slices.DeleteFunc(all, func(m *Master) bool { return m == nil })
		discard := func(m *Master) error { return p.stock.Return(m, false) }
		return nil, errors.Join(fmt.Errorf("start masters: %w", err), await.Each(taken, discard))
	}
	return all, nil
}

// prepare returns the StartFunc for a persistence mode, preparing it on first use.
func (p *Pool) prepare(ctx context.Context, persistence Persistence) (StartFunc, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.closed.Load():
		return nil, errPoolClosed
	case ctx.Err() != nil: // the same preparation may have just failed for another master
		return nil, context.Cause(ctx)
	case p.kind == nil:
		return nil, errors.New("no kind of master was specified")
	case persistence < NoPersistence || persistence > AOFEverysec:
		return nil, fmt.Errorf("unknown persistence %d", int(persistence))
	}
	if start, ok := p.starts[persistence]; ok {
		return start, nil
	}
	start, err := p.kind.Prepare(ctx, p.dir, persistence)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", p.kind, err)
	}
	p.starts[persistence] = start
	return start, nil
}

// Return resets masters obtained from Take and puts them back in the pool. It closes any master
// that cannot be reset, such as one that is down. The masters' clients must already be shut down,
// or a delayed command could leak into the next run. Return fails only if a master could not be
// closed.
func (p *Pool) Return(all []*Master) error {
	ctx, cancel := context.WithTimeout(context.Background(), resetTimeout)
	defer cancel()
	return await.Each(all, func(m *Master) error { return p.stock.Return(m, m.reset(ctx) == nil) })
}

// Clear closes all masters, including those in use. A later Take starts new ones.
func (p *Pool) Clear() error { return p.stock.Clear() }

// Close closes all masters, including those in use.
func (p *Pool) Close() error {
	p.closed.Store(true)
	return p.Clear()
}
