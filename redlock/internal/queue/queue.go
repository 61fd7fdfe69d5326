// Package queue orders the callers of one client that want the same lock, and passes the masters' messages to the first of them.
// It sends no request, and safety does not depend on it.
package queue

import (
	"cmp"
	"container/list"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/internal/checked"
	"github.com/quorumlock/quorumlock/redlock/internal/lease"
	"github.com/quorumlock/quorumlock/redlock/internal/timer"
)

// ErrHeld is the reason of a caller that has to wait. Package redlock describes it.
var ErrHeld = errors.New("held by another client")

// A Host is what the queues know of their client.
type Host interface {
	RoundTrip() time.Duration   // to a quorum of the masters
	Reservation() time.Duration // how long a client may need to take a lock that was handed over to it
	Linger() time.Duration      // how long an empty queue keeps its tenure
	HandOver(name string)       // wakes the next client, and does not block
}

// A Set has a queue for each lock that callers of this client have or wait for. Only the caller at the front sends requests. So the
// load on the masters does not grow with the number of callers, and the next caller gets the lock without a pause.
type Set struct {
	host     Host
	clock    clock.Clock
	lifetime context.Context
	need     int

	mu         checked.Mutex // also guards each queue
	byName     map[string]*Queue
	spare      []*Queue
	sweepTimer timer.Timer
}

// NewSet returns the queues of a client with this quorum. The lifetime ends when the client is closed.
func NewSet(lifetime context.Context, host Host, clock clock.Clock, need int) *Set {
	return &Set{host: host, clock: clock, lifetime: lifetime, need: need, byName: map[string]*Queue{}}
}

func (all *Set) closed() bool { return all.lifetime.Err() != nil }

const (
	// maxSpareQueues bounds the queues that are kept for reuse.
	maxSpareQueues = 256

	// sweepDelay is how long a lock may be held before its queue watches for the end of the lease. So short holds need no timer, and a
	// lock that is never released still frees its memory.
	sweepDelay = 500 * time.Millisecond
)

// A Queue exists while a caller is at its front. That caller stays there until it gives up, or its lease ends. If other clients wait for
// the lock, the queue lingers for a moment after that, so that a caller that comes back finds its tenure. A reader and the holder of a
// slot leave the queue as soon as they have the lock.
type Queue struct {
	name    string
	waiting list.List    // of *caller
	lease   *lease.Lease // of the caller at the front, once it has the lock
	slots   int16        // of the caller at the front
	lingers bool
	timer   timer.Timer // for the end of the lease, or of lingering
	tenure  tenure
	Inbox   Inbox // has its own mutex
}

// A Caller says what a caller wants.
type Caller struct {
	Since     clock.Reading // the start of its call
	Exclusive bool          // it wants an ordinary lock
	Follows   bool          // it is a reader that enters together with a reader before it
	Slots     int16         // of its lock, if that has several
}

// A caller waits in a queue.
type caller struct {
	Caller
	Pass
	signal  *clock.Signal
	atFront bool
}

// A Pass lets a caller ask the masters before it is at the front.
type Pass struct {
	Ticket  string // of a reader that has got the lock, if the caller may follow it
	Offered bool   // a slot was free a moment ago
	Slot    int16  // that one
}

// A Place is where a caller stands after its wait in a queue.
type Place struct {
	Pass
	Queue  *Queue        // nil if the caller did not reach the front
	Since  clock.Reading // when it did
	Reason error         // why it had to wait; nil if the queue was empty
	Taken  bool          // an attempt is in vain: this client has just handed the lock over, or was refused
}

// Enter waits until the caller is at the front of a lock's queue, the timeout passes, ctx ends, or the client is closed. A caller at the
// front must call Hold or Leave.
//
// The holder may be a caller of this client that hangs, and then no waiter polls the lock. So Enter calls remind when it begins to
// wait, and again after each time that remind returns.
func (all *Set) Enter(ctx context.Context, name string, timeout time.Duration, as Caller, remind func(waited time.Duration) time.Duration) Place {
	now := as.Since
	all.mu.Lock()
	q, empty := all.open(name, now)
	if empty {
		defer all.mu.Unlock()
		q.slots = as.Slots
		return Place{Queue: q, Since: now, Taken: q.tenure.handedOver}
	}
	c := &caller{Caller: as, signal: clock.NewSignal(all.clock)}
	defer c.signal.Free()
	element := q.insert(c)
	all.letSlotPass(q)
	unwatched := q.unwatched()
	all.mu.Unlock()
	all.watch(unwatched)
	all.await(ctx, c, timeout, remind)

	reason := q.Inbox.lastReason()
	all.mu.Lock()
	defer all.mu.Unlock()
	if reason == nil || q.lease != nil {
		reason = fmt.Errorf("redlock: acquire %q: %w: another caller in this process", name, ErrHeld)
	}
	if c.atFront { // even if ctx has ended: the first attempt returns that error, and the next caller is woken
		return Place{Pass: c.Pass, Queue: q, Since: all.clock.Now(), Reason: reason}
	}
	q.waiting.Remove(element)
	all.letSlotPass(q)
	return Place{Pass: c.Pass, Reason: reason}
}

// letSlotPass takes a holder from the front if the next caller wants a slot, because the holder has only the first. The caller holds mu.
func (all *Set) letSlotPass(q *Queue) {
	if next := q.waiting.Front(); q.lease != nil && next != nil && next.Value.(*caller).Slots > 0 {
		all.advance(q)
	}
}

// await waits for a caller's signal.
func (all *Set) await(ctx context.Context, c *caller, timeout time.Duration, remind func(time.Duration) time.Duration) {
	start := all.clock.Now()
	for waited := time.Duration(0); !all.closed(); waited = all.clock.Now().Since(start) {
		pause, left := remind(waited), timeout-waited
		if c.signal.Wait(ctx, min(pause, left)) || ctx.Err() != nil || left <= pause {
			return
		}
	}
}

// insert adds a caller in the order of arrival. So a caller that comes back after a refusal keeps its place.
func (q *Queue) insert(c *caller) *list.Element {
	for other := q.waiting.Back(); other != nil; other = other.Prev() {
		if other.Value.(*caller).Since.Boot <= c.Since.Boot {
			return q.waiting.InsertAfter(c, other)
		}
	}
	return q.waiting.PushFront(c)
}

// EnterIfFree reports whether the client knows of no holder and no waiter that comes first. If so, it puts an exclusive caller at the front
// of the queue, as Enter does. Other callers need no queue.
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

// open returns the queue of a lock. If it was empty, the caller is at its front. The caller holds mu.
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
	all.byName[name] = q
	return q, true
}

// Adopt puts a caller of TryAcquire that has got the lock at the front of an empty queue.
func (all *Set) Adopt(s *lease.Lease, now clock.Reading) {
	all.mu.Lock()
	q, empty := all.open(s.Name, now)
	all.mu.Unlock()
	if empty {
		q.Inbox.Reset()
		all.Hold(q, s, FromTry)
	}
}

// Hold keeps the caller at the front until its lease ends. If the caller has waited for other clients, a new tenure begins.
func (all *Set) Hold(q *Queue, s *lease.Lease, from Origin) {
	all.mu.Lock()
	if from == FromList || !q.tenure.owesWake {
		q.tenure.origin = from
	}
	q.lease, q.tenure.owesWake = s, false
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

// unwatched returns the lease at the front if no timer is set for its end.
func (q *Queue) unwatched() *lease.Lease {
	if q.timer != nil {
		return nil
	}
	return q.lease
}

// sweep watches all leases.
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

// watch lets the next caller go to the front when a lease expires. s may be nil.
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

// KeepsTenure reports whether the next holder is a caller in this process. Then the release does not wake another client.
func (all *Set) KeepsTenure(s *lease.Lease, now clock.Reading) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	q := all.byName[s.Name]
	return q != nil && q.lease == s && q.tenure.goesOn(now.Boot, q.nextContinuesTenure())
}

// EndTenure ends the tenure of a lease early. It returns how the tenure has begun, and whether other callers wait behind the lease.
func (all *Set) EndTenure(s *lease.Lease, now time.Duration) (from Origin, callersWait bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	q := all.byName[s.Name]
	if q == nil || q.lease != s {
		return FromTry, false
	}
	q.tenure.goesOn(now, false)
	return q.tenure.origin, q.waiting.Len() > 0
}

// nextContinuesTenure reports whether a caller waits that would go on with the tenure. One of several holders would leave the other clients asleep,
// although the lock has room for them.
func (q *Queue) nextContinuesTenure() bool {
	if q.waiting.Len() == 0 {
		return q.tenure.eager
	}
	return q.waiting.Front().Value.(*caller).Exclusive
}

// Ended lets the next caller try, because a lock is lost, or its release was sent.
func (all *Set) Ended(s *lease.Lease) {
	all.mu.Lock()
	q := all.byName[s.Name]
	atFront := q != nil && q.lease == s
	if atFront {
		all.advance(q)
	}
	all.mu.Unlock()
	if q != nil && !atFront {
		q.Inbox.Post(0, false)
	}
}

// Released stores that a release has returned, and has kept the tenure or has handed the lock over.
func (all *Set) Released(name string, handedOver bool) {
	now := all.clock.Now()
	all.mu.Lock()
	defer all.mu.Unlock()
	if q, empty := all.open(name, now); empty {
		q.tenure.released, q.tenure.handedOver = now.Boot, handedOver
		all.retire(q, q.tenure.owesWake || handedOver)
	}
}

// Leave removes the caller at the front.
func (all *Set) Leave(q *Queue) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.advance(q)
}

// advance lets the next caller go to the front. The caller holds mu.
func (all *Set) advance(q *Queue) {
	q.timer.Stop()
	q.lease, q.slots, q.tenure.handedOver = nil, 0, false
	if first := q.waiting.Front(); first != nil {
		c := q.waiting.Remove(first).(*caller)
		c.atFront, q.slots = true, c.Slots
		c.signal.Set()
		return
	}
	all.retire(q, q.tenure.owesWake && q.tenure.eager)
}

// retire removes an empty queue, at once or after it has lingered, and ends its tenure. The caller holds mu.
func (all *Set) retire(q *Queue, linger bool) {
	if q.lingers = linger && !all.closed(); q.lingers {
		q.timer = all.clock.AfterFunc(all.host.Linger(), func() {
			all.mu.Lock()
			defer all.mu.Unlock()
			if q.lingers {
				all.retire(q, false)
			}
		})
		return
	}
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

// inboxes returns the inbox of a lock if it has a queue. An empty name stands for all locks.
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

// Close ends every wait and every timer after the client has been closed.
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
			all.retire(q, false)
		}
	}
}
