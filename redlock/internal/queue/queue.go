// Package queue serializes a client's callers that want the same lock. Only the caller at the front
// of a lock's [Queue] talks to the masters. It stays there while it holds the lock, and the next
// caller moves up once the lease is no longer valid. This keeps the load on the masters independent
// of the number of callers.
//
// The client's [Subscriptions] deliver messages from the masters to the front caller's [Inbox]. See
// tenure.go for how long a client may pass a lock among its own callers while other clients wait,
// and multiholder.go for readers and slots.
//
// The package sends no lock requests itself, and safety does not depend on it.
package queue

import (
	"cmp"
	"container/list"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/internal/checked"
	"github.com/quorumlock/quorumlock/redlock/internal/lease"
	"github.com/quorumlock/quorumlock/redlock/internal/timer"
)

// A Host is the client that owns the queues.
type Host interface {
	// RoundTrip returns how long a majority of the masters takes to answer.
	RoundTrip() time.Duration

	// Reservation returns how long a client may need to acquire a lock that was handed over to it.
	Reservation() time.Duration

	// Linger returns how long an empty queue waits for its last caller to come back.
	Linger() time.Duration

	// HandOver asks the masters to wake the next client waiting for the named lock. It does not
	// block.
	HandOver(name string)
}

// A Set holds a client's queues, one for each lock that its callers hold or are waiting for.
type Set struct {
	host  Host
	clock clock.Clock

	// lifetime is canceled when the client is closed.
	lifetime context.Context

	// need is the quorum size.
	need int

	// mu guards the fields below and every Queue field except Inbox.
	mu checked.Mutex

	// byName maps lock names to their queues.
	byName map[string]*Queue

	// spare is a free list of queues, kept to avoid an allocation per lock.
	spare []*Queue

	// sweepTimer triggers the next sweep. It is nil if none is scheduled.
	sweepTimer timer.Timer
}

// NewSet returns an empty Set for a client whose quorum size is need. The lifetime context must be
// canceled when the client is closed.
func NewSet(lifetime context.Context, host Host, clock clock.Clock, need int) *Set {
	return &Set{host: host, clock: clock, lifetime: lifetime, need: need, byName: map[string]*Queue{}}
}

func (all *Set) closed() bool { return all.lifetime.Err() != nil }

const (
	// maxSpareQueues limits the number of queues kept for reuse.
	maxSpareQueues = 256

	// sweepDelay is how long a queue may postpone setting a timer for its holder's lease expiry.
	// The timer frees the queue if the lock is never released, but most locks are released before
	// sweepDelay elapses and never need one.
	sweepDelay = 500 * time.Millisecond
)

// A Queue holds a client's callers for a single lock. The front caller stays in place until it
// gives up or its lease is no longer valid, except that readers and slot holders leave as soon as
// they acquire the lock.
//
// A queue is normally removed when its last caller leaves. If the last release kept the lock for
// this client's callers (see [tenure]) or handed it to another client, the empty queue lingers
// briefly, so that a returning caller can tell whether an attempt is worthwhile.
type Queue struct {
	// name is the lock name.
	name string

	// waiting lists the callers behind the front, as *caller values in arrival order.
	waiting list.List

	// lease is the front caller's lease, or nil if it has not acquired the lock yet.
	lease *lease.Lease

	// slots is the front caller's Caller.Slots.
	slots int16

	// lingers is true while the queue is empty and awaiting removal.
	lingers bool

	// timer fires when the lease expires or the linger period is over.
	timer timer.Timer

	// tenure tracks how long this client has been passing the lock among its own callers.
	tenure tenure

	// outcome is the result of the latest request for the lock.
	outcome outcome

	// Inbox collects the masters' messages for the front caller.
	Inbox Inbox
}

// A Caller describes a caller entering a queue.
type Caller struct {
	// Since is when the call began. It determines the caller's position in the queue.
	Since clock.Reading

	// Exclusive is true if the caller wants an ordinary lock.
	Exclusive bool

	// Follows is true for a reader that may acquire the lock along with a reader ahead of it.
	Follows bool

	// Slots is the lock's slot count if the caller wants a slot, and 0 otherwise.
	Slots int16

	// Failure is the error of an attempt that the caller made before entering the queue, or nil.
	Failure error

	// AttemptTimeout is the longest that an attempt by this caller would wait for the masters.
	AttemptTimeout time.Duration
}

// A caller is the state of a [Caller] waiting behind the front of a queue.
type caller struct {
	Caller
	Pass

	// signal wakes the caller.
	signal *clock.Signal

	// atFront is true once the caller has moved to the front.
	atFront bool

	// awaitsOutcome is true if the caller has timed out and is only waiting to learn the reason.
	awaitsOutcome bool
}

// A Pass allows a reader, or a caller that wants a slot, to contact the masters without reaching
// the front of the queue. The zero value grants no such permission.
type Pass struct {
	// Ticket is the ticket that an earlier reader just used to acquire the lock, or "". The caller
	// may reuse it.
	Ticket string

	// Offered is true if Slot identifies a slot that was free a moment ago.
	Offered bool
	Slot    int16
}

// A Place is the result of waiting in a queue.
type Place struct {
	Pass

	// Queue is the queue that the caller now heads, or nil if the caller left without reaching the
	// front.
	Queue *Queue

	// Since is when the caller reached the front.
	Since clock.Reading

	// Reason explains why the caller had to wait. If the queue was empty, it is Caller.Failure.
	Reason error

	// Taken is true if an attempt would be pointless because this client just handed the lock over
	// or was just refused.
	Taken bool
}

// Enter adds a caller to the named lock's queue and blocks until the caller reaches the front or
// receives a [Pass]. It returns early if the timeout elapses, ctx is done or the client is closed.
// A caller that reaches the front must eventually call Hold, Leave, PassTicket or OfferSlots.
//
// While blocked, Enter calls remind with the time waited so far, starting at 0, and remind returns
// the delay until it should be called again. This lets the client notice that one of its own
// callers is stuck holding the lock, a case in which no waiter polls the masters.
func (all *Set) Enter(ctx context.Context, name string, timeout time.Duration, as Caller, remind func(waited time.Duration) time.Duration) Place {
	now := as.Since
	all.mu.Lock()
	q, empty := all.open(name, now)
	if as.Failure != nil && !q.outcome.known {
		q.setOutcome(q.outcome.asOf, as.Failure)
	}
	if empty {
		defer all.mu.Unlock()
		q.slots = as.Slots
		return Place{Queue: q, Since: now, Reason: as.Failure, Taken: q.tenure.handedOver}
	}
	c := &caller{Caller: as, signal: clock.NewSignal(all.clock)}
	defer c.signal.Free()
	element := q.insert(c)
	all.letSlotPass(q)
	unwatched := q.unwatched()
	all.mu.Unlock()
	all.watch(unwatched)
	all.await(ctx, c, timeout, remind)
	all.awaitOutcome(ctx, q, c)

	all.mu.Lock()
	defer all.mu.Unlock()
	if dequeued := !c.atFront && c.Pass != (Pass{}); dequeued {
		// Do not use q, which may have been reused for another lock by now.
		return Place{Pass: c.Pass, Reason: heldLocally(name)}
	}
	reason := q.reason(as.Failure)
	// Take the front even if ctx is done. The first attempt will return the context's error, and
	// the next caller will be woken.
	if c.atFront {
		return Place{Pass: c.Pass, Queue: q, Since: all.clock.Now(), Reason: reason}
	}
	q.waiting.Remove(element)
	all.letSlotPass(q)
	return Place{Reason: reason}
}

// letSlotPass advances the queue if the front caller holds an ordinary lock and the next caller
// wants a slot. An ordinary lock occupies only slot 0, so other slots may be free. Set.mu must be
// held.
func (all *Set) letSlotPass(q *Queue) {
	if next := q.waiting.Front(); q.lease != nil && next != nil && next.Value.(*caller).Slots > 0 {
		all.advance(q)
	}
}

// await blocks until c is signaled, the timeout elapses, ctx is done or the client is closed. It
// calls remind as described in [Set.Enter].
func (all *Set) await(ctx context.Context, c *caller, timeout time.Duration, remind func(time.Duration) time.Duration) {
	start := all.clock.Now()
	for waited := time.Duration(0); !all.closed(); waited = all.clock.Now().Since(start) {
		pause, left := remind(waited), timeout-waited
		if c.signal.Wait(ctx, min(pause, left)) || ctx.Err() != nil || left <= pause {
			return
		}
	}
}

// insert adds c to the queue in order of call start time, so that a caller that reenters after a
// refusal keeps its place.
func (q *Queue) insert(c *caller) *list.Element {
	for other := q.waiting.Back(); other != nil; other = other.Prev() {
		if other.Value.(*caller).Since.Boot <= c.Since.Boot {
			return q.waiting.InsertAfter(c, other)
		}
	}
	return q.waiting.PushFront(c)
}

// EnterIfFree reports whether the lock is free as far as this client knows: none of its callers
// holds the lock or waits for it, and the client has not just handed the lock over.
//
// If the lock is free and exclusive is true, EnterIfFree also puts the caller at the front of the
// queue and returns the queue. Readers and callers that want a slot need no queue, so front is nil
// for them.
func (all *Set) EnterIfFree(name string, now clock.Reading, exclusive bool) (front *Queue, free bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	q := all.byName[name]
	free = q == nil || q.lingers && !q.tenure.handedOver
	if free && exclusive {
		front, _ = all.open(name, now)
	}
	return front, free
}

// open returns the named lock's queue, creating it if necessary, and reports whether it was empty.
// If so, the new caller is now considered its front. Set.mu must be held.
func (all *Set) open(name string, now clock.Reading) (q *Queue, empty bool) {
	if q = all.byName[name]; q != nil {
		if empty = q.lingers; empty {
			q.timer.Stop()
			q.lingers, q.tenure.eager = false, now.Boot-q.tenure.released <= AtOnce
		}
		return q, empty
	}
	if n := len(all.spare); n > 0 {
		q, all.spare = all.spare[n-1], all.spare[:n-1]
	} else {
		q = &Queue{Inbox: Inbox{set: all}}
	}
	q.name, q.tenure = name, tenure{start: now.Boot}
	q.outcome = outcome{asOf: now.Boot}
	all.byName[name] = q
	return q, true
}

// Adopt puts a holder that bypassed the queue, such as a caller of TryAcquire, at the front. It
// does nothing if the queue is occupied.
func (all *Set) Adopt(s *lease.Lease, now clock.Reading) {
	all.mu.Lock()
	q, empty := all.open(s.Name, now)
	all.mu.Unlock()
	if empty {
		q.Inbox.Reset()
		all.Hold(q, s, FromTry)
	}
}

// Hold records that the front caller has acquired the lock. The caller stays at the front for as
// long as its lease is valid. If it waited in line behind other clients, a new [tenure] begins.
func (all *Set) Hold(q *Queue, s *lease.Lease, from Origin) {
	all.mu.Lock()
	if from == FromList || !q.tenure.owesWake {
		q.tenure.origin = from
	}
	q.lease, q.tenure.owesWake = s, false
	q.setOutcome(q.outcome.asOf, nil) // the grant may have been reported before the queue existed
	if from == FromList {
		q.tenure.start = all.clock.Now().Boot
	}
	all.letSlotPass(q)
	awaited := q.waiting.Len() > 0
	if all.sweepTimer == nil && !all.closed() {
		all.sweepTimer = all.clock.AfterFunc(sweepDelay, all.sweep)
	}
	all.mu.Unlock()
	if awaited {
		all.watch(s)
	}
}

// unwatched returns the front caller's lease if no expiry timer is set for it, and nil otherwise.
func (q *Queue) unwatched() *lease.Lease {
	if q.timer != nil {
		return nil
	}
	return q.lease
}

// sweep starts watching every lease whose queue has no expiry timer yet. See sweepDelay.
func (all *Set) sweep() {
	var leases []*lease.Lease
	all.mu.Lock()
	all.sweepTimer = nil
	for _, q := range all.byName {
		if s := q.unwatched(); s != nil {
			leases = append(leases, s)
		}
	}
	all.mu.Unlock()
	// Sort to keep simulations deterministic.
	slices.SortFunc(leases, func(a, b *lease.Lease) int { return cmp.Compare(a.Name, b.Name) })
	for _, s := range leases {
		all.watch(s)
	}
}

// watch ensures that the next caller moves to the front when the given lease expires. It checks
// again when its timer fires, since the lease may have been extended. A nil lease is ignored.
func (all *Set) watch(s *lease.Lease) {
	if s == nil {
		return
	}
	left := s.Left()
	if left == 0 {
		if !errors.Is(s.Err(), lease.ErrReleased) { // the next caller must not overtake the release
			all.Ended(s)
		}
		return
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	if q := all.byName[s.Name]; q != nil && q.lease == s && !all.closed() {
		q.timer.Stop()
		q.timer = all.clock.AfterFunc(left, func() { all.watch(s) })
	}
}

// KeepsTenure reports whether the client is keeping the lock for another of its own callers. It is
// called before a release is sent. If it returns true, the release must not wake another client;
// otherwise the client's [tenure] is over.
func (all *Set) KeepsTenure(s *lease.Lease, now clock.Reading) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	q := all.byName[s.Name]
	return q != nil && q.lease == s && q.tenure.noteRelease(now.Boot, q.nextContinuesTenure())
}

// EndTenure makes the release of the given lease the last of the current [tenure], even if the
// tenure has time left. It returns how the tenure's first caller acquired the lock and whether
// other callers are waiting.
func (all *Set) EndTenure(s *lease.Lease, now time.Duration) (from Origin, callersWait bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	q := all.byName[s.Name]
	if q == nil || q.lease != s {
		return FromTry, false
	}
	q.tenure.noteRelease(now, false)
	return q.tenure.origin, q.waiting.Len() > 0
}

// nextContinuesTenure reports whether there is a caller for which the client may keep the lock:
// either the next in the queue or, if the queue is empty, a holder that is expected back
// immediately.
//
// Readers and callers that want a slot do not qualify, because other clients would be left asleep
// even though they could share the lock.
func (q *Queue) nextContinuesTenure() bool {
	if q.waiting.Len() == 0 {
		return q.tenure.eager
	}
	return q.waiting.Front().Value.(*caller).Exclusive
}

// Ended notifies the queue that a lease has expired or been lost, or that its release has been
// sent. If the lease belongs to the front caller, the next caller moves up. Otherwise the front
// caller is woken, since the lock may now be free.
func (all *Set) Ended(s *lease.Lease) {
	released := s.Released()
	all.mu.Lock()
	q := all.byName[s.Name]
	atFront := q != nil && q.lease == s
	if atFront {
		if released { // the holder outlasted any outage that was reported meanwhile
			q.outcome.err = nil
		}
		all.advance(q)
	}
	all.mu.Unlock()
	if q != nil && !atFront {
		q.Inbox.Post(0, false)
	}
}

// Released records the result of a release once the masters have replied: either they handed the
// lock to another client (handedOver), or this client kept it for its own callers. An empty queue
// lingers briefly so that a returning caller can tell which.
func (all *Set) Released(name string, handedOver bool) {
	now := all.clock.Now()
	all.mu.Lock()
	defer all.mu.Unlock()
	if q, empty := all.open(name, now); empty {
		q.tenure.released, q.tenure.handedOver = now.Boot, handedOver
		all.retire(q, q.tenure.owesWake || handedOver)
	}
}

// Leave removes the front caller and lets the next one move up.
func (all *Set) Leave(q *Queue) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.advance(q)
}

// advance replaces the front caller with the next one, or retires the queue if there is none.
// Set.mu must be held.
func (all *Set) advance(q *Queue) {
	q.timer.Stop()
	q.lease, q.slots, q.tenure.handedOver = nil, 0, false
	if first := q.waiting.Front(); first != nil {
		c := q.waiting.Remove(first).(*caller)
		c.atFront, q.slots = true, c.Slots
		c.signal.Set()
		return
	}
	callerComesBack := q.tenure.owesWake && q.tenure.eager
	all.retire(q, callerComesBack)
}

// retire removes an empty queue. If linger is true, the removal is delayed by [Host].Linger and is
// called off if a caller arrives in the meantime. Set.mu must be held.
func (all *Set) retire(q *Queue, linger bool) {
	if !linger || all.closed() {
		all.remove(q)
		return
	}
	q.lingers = true
	q.timer = all.clock.AfterFunc(all.host.Linger(), func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		if q.lingers {
			all.remove(q)
		}
	})
}

// remove deletes an empty queue. If the last release kept the lock for a caller that never arrived,
// remove asks the masters to hand the lock over. Set.mu must be held.
func (all *Set) remove(q *Queue) {
	q.lingers = false
	q.timer.Stop()
	if q.tenure.owesWake {
		all.host.HandOver(q.name)
	}
	delete(all.byName, q.name)
	if len(all.spare) < maxSpareQueues {
		all.spare = append(all.spare, q)
	} else if len(all.byName) == 0 {
		all.byName = map[string]*Queue{} // maps never shrink
	}
}

// inboxes returns the named lock's inbox, or nil if the lock has no queue. If name is empty, it
// returns every inbox.
func (all *Set) inboxes(name string) (inboxes []*Inbox) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if q := all.byName[name]; q != nil {
		return []*Inbox{&q.Inbox}
	}
	if name == "" {
		for _, q := range all.byName {
			inboxes = append(inboxes, &q.Inbox)
		}
	}
	return inboxes
}

// Len returns the number of locks that have a queue.
func (all *Set) Len() int {
	all.mu.Lock()
	defer all.mu.Unlock()
	return len(all.byName)
}

// Waiting returns the number of callers behind the front of the named lock's queue.
func (all *Set) Waiting(name string) int {
	all.mu.Lock()
	defer all.mu.Unlock()
	if q := all.byName[name]; q != nil {
		return q.waiting.Len()
	}
	return 0
}

// Close wakes all waiting callers and stops all timers. The lifetime context must already be
// canceled.
func (all *Set) Close() {
	for _, in := range all.inboxes("") {
		in.Post(0, false)
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	all.sweepTimer.Stop()
	for _, q := range all.byName {
		q.timer.Stop()
		for element := q.waiting.Front(); element != nil; element = element.Next() {
			element.Value.(*caller).signal.Set()
		}
		if q.lingers {
			all.remove(q)
		}
	}
}
