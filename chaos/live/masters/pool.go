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

	"github.com/quorumlock/quorumlock/internal/await"
)

// Pool starts masters, and keeps returned ones for the next run: a reset takes far less time than a start, above all of a
// container. It closes a master that cannot be reset.
type Pool struct {
	kind   Kind
	dir    string
	stock  Stock[*Master] // by slot
	closed atomic.Bool

	mu          sync.Mutex
	starts      map[Persistence]StartFunc
	disposables *Pool // starts the servers of StartDisposable
}

// slot identifies masters that can replace each other.
type slot struct {
	name        string
	persistence Persistence
}

const (
	defaultLock  = "quorumlock-chaos"
	resetTimeout = 10 * time.Second
)

var errPoolClosed = errors.New("the pool is closed")

// NewPool returns a pool without masters. They may use the folder dir, which the caller removes.
func NewPool(kind Kind, dir string) *Pool {
	return &Pool{kind: kind, dir: dir, starts: map[Persistence]StartFunc{}}
}

// String returns what a --nodes flag needs to run such masters again, without the hosts and passwords of existing masters.
func (p *Pool) String() string {
	if p.IsExisting() {
		return "redis://..."
	}
	return p.kind.String()
}

// IsExisting reports whether another user runs the masters. Then only one run at a time can use them.
func (p *Pool) IsExisting() bool {
	_, ok := p.kind.(existing)
	return ok
}

// Given returns how many existing masters there are. It returns 0 if the pool starts its own.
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
		return 10 // an engine starts only a few containers at a time, and may have far less memory than this machine
	}
	return math.MaxInt
}

// Lock returns the name of the lock for runs on these masters. The name of every key that a run writes must contain it.
func (p *Pool) Lock() string {
	if e, ok := p.kind.(existing); ok {
		return e.lock
	}
	return defaultLock
}

// Warning returns what a person must agree to before a run writes to masters of another user, and "" for other kinds.
func (p *Pool) Warning() string {
	e, ok := p.kind.(existing)
	if !ok {
		return ""
	}
	return fmt.Sprintf("Clients that are stopped and cut off on purpose will write keys with %q in their names to the given masters. "+
		"The harness deletes the keys at the end; the locks' scripts stay in the masters' caches. It touches no other key, and "+
		"injects no fault into a master.", e.lock)
}

// Take returns n masters "A", "B" and so on that are as good as new. It starts only those that it does not have.
func (p *Pool) Take(ctx context.Context, n int, persistence Persistence) ([]*Master, error) {
	const most = 26
	if n < 1 || n > most {
		return nil, fmt.Errorf("start %d masters: 1 to %d are possible", n, most)
	}
	return p.TakeAged(ctx, 0, slices.Repeat([]Persistence{persistence}, n)...)
}

// TakeAged is Take of masters that have been up for at least minUptime. "A" has the first persistence. It prefers masters that
// have been idle for long, and waits until they are old enough.
func (p *Pool) TakeAged(ctx context.Context, minUptime time.Duration, each ...Persistence) ([]*Master, error) {
	all := make([]*Master, len(each))
	err := await.All(ctx, len(each), func(ctx context.Context, i int) error {
		start, err := p.prepare(ctx, each[i])
		if err != nil {
			return err
		}
		all[i], err = p.stock.Take(slot{Name(i), each[i]}, minUptime > 0, func() (*Master, error) { return start(ctx, Name(i)) })
		if err == nil && minUptime > 0 {
			err = all[i].awaitUptime(ctx, minUptime)
		}
		if err != nil {
			return fmt.Errorf("master %s: %w", Name(i), err)
		}
		return nil
	})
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

// prepare returns the function that starts masters. It prepares each persistence once.
func (p *Pool) prepare(ctx context.Context, persistence Persistence) (StartFunc, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.closed.Load():
		return nil, errPoolClosed
	case ctx.Err() != nil: // perhaps the same work has just failed for another master
		return nil, context.Cause(ctx)
	case p.kind == nil:
		return nil, errors.New("no kind is given")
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

// Return resets masters that Take returned, whatever was done to them, and keeps them for the next Take. The caller must have
// ended their clients, or a late command could reach the next run. The error is about a master that could not be closed.
func (p *Pool) Return(all []*Master) error {
	ctx, cancel := context.WithTimeout(context.Background(), resetTimeout)
	defer cancel()
	return await.Each(all, func(m *Master) error { return p.stock.Return(m, m.reset(ctx) == nil) })
}

// Close closes all masters, including those in use.
func (p *Pool) Close() error {
	p.closed.Store(true)
	return p.stock.Clear()
}
