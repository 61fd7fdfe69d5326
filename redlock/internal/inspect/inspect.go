// Package inspect reads a lock's keys without writing anything, and decides when a lock that blocks
// callers should be read to see whether it is stuck. It returns plain replies, from which package
// redlock builds a Status. No grant depends on it.
package inspect

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock/internal/link"
)

// A Query describes what to read.
type Query struct {
	Name    string
	Quorum  int
	Timeout time.Duration // for each master

	// Slots is the number of slots to read at least. If ScanSlots is not 0, Read first looks for
	// further slots in use, up to that number.
	Slots, ScanSlots int

	// Down is optional. It holds an error for each master that is not to be asked, and nil for the others.
	Down []error
}

// A Snapshot holds the masters' replies about one lock.
type Snapshot struct {
	// Slots is the number of slots that were read.
	Slots int

	// Time is when the lock was read, by the masters' clocks if possible.
	Time time.Time

	// Down records, for each master, why it failed to reply, or nil.
	Down []error

	name    string
	replies map[string][]transport.Reply
}

// Keys holds one master's replies about a slot's keys, and about the lock's wait list. Only Lock has
// the key's remaining TTL.
type Keys struct{ Lock, Counter, Token, Waiters transport.Reply }

// Keys returns a master's replies about a slot.
func (s *Snapshot) Keys(master, slot int) Keys {
	key := transport.SlotKey(s.name, slot)
	return Keys{
		Lock:    s.replies[key][master],
		Counter: s.replies[transport.CounterKey(key)][master],
		Token:   s.replies[transport.TokenKey(key)][master],
		Waiters: s.replies[transport.WaitersKey(s.name)][master],
	}
}

// Read reads a lock's keys from all masters. A master that fails is not asked again, so it delays the
// call only once.
func Read(ctx context.Context, l *link.Link, q Query) *Snapshot {
	r := &reader{Query: q, link: l, down: make([]error, l.Masters.Len()), replies: map[string][]transport.Reply{}}
	copy(r.down, q.Down)
	slots := q.Slots
	if q.ScanSlots > 0 {
		slots = max(slots, r.lastSlot(ctx)+1)
	}
	requests := make([]transport.Request, 0, 1+3*slots)
	requests = append(requests, transport.ValueRequest(q.Name, transport.WaitersKey(q.Name)))
	for slot := range slots {
		key := transport.SlotKey(q.Name, slot)
		// Reading in this order ensures that a holder is never paired with an earlier holder's
		// token.
		requests = append(requests, transport.LookRequest(q.Name, key),
			transport.ValueRequest(q.Name, transport.CounterKey(key)),
			transport.ValueRequest(q.Name, transport.TokenKey(key)))
	}
	r.read(ctx, requests)
	return &Snapshot{Slots: slots, Time: r.time(), Down: r.down, name: q.Name, replies: r.replies}
}

// A reader holds the state of one call to Read.
type reader struct {
	Query
	link *link.Link

	// down records, for each master, why it failed to reply, or nil.
	down []error

	// replies maps each key that was read to the masters' replies.
	replies map[string][]transport.Reply
}

// read fetches keys from all masters in as few round trips as possible, and stores the results in
// r.replies.
func (r *reader) read(ctx context.Context, requests []transport.Request) {
	for i, replies := range r.ask(ctx, requests...) {
		r.replies[requests[i].Value] = replies
	}
}

// ask sends the requests to each master that has not failed yet. It returns the replies, indexed
// first by request and then by master. A master that fails to reply is recorded in r.down.
func (r *reader) ask(ctx context.Context, requests ...transport.Request) [][]transport.Reply {
	for i := range requests {
		requests[i].Timeout = r.Timeout
	}
	n := len(r.down)
	// Index i stands for request i/n to master i%n.
	replies := r.link.Masters.Gather(ctx, r.Timeout, len(requests)*n, func(i int, to transport.Receiver) {
		if err := cmp.Or(r.down[i%n], ctx.Err()); err != nil {
			to.Receive(i%n, transport.Reply{Err: err})
		} else {
			r.link.Masters.SendTo(i%n, &requests[i/n], to)
		}
	})
	for i, reply := range replies {
		if reply.Err != nil && !transport.IsAnswer(reply.Err) {
			r.down[i%n] = reply.Err
		}
	}
	return slices.Collect(slices.Chunk(replies, n))
}

// lastSlot returns the highest slot that has a key or a counter on any master, or 0. Looking at
// counters alone would miss a key without an expiry, which outlives its counter.
func (r *reader) lastSlot(ctx context.Context) (last int) {
	answered := 0
	for _, reply := range r.ask(ctx, transport.LastSlotRequest(r.Name, r.ScanSlots))[0] {
		if reply.Err == nil {
			answered++
			last = max(last, int(reply.Token))
		}
	}
	if answered < r.Quorum {
		return max(last, r.lastReadableSlot(ctx))
	}
	return last
}

// lastReadableSlot is the fallback for lastSlot when the Redis user is limited to GET or can read
// only some slots. It reads the slots in batches that quadruple in size, and stops once the last
// key in a batch is denied, because the masters record every denied command in their ACL LOG.
func (r *reader) lastReadableSlot(ctx context.Context) (last int) {
	const growth = 4
	for from, denied := 1, false; from < r.ScanSlots && !denied; from *= growth {
		var requests []transport.Request
		for slot := from; slot < min(from*growth, r.ScanSlots); slot++ {
			key := transport.SlotKey(r.Name, slot)
			requests = append(requests,
				transport.ValueRequest(r.Name, key), transport.ValueRequest(r.Name, transport.CounterKey(key)))
		}
		r.read(ctx, requests)
		for i := range requests {
			replies := r.replies[requests[i].Value]
			if slices.ContainsFunc(replies, func(reply transport.Reply) bool { return reply.Holder != "" }) {
				last = from + i/2 // each slot has two keys
			}
			denied = !slices.ContainsFunc(replies, func(reply transport.Reply) bool {
				return reply.Err == nil
			})
		}
	}
	return last
}

// time returns the median of the masters' clocks. With an even number of readings, the local clock
// breaks the tie between the middle two, since either could be wrong. If the client's Redis user is
// not allowed to read the masters' clocks, time returns the local time.
func (r *reader) time() time.Time {
	var times []int64
	for _, reply := range r.replies[r.Name] {
		if reply.Time > 0 {
			times = append(times, reply.Time)
		}
	}
	if len(times)%2 == 0 {
		times = append(times, r.link.Clock.Now().Wall.UnixMicro())
	}
	slices.Sort(times)
	return time.UnixMicro(times[len(times)/2])
}
