package gocronlock

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

// turnSuffix follows the name of a job in the name of its turn.
const turnSuffix = ":turn"

// A turn keeps a job with a steady interval on one scheduler. A gocron.DurationJob counts from the start of its scheduler, so the ticks of
// several schedulers are spread over the whole interval. A hold that long would lose runs if a scheduler dies, or if an interval is shorter.
// So the turn is a second lock with a short lease, which the scheduler extends until its next tick is overdue.
type turn struct {
	mu       sync.Mutex
	tick     time.Time     // the last one
	interval time.Duration // before that tick
	lock     *redlock.Lock // the last one of this scheduler
	overdue  *time.Timer   // releases the lock
}

// turnOf returns the turn of a job. It ends with ctx, which gocron cancels if the job is removed or its scheduler stops.
func (l *locker) turnOf(ctx context.Context, job string) *turn {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.turns[job] == nil {
		t := &turn{tick: l.created}
		l.turns[job] = t
		context.AfterFunc(ctx, func() {
			l.mu.Lock()
			delete(l.turns, job)
			l.mu.Unlock()
			t.mu.Lock()
			defer t.mu.Unlock()
			if t.lock != nil && t.overdue.Stop() {
				t.lock.Release(context.Background())
			}
		})
	}
	return l.turns[job]
}

// takeTurn returns an error if this tick belongs to another scheduler. A tick out of step, such as that of RunNow, needs no turn.
func (l *locker) takeTurn(ctx context.Context, job string) error {
	now, t := time.Now(), l.turnOf(ctx, job)
	t.mu.Lock()
	defer t.mu.Unlock()
	interval := now.Sub(t.tick)
	steady := interval > 5*l.eighth && min((interval-l.every).Abs(), (interval-t.interval).Abs()) < l.eighth
	t.tick, t.interval = now, interval
	if !steady {
		return nil
	}
	if t.lock == nil || t.lock.Err() != nil || !t.overdue.Stop() {
		// The wait outlasts the lease of a scheduler that has died. With the wait for the job's own lock and a quarter, it is below the hold.
		held, err := l.locks.Acquire(ctx, job+turnSuffix, slices.Concat([]redlock.Option{redlock.WithMaxWait(3 * l.eighth / 2)}, l.opts, []redlock.Option{
			redlock.WithTTL(max(l.eighth, redlock.MinTTL)), redlock.WithMasterTimeout(l.eighth / 3),
			redlock.WithMinHold(0), redlock.WithAutoExtend(redlock.NoLimit), redlock.WithExclusive(),
			redlock.WithStuckAfter(redlock.NoLimit, 0), // a scheduler may keep the turn for good
		})...)
		if errors.Is(err, redlock.ErrHeld) {
			return err
		} else if err != nil {
			return nil // the job's own lock decides, and reports a fault
		}
		t.lock = held
	}
	held := t.lock
	t.overdue = time.AfterFunc(time.Until(now.Add(interval+l.eighth)), func() { held.Release(context.Background()) })
	return nil
}
