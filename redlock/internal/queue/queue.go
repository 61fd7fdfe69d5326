// Package queue orders the callers of one client that want the same lock. Of the callers in a lock's
// [Queue], only the one at the front talks to the masters. It stays at the front while it holds the
// lock, and the next caller moves up when its lease ends. So the load on the masters does not grow
// with the number of callers.
//
// The client's [Subscriptions] receive the masters' messages, and put them into the [Inbox] of the
// caller at the front. tenure.go decides how long a client may pass a lock among its own callers
// while other clients wait. multiholder.go has what differs for readers and slots.
//
// The package sends no request about a lock, and safety does not depend on it.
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

// A Host is the client to which the queues belong.
type Host interface {
	// RoundTrip returns how long a majority of the masters takes to answer.
	RoundTrip() time.Duration

	// Reservation returns how long a client may need to take a lock that was handed over to it.
	Reservation() time.Duration

	// Linger returns how long an empty queue waits for its last caller to come back.
	Linger() time.Duration

	// HandOver asks the masters to wake the next client that waits for a lock. It does not block.
	HandOver(name string)
}

// A Set has the queues of one client: one for each lock that a caller holds or waits for.
type Set struct {
	host  Host
	clock clock.Clock

	// lifetime ends when the client is closed.
	lifetime context.Context

	// need is the number of masters in a quorum.
	need int

	// mu guards the fields below, and all fields of each queue but its inbox.
	mu checked.Mutex

	// byName has the queue of each lock.
	byName map[string]*Queue

	// spare has queues that are no longer in use, so that the next lock needs no allocation.
	spare []*Queue

	// sweepTimer starts the next sweep. It is nil if none is planned.
	sweepTimer timer.Timer
}

// NewSet returns the queues for a client whose quorum is need masters. lifetime must end when the
// client is closed.
func NewSet(lifetime context.Context, host Host, clock clock.Clock, need int) *Set {
	return &Set{host: host, clock: clock, lifetime: lifetime, need: need, byName: map[string]*Queue{}}
}

func (all *Set) closed() bool { return all.lifetime.Err() != nil }

const (
	// maxSpareQueues bounds the queues that are kept for reuse.
	maxSpareQueues = 256

	// sweepDelay is how long a queue may put off setting the timer for the end of its holder's
	// lease. Most locks are released sooner, and so need no timer. The timer frees the queue of a
	// lock that is never released.
	sweepDelay = 500 * time.Millisecond
)

// A Queue has the callers of one client that want one lock. The caller at the front stays there
// until it gives up or its lease ends. But a reader or the holder of a slot leaves as soon as it has
// the lock.
//
// Usually a queue is removed when its last caller has left. But if the last release has kept the
// lock for this client's callers (see [tenure]), or has handed it to another client, the empty
// queue lingers for a moment. A caller that comes back then knows whether an attempt has a chance.
type Queue struct {
	// name is that of the lock.
	name string

	// waiting has a *caller for each caller behind the front, in the order of their arrival.
	waiting list.List

	// lease belongs to the caller at the front. It is nil until that caller has the lock.
	lease *lease.Lease

	// slots is the Caller.Slots of the caller at the front.
	slots int16

	// lingers is true while the queue has no callers, and is about to be removed.
	lingers bool

	// timer fires when the lease ends, or when the queue has lingered for long enough.
	timer timer.Timer

	// tenure says how long this client has been passing the lock among its own callers.
	tenure tenure

	// outcome is the result of the latest request for the lock.
	outcome outcome

	// Inbox has the masters' messages for the caller at the front.
	Inbox Inbox
}

// A Caller describes a caller that enters a queue.
type Caller struct {
	// Since is when the call began. It decides the caller's place in the queue.
	Since clock.Reading

	// Exclusive is true if the caller wants an ordinary lock.
	Exclusive bool

	// Follows is true for a reader that may take the lock together with a reader before it.
	Follows bool

	// Slots is the number of slots if the caller wants one of several, and otherwise 0.
	Slots int16

	// Failure is the error of an attempt that the caller made before entering the queue, or nil.
	Failure error

	// AttemptTimeout is the longest that an attempt by this caller would wait for the masters.
	AttemptTimeout time.Duration
}

// A caller is a [Caller] while it waits behind the front of a queue.
type caller struct {
	Caller
	Pass

	// signal ends the caller's wait.
	signal *clock.Signal

	// atFront is true once the caller has moved to the front.
	atFront bool

	// awaitsOutcome is true if the caller has timed out and is only waiting to learn the reason.
	awaitsOutcome bool
}

// A Pass lets a reader or a caller for a slot ask the masters without waiting for the front of the
// queue. The zero value allows nothing.
type Pass struct {
	// Ticket is the ticket with which an earlier reader has just got the lock, or "". The caller may
	// ask with the same ticket.
	Ticket string

	// Offered is true if a slot was free a moment ago, and Slot is that slot.
	Offered bool
	Slot    int16
}

// A Place is where a caller stands after its wait in a queue.
type Place struct {
	Pass

	// Queue is the queue at whose front the caller now is. It is nil if the caller has left the
	// queue without reaching the front.
	Queue *Queue

	// Since is when the caller reached the front.
	Since clock.Reading

	// Reason says why the caller had to wait. If the queue was empty, it is Caller.Failure.
	Reason error

	// Taken is true if an attempt would be in vain, because this client has just handed the lock
	// over or has just been refused.
	Taken bool
}

// Enter adds a caller to the queue of a lock, and waits until the caller is at the front or gets a
// [Pass]. The wait also ends when the timeout passes, ctx ends, or the client is closed. A caller
// that has reached the front must later call Hold, Leave, PassTicket or OfferSlots.
//
// While the caller waits, Enter calls remind with the length of the wait so far, beginning with 0.
// remind returns the time until its next call. The client uses remind to notice that one of its own
// callers hangs with the lock, because no waiter polls the masters in that case.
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
		return Place{Pass: c.Pass, Reason: heldLocally(name)} // q may belong to another lock by now
	}
	reason := q.reason(as.Failure)
	if c.atFront { // even if ctx has ended: the first attempt returns that error, and the next caller is woken
		return Place{Pass: c.Pass, Queue: q, Since: all.clock.Now(), Reason: reason}
	}
	q.waiting.Remove(element)
	all.letSlotPass(q)
	return Place{Reason: reason}
}

// letSlotPass moves the next caller to the front if that caller wants a slot, and the caller at the
// front holds an ordinary lock. An ordinary lock occupies only slot 0, so other slots may be free.
// The caller of letSlotPass holds mu.
func (all *Set) letSlotPass(q *Queue) {
	if next := q.waiting.Front(); q.lease != nil && next != nil && next.Value.(*caller).Slots > 0 {
		all.advance(q)
	}
}

// await waits until the caller's signal is set, the timeout passes, ctx ends, or the client is
// closed. It calls remind as [Set.Enter] describes.
func (all *Set) await(ctx context.Context, c *caller, timeout time.Duration, remind func(time.Duration) time.Duration) {
	start := all.clock.Now()
	for waited := time.Duration(0); !all.closed(); waited = all.clock.Now().Since(start) {
		pause, left := remind(waited), timeout-waited
		if c.signal.Wait(ctx, min(pause, left)) || ctx.Err() != nil || left <= pause {
			return
		}
	}
}

// insert adds a caller to the queue, which is ordered by the times at which the calls began. So a
// caller that comes back after a refusal keeps its place.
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
// queue, and returns that queue. A reader or a caller for a slot needs no queue, and gets nil.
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

// open returns the queue of a lock, and creates it if there is none. empty is true if the queue had
// no callers, and the new caller then counts as its front. The caller holds mu.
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

// Adopt puts a holder that has not waited in the queue, such as a caller of TryAcquire, at the
// front. It does nothing if the queue has other callers.
func (all *Set) Adopt(s *lease.Lease, now clock.Reading) {
	all.mu.Lock()
	q, empty := all.open(s.Name, now)
	all.mu.Unlock()
	if empty {
		q.Inbox.Reset()
		all.Hold(q, s, FromTry)
	}
}

// Hold records that the caller at the front has got the lock. That caller stays at the front until
// its lease ends. If the caller has waited in line behind other clients, a new [tenure] begins.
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

// unwatched returns the lease of the holder at the front if no timer is set for its end, and
// otherwise nil.
func (q *Queue) unwatched() *lease.Lease {
	if q.timer != nil {
		return nil
	}
	return q.lease
}

// sweep calls watch for each holder at the front of a queue that has no timer for the end of its
// lease yet. See sweepDelay.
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
	slices.SortFunc(leases, func(a, b *lease.Lease) int { return cmp.Compare(a.Name, b.Name) }) // a simulation must be repeatable
	for _, s := range leases {
		all.watch(s)
	}
}

// watch makes sure that the next caller moves to the front when a lease expires. It sets a timer,
// and runs again when that timer fires, because the holder may have extended the lease. s may be
// nil.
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

// KeepsTenure runs before a release is sent, and reports whether the client keeps the lock for
// another of its own callers. If so, the release must not wake another client. If not, the client's
// [tenure] ends.
func (all *Set) KeepsTenure(s *lease.Lease, now clock.Reading) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	q := all.byName[s.Name]
	return q != nil && q.lease == s && q.tenure.noteRelease(now.Boot, q.nextContinuesTenure())
}

// EndTenure makes the client stop passing the lock among its own callers with the release of this
// lease, even if its [tenure] has time left. It returns how the first caller of the tenure got the
// lock, and whether more callers wait for the lock.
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

// nextContinuesTenure reports whether the client has another caller for which it may keep the lock.
// That is the next caller in the queue, or the holder itself if the queue is empty and the holder
// is expected back at once.
//
// A reader or a caller for a slot does not count. The other clients would stay asleep, although the
// lock would have room for them.
func (q *Queue) nextContinuesTenure() bool {
	if q.waiting.Len() == 0 {
		return q.tenure.eager
	}
	return q.waiting.Front().Value.(*caller).Exclusive
}

// Ended tells the queue that a lease is lost, or that its release has been sent. If the lease's
// holder is at the front, the next caller moves up. Otherwise Ended wakes the caller at the front,
// because the lock may be free now.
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

// Released records what a release has done, after the masters have answered it. Either they have
// handed the lock to another client (handedOver), or this client has kept the lock for its own
// callers. If the queue is empty, it lingers for a moment, so that a caller that comes back learns
// which has happened.
func (all *Set) Released(name string, handedOver bool) {
	now := all.clock.Now()
	all.mu.Lock()
	defer all.mu.Unlock()
	if q, empty := all.open(name, now); empty {
		q.tenure.released, q.tenure.handedOver = now.Boot, handedOver
		all.retire(q, q.tenure.owesWake || handedOver)
	}
}

// Leave removes the caller at the front, and lets the next caller move up.
func (all *Set) Leave(q *Queue) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.advance(q)
}

// advance replaces the caller at the front with the next one. If there is none, it retires the
// queue. The caller holds mu.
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

// retire removes a queue that has become empty. If linger is true, it does so only after
// [Host].Linger, and only if no new caller has arrived by then. The caller of retire holds mu.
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

// remove deletes an empty queue. If the last release has kept the lock for a caller that never came,
// remove asks the masters to hand the lock over. The caller holds mu.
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
		all.byName = map[string]*Queue{} // a map does not shrink
	}
}

// inboxes returns the inbox of a lock, or nothing if the lock has no queue. For the name "", it
// returns the inboxes of all locks.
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

// Len returns how many locks have a queue.
func (all *Set) Len() int {
	all.mu.Lock()
	defer all.mu.Unlock()
	return len(all.byName)
}

// Waiting returns how many callers wait behind the front of a lock's queue.
func (all *Set) Waiting(name string) int {
	all.mu.Lock()
	defer all.mu.Unlock()
	if q := all.byName[name]; q != nil {
		return q.waiting.Len()
	}
	return 0
}

// Close wakes all waiting callers and stops all timers. The client's lifetime must have ended before.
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
