package redlock

import (
	"context"
	"errors"
	"fmt"

	"github.com/quorumlock/quorumlock/redlock/internal/lease"
	"github.com/quorumlock/quorumlock/redlock/internal/queue"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
)

// AcquireAll works through its sorted names from the first to the last. Suppose that it wants the
// locks a to e, and that another client holds c:
//
//	try a b c d e  The attempts share their round trips. All but c are granted.
//	keep a b       These locks come before the first refusal.
//	give back d e  The holder of c may want them next.
//	wait for c     The call waits as Acquire does.
//	try d e        The same begins again with the remaining names.
//
// So a call never waits for a name while it has a later one, and two calls cannot wait for each other.
const (
	// creditPerName limits the wasted attempts of AcquireAll, which are those whose lock the call
	// does not keep. A call may waste this many attempts for each of its names, and earns as many
	// again for each lock that it keeps. So the load grows with the number of names, and not with
	// its square.
	creditPerName = 2

	// giveBackTrips is how many round trips another caller of AcquireAll needs to give back the
	// locks that it cannot keep.
	giveBackTrips = 4
)

// errEarlierName cancels an attempt of AcquireAll after an earlier name was refused. The call would
// have to give the later lock back anyway, before it waits for the earlier one.
var errEarlierName = errors.New("an earlier name of AcquireAll was refused")

// A setAcquisition is one call of AcquireAll. It needs no mutex, because only one of the call's
// coroutines runs at a time.
type setAcquisition struct {
	core     *core
	settings *settings

	// waiting is the context of all attempts and waits. It ends with the caller's context, and as
	// soon as a kept lock ends.
	waiting *lease.Context

	// kept has the locks of the first names, in their order. The call keeps them unless it fails.
	kept []*Lock

	// granted has those of the kept locks that the masters have granted to this call. The others are
	// further handles of locks that the caller already had ([WithReentrant]).
	granted []*Lock

	// missing has the names after those of the kept locks.
	missing []setMember

	// credit is how many attempts the call may still waste, see creditPerName.
	credit int
}

// acquireSet acquires the locks with these sorted names, or none of them.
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
		set.missing = append(set.missing, setMember{acquisition: a, lock: l, reentered: l != nil})
	}
	if err := set.acquireMissing(ctx, names); err != nil {
		return nil, err
	}
	if s.minHold > 0 {
		if err := placeHolds(ctx, set.granted); err != nil {
			return nil, errors.Join(err, firstError(set.kept)) // a lease may have ended meanwhile
		}
	}
	return newLocks(parent, set.kept), nil
}

// acquireMissing acquires the locks of the missing names, until all locks are in set.kept. It
// returns an error if the call cannot get a lock, or if a lock in set.kept ends meanwhile.
func (set *setAcquisition) acquireMissing(ctx context.Context, names []string) error {
	for len(set.missing) > 0 {
		err := set.advance()
		lost := firstError(set.kept)
		switch {
		case err != nil && (lost == nil || ctx.Err() != nil):
			return err
		case lost != nil: // the loss has also ended the wait, so it is the better reason
			name := names[min(len(set.kept), len(names)-1)]
			return fmt.Errorf("redlock: acquire %q and others: lost while waiting: %w", name, lost)
		}
	}
	return nil
}

// advance acquires the lock of at least the first missing name, or returns an error. It tries as
// many names at once as set.credit allows. If one of them is refused, advance waits for that name.
func (set *setAcquisition) advance() error {
	n := min(len(set.missing), set.credit)
	if n > 1 && set.tryMany(set.missing[:n]) {
		return nil
	}
	err := set.missing[0].wait()
	set.keep()
	return err
}

// tryMany tries the first missing names, and reports whether the call has kept all of their locks.
// If not, it gives back the locks that come after the first refusal.
func (set *setAcquisition) tryMany(members []setMember) bool {
	before := len(set.kept)
	tried := set.tryUntilRefused(members)
	kept := len(set.kept) - before
	if kept >= len(members) {
		return true
	}
	wasted := members[min(kept, tried):tried]
	set.credit -= len(wasted)
	var later []*Lock
	for i := range wasted {
		if m := &wasted[i]; m.wasGranted() {
			later, m.lock = append(later, m.lock), nil
		}
	}
	giveBack(set.waiting, later)
	return false
}

// tryUntilRefused makes one attempt for each part, and lets the attempts overlap. Once a name is
// refused, it starts no attempt for a later name, and cancels those that are open. It returns how
// many parts it has tried.
func (set *setAcquisition) tryUntilRefused(members []setMember) (tried int) {
	firstRefused := len(members)
	limit := func(int) int { return set.core.overlapLimit(set.settings, set.settings.masterTimeout) }
	overlapCalls(len(members), limit, func(i int, yield func()) {
		if i > firstRefused {
			return
		}
		tried++
		ctx, cancel := context.WithCancelCause(set.waiting)
		defer cancel(nil)
		call := &overlapContext{Context: ctx, yield: func() {
			yield()
			if i > firstRefused {
				cancel(errEarlierName)
			}
		}}
		members[i].try(call, func() { firstRefused = min(firstRefused, i) })
		set.keep()
	})
	return tried
}

// keep moves the locks at the start of set.missing to set.kept. It stops at the first name that has
// no lock yet.
func (set *setAcquisition) keep() {
	for len(set.missing) > 0 && set.missing[0].lock != nil {
		m := &set.missing[0]
		set.kept, set.missing = append(set.kept, m.lock), set.missing[1:]
		if m.wasGranted() {
			set.granted = append(set.granted, m.lock)
		}
		set.credit += creditPerName
		m.lock.attach(set.waiting)
		if m.traceDone != nil {
			m.traceDone(m.lock.Token(), nil)
		}
	}
}

// abandon ends a call that has failed. It releases all locks of the call, and reports err to the
// traces of the missing names. After a panic, err is nil and the traces get no report.
func (set *setAcquisition) abandon(ctx context.Context, err error) {
	handles, granted := set.kept, set.granted
	for _, m := range set.missing {
		if m.lock != nil {
			handles = append(handles, m.lock)
		}
		if m.wasGranted() {
			granted = append(granted, m.lock)
		}
	}
	cancelHolds(granted) // the hold of an outer lock belongs to the work of its first caller
	releaseAll(ctx, handles)
	for _, m := range set.missing {
		if m.traceDone != nil && err != nil {
			m.traceDone(0, err)
		}
	}
}

// giveBack releases locks that the masters have granted, but that the caller never got. No work has
// begun, so the locks keep no minimum hold.
func giveBack(ctx context.Context, locks []*Lock) {
	cancelHolds(locks)
	releaseAll(ctx, locks)
}

// cancelHolds cancels the minimum hold of each lock, so that the next release frees the lock at
// once.
func cancelHolds(locks []*Lock) {
	for _, l := range locks {
		l.CancelMinHold()
	}
}

// A setMember is the acquisition of one name in a call of AcquireAll.
type setMember struct {
	acquisition

	// lock is nil until the call has the lock, and again after the call has given it back.
	lock *Lock

	// reentered is true if lock is a further handle of a lock that the caller already had.
	reentered bool

	// refusal says why the last call of try has failed. It is nil if try has made no attempt, or if
	// its attempt was canceled because of an earlier name.
	refusal error

	// traced is true once the part has called [Trace].Acquiring, which it does only once.
	traced bool

	// traceDone is the function that Acquiring has returned, or nil. It gets the result for this name.
	traceDone func(Token, error)
}

// wasGranted reports whether the part has a lock that the masters have granted to this call.
func (m *setMember) wasGranted() bool { return m.lock != nil && !m.reentered }

// begin runs before each attempt or wait of a part. It restarts the time that [WithMaxWait] allows,
// and returns an error if the context has ended or the client is closed.
func (m *setMember) begin() error {
	m.start = m.settings.clock.Now()
	if f := m.settings.trace.Acquiring; f != nil && !m.traced {
		m.traced, m.traceDone = true, f(m.ctx, m.name)
	}
	return m.interrupted()
}

// try makes one attempt for the part's lock. It makes none if another caller comes first, or if the
// client is leaving the lock to other clients for a moment (gap.go).
//
// try calls refused as soon as it knows that it will not get the lock, and may call refused twice.
func (m *setMember) try(ctx context.Context, refused func()) {
	defer func() {
		if m.lock == nil {
			refused()
		}
	}()
	m.refusal = nil
	if m.reentered || m.begin() != nil {
		return
	}
	if gap, owesHandover := m.client.core.gapLeft(m.name, m.settings, m.start); gap > 0 || owesHandover {
		return
	}
	q, free := m.client.queues.EnterIfFree(m.name, m.start, m.settings.exclusive())
	if !free {
		return
	}
	if q != nil {
		q.Inbox.Reset()
		defer m.settleQueue(q)
	}
	m.askOnce(ctx, refused)
}

// askOnce makes a single attempt, and stores the lock or the error in the part. If the first round
// gets no quorum, askOnce calls refused at once, so that AcquireAll starts no further attempts
// while this one deletes its keys.
func (m *setMember) askOnce(ctx context.Context, refused func()) {
	try, err := newAttempt(m.client, m.parent, m.name, "", m.settings)
	if err != nil {
		return // wait makes another attempt, and reports the error
	}
	defer func() {
		if try.handle.Token() != 0 { // the lock was granted, even if trace.Granted panics
			m.lock = &try.handle
		}
	}()
	m.settings.kind.ask(ctx, try)
	if !decide(try.round, (*vote.Ballot).Won) {
		refused()
	}
	if _, err := try.finish(ctx); !errors.Is(err, errEarlierName) {
		m.refusal = err
	}
}

// settleQueue updates the lock's queue after the part has made its attempt from the front of that
// queue. Without the lock, the part leaves the queue. With the lock, the queue treats the part like
// any other holder.
func (m *setMember) settleQueue(q *queue.Queue) {
	if m.lock == nil {
		m.client.queues.Leave(q)
	} else {
		m.settings.kind.granted(q, m.lock.grant, "")
	}
}

// wait acquires the part's lock as Acquire does.
func (m *setMember) wait() (err error) {
	if m.reentered {
		return nil
	}
	if errors.Is(m.refusal, ErrHeld) {
		// The holder may be another call of AcquireAll that is about to give this lock back. If the
		// maximum wait is too short for that, the two calls could refuse each other. So first sleep
		// for the time that the maximum wait lacks.
		m.client.core.sleep(m.ctx, giveBackTrips*m.client.core.roundTrip()-m.settings.maxWait)
	}
	if err = m.begin(); err == nil {
		m.lock, err = m.settings.kind.wait(m.acquisition)
		m.noteRefusal(err)
	}
	return m.withReason(err, m.refusal)
}
