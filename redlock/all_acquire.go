package redlock

import (
	"context"
	"errors"
	"fmt"

	"github.com/quorumlock/quorumlock/redlock/internal/lease"
	"github.com/quorumlock/quorumlock/redlock/internal/queue"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
)

const (
	// creditPerName is how many attempts AcquireAll may waste for each of its names, and again for each lock that it keeps. So its load
	// grows with the number of names, not with its square.
	creditPerName = 2

	// giveBackTrips is how many round trips another caller of AcquireAll needs to give back the locks that it cannot keep.
	giveBackTrips = 4
)

var errEarlierName = errors.New("an earlier name of AcquireAll was refused")

// A setAcquisition is one call of AcquireAll. It tries many names at once, keeps the locks before the first refusal, and gives the
// others back. Then it waits for the refused name. So it never waits for a name while it has a later one.
type setAcquisition struct {
	core     *core
	settings *settings
	waiting  *lease.Context // ends with the caller's context, or with a kept lock
	kept     []*Lock
	granted  []*Lock // those of kept that are not further handles of an outer lock
	missing  []part  // the names after those of kept
	credit   int     // how many attempts may still be wasted
}

// acquireSet acquires the locks with these sorted names.
func (c *Client) acquireSet(ctx context.Context, names []string, s *settings) (all *Locks, err error) {
	parent := context.WithoutCancel(ctx)
	set := &setAcquisition{core: c.core, settings: s, credit: creditPerName * len(names)}
	set.waiting = lease.NewContext(ctx, func() error { return nil })
	defer set.waiting.Cancel()
	defer func() { // even if a callback panics
		if all == nil {
			set.abandon(ctx, err)
		}
	}()
	for _, name := range names {
		a := acquisition{client: c, ctx: set.waiting, parent: parent, name: name, settings: s, queued: true}
		l, err := a.reenter()
		if err != nil {
			return nil, err
		}
		set.missing = append(set.missing, part{acquisition: a, lock: l, reentered: l != nil})
	}
	for len(set.missing) > 0 {
		err := set.advance()
		if lost := firstError(set.kept); lost != nil && (err == nil || ctx.Err() == nil) {
			name := names[min(len(set.kept), len(names)-1)]
			return nil, fmt.Errorf("redlock: acquire %q and others: lost while waiting: %w", name, lost)
		}
		if err != nil {
			return nil, err
		}
	}
	if s.minHold > 0 {
		if err := placeHolds(ctx, set.granted); err != nil {
			return nil, errors.Join(err, firstError(set.kept)) // a lease may have ended meanwhile
		}
	}
	return newLocks(parent, set.kept), nil
}

// advance keeps at least one more lock, or fails.
func (set *setAcquisition) advance() error {
	n := min(len(set.missing), set.credit)
	if n > 1 && set.tryMany(set.missing[:n]) {
		return nil
	}
	err := set.missing[0].wait()
	set.keep()
	return err
}

// tryMany makes one attempt for each of the first missing names, until one is refused. It reports whether it has kept all of them.
func (set *setAcquisition) tryMany(parts []part) bool {
	before, tried, firstRefused := len(set.kept), 0, len(parts)
	limit := func(int) int { return set.core.overlapLimit(set.settings, set.settings.masterTimeout) }
	overlapCalls(len(parts), limit, func(i int, yield func()) {
		if i > firstRefused {
			return
		}
		tried++
		ctx, cancel := context.WithCancelCause(set.waiting)
		defer cancel(nil)
		call := &overlapContext{Context: ctx, yield: func() {
			if yield(); i > firstRefused {
				cancel(errEarlierName)
			}
		}}
		parts[i].try(call, func() { firstRefused = min(firstRefused, i) })
		set.keep()
	})
	kept := len(set.kept) - before
	if kept >= len(parts) {
		return true
	}
	set.credit -= max(tried-kept, 0)
	var later []*Lock
	for i := kept; i < tried; i++ {
		if p := &parts[i]; p.lock != nil && !p.reentered {
			later, p.lock = append(later, p.lock), nil
		}
	}
	giveBack(set.waiting, later)
	return false
}

// keep keeps the locks before the first name that has none.
func (set *setAcquisition) keep() {
	for len(set.missing) > 0 && set.missing[0].lock != nil {
		p := &set.missing[0]
		set.kept, set.missing = append(set.kept, p.lock), set.missing[1:]
		if !p.reentered {
			set.granted = append(set.granted, p.lock)
		}
		set.credit += creditPerName
		p.lock.attach(set.waiting)
		if p.done != nil {
			p.done(p.lock.Token(), nil)
		}
	}
}

// abandon gives all locks back, and ends the traces of the missing names. err is nil after a panic.
func (set *setAcquisition) abandon(ctx context.Context, err error) {
	handles, granted := set.kept, set.granted
	for _, p := range set.missing {
		if p.lock == nil {
			continue
		}
		handles = append(handles, p.lock)
		if !p.reentered {
			granted = append(granted, p.lock)
		}
	}
	cancelHolds(granted) // the hold of an outer lock belongs to the work of its first caller
	releaseAll(ctx, handles)
	for _, p := range set.missing {
		if p.done != nil && err != nil {
			p.done(0, err)
		}
	}
}

// giveBack releases locks that the masters have granted, but that the caller never got.
func giveBack(ctx context.Context, locks []*Lock) {
	cancelHolds(locks)
	releaseAll(ctx, locks)
}

func cancelHolds(locks []*Lock) {
	for _, l := range locks {
		l.CancelMinHold()
	}
}

// A part is one name of a set.
type part struct {
	acquisition
	lock      *Lock
	reentered bool
	refusal   error              // of the last attempt in tryMany
	traced    bool               // trace.Acquiring was called
	done      func(Token, error) // its result, or nil
}

// begin starts an attempt or a wait. It returns an error if the call must end.
func (p *part) begin() error {
	p.start = p.settings.clock.Now()
	if f := p.settings.trace.Acquiring; f != nil && !p.traced {
		p.traced, p.done = true, f(p.ctx, p.name)
	}
	return p.interrupted()
}

// try makes one attempt, unless that would pass a waiter or end a gap. It calls refused as soon as it expects no lock.
func (p *part) try(ctx context.Context, refused func()) {
	defer func() {
		if p.lock == nil {
			refused()
		}
	}()
	p.refusal = nil
	if p.reentered || p.begin() != nil {
		return
	}
	if gap, owed := p.client.core.gapLeft(p.name, p.settings, p.start); gap > 0 || owed {
		return
	}
	q, free := p.client.queues.EnterIfFree(p.name, p.start, p.settings.exclusive())
	if !free {
		return
	}
	if q != nil {
		q.Inbox.Reset()
		defer p.settleQueue(q)
	}
	try, err := newAttempt(p.client, p.parent, p.name, "", p.settings)
	if err != nil {
		return // wait reports it
	}
	defer func() {
		if try.handle.Token() != 0 { // the lock was granted, even if trace.Granted panics
			p.lock = &try.handle
		}
	}()
	p.settings.kind.ask(ctx, try)
	if !decide(try.round, (*vote.Ballot).Won) {
		refused()
	}
	if _, err := try.finish(ctx); !errors.Is(err, errEarlierName) {
		p.refusal = err
	}
}

// settleQueue keeps the part at the front of its queue only if it has the lock.
func (p *part) settleQueue(q *queue.Queue) {
	if p.lock == nil {
		p.client.queues.Leave(q)
	} else {
		p.settings.kind.granted(q, p.lock.grant, "")
	}
}

// wait acquires the lock as Acquire does.
func (p *part) wait() (err error) {
	if p.reentered {
		return nil
	}
	if errors.Is(p.refusal, ErrHeld) { // without the pause, two callers with a short maximum wait could refuse each other
		p.settings.clock.Sleep(p.ctx, giveBackTrips*p.client.core.roundTrip()-p.settings.maxWait)
	}
	if err = p.begin(); err == nil {
		p.lock, err = p.settings.kind.wait(p.acquisition)
		p.noteRefusal(err)
	}
	if p.endedByContext(err) && !errors.Is(err, ErrHeld) {
		return withLastFailure(err, p.refusal)
	}
	return err
}
