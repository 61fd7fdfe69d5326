package gocronlock

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/quorumlock/quorumlock/redlock"
)

// ErrNotLeader means that another scheduler runs the jobs, or that none does at the moment.
var ErrNotLeader = errors.New("gocronlock: this scheduler is not the leader")

// maxPause bounds the time between two waits for the lock, if one ends, for example because of redlock.WithMaxWait.
const maxPause = 8 * time.Second

// An Elector is an elector for [gocron.WithDistributedElector]. One of the schedulers with the same name runs all jobs.
//
// When the leader changes, a run may be missed. It may also start twice, if clocks differ. Use [NewLocker] if that must not happen.
type Elector struct {
	ctx    context.Context
	stop   context.CancelFunc
	done   chan struct{}                // closed after the last release
	term   atomic.Pointer[redlock.Lock] // the last one of this process
	failed atomic.Pointer[error]        // why there will be no other
}

// StartElector returns an elector that takes part in the election until [Elector.Close], or until ctx ends. If the process of the leader dies,
// another one follows within the TTL. The elector reports a fault of the masters as [redlock.Client.Lead] does, and outlasts it.
//
// A paused leader's jobs can continue beside those of the next leader. So guard their transactions inside [redlock.Client.Do], and pass
// [redlock.WithAutoExtend] if they can outlast the TTL.
func StartElector(ctx context.Context, locks *redlock.Client, name string, opts ...redlock.Option) *Elector {
	e := &Elector{done: make(chan struct{})}
	e.ctx, e.stop = context.WithCancel(ctx)
	go e.lead(e.ctx, locks, strings.Clone(name), append(slices.Clip(opts), redlock.WithExclusive()))
	return e
}

// NewElector is [StartElector] with an interface as its result. Prefer StartElector: without [Elector.Close], a process may exit before it
// has released the lock, and no job runs until the TTL has passed.
func NewElector(ctx context.Context, locks *redlock.Client, name string, opts ...redlock.Option) gocron.Elector {
	return StartElector(ctx, locks, name, opts...)
}

// Close leaves the election, and waits for the release of the lock, so that another scheduler follows at once. Call it after the scheduler's
// Shutdown, which waits for the jobs, and before the client's Close. It returns nil: if the release fails, the lock expires.
func (e *Elector) Close() error {
	e.stop()
	<-e.done
	return nil
}

// lead ends only with ctx or the client, or because of a wrong option or name.
func (e *Elector) lead(ctx context.Context, locks *redlock.Client, name string, opts []redlock.Option) {
	defer close(e.done)
	defer e.stop()
	for pause := time.Second; ; pause = min(2*pause, maxPause) {
		err := locks.Lead(ctx, name, func(ctx context.Context, l *redlock.Lock) error {
			e.term.Store(l)
			<-ctx.Done()
			return nil
		}, opts...)
		logFault(ctx, err)
		if ctx.Err() != nil || errors.Is(err, redlock.ErrInvalid) {
			err = errors.Join(ErrNotLeader, err)
			e.failed.Store(&err)
			return
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
}

// IsLeader returns nil if this scheduler is the leader. Otherwise the error matches [ErrNotLeader].
func (e *Elector) IsLeader(context.Context) error {
	if err := e.failed.Load(); err != nil {
		return *err
	}
	if l := e.term.Load(); l == nil || l.Err() != nil || e.ctx.Err() != nil {
		return ErrNotLeader
	}
	return nil
}
