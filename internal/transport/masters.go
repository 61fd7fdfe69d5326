package transport

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/checked"
)

// Masters sends a client's requests to its masters, queuing them separately for each. It is safe
// for concurrent use.
type Masters struct {
	// queues holds each master's main queue.
	queues []queue

	// routers holds each master's router, which picks the queue for a call.
	routers []router

	// clock measures request timeouts.
	clock clock.Clock

	// time estimates the masters' wall clocks.
	time masterTime

	// lastLifetimes caches the previous request's [lifetimes], since they rarely change.
	lastLifetimes atomic.Pointer[lifetimes]

	// smallPool is true if some master has only one [lane] for [Request.Slow] requests.
	smallPool bool
}

// A startedMaster is a simulated master. The startup check cannot run against it, so it supplies
// the time that the check would have read. The zero time simulates a client that has not been
// started.
type startedMaster interface{ TimeAtStart() time.Time }

// NewMasters returns a Masters that sends to the given masters and uses c to measure timeouts.
func NewMasters(masters []Master, c clock.Clock) *Masters {
	m := &Masters{clock: c, queues: make([]queue, len(masters)), routers: make([]router, len(masters))}
	m.time.offsets = make([]int64, len(masters))
	m.time.trustedUntil = make([]time.Duration, len(masters))
	for i, master := range masters {
		q := &m.queues[i]
		q.index = i
		q.clock = c
		q.time = &m.time
		q.pacer.masters = len(masters)
		q.latency, q.failures = new(atomic.Int64), new(failureStreak)
		m.routers[i].mainQueue = q
		m.routers[i].shards = shardsOf(master)
		m.smallPool = m.smallPool || slowLanes(master) <= 1
		if started, ok := master.(startedMaster); ok && !started.TimeAtStart().IsZero() {
			m.SetTime(i, started.TimeAtStart())
		}
		if server, ok := master.(*Redis); ok {
			q.setLanes(server.forLanes()...)
		} else {
			q.setLanes(master)
		}
	}
	return m
}

// Len returns the number of masters.
func (m *Masters) Len() int { return len(m.queues) }

// Name returns the name of the master with the given index.
func (m *Masters) Name(master int) string { return m.queues[master].lanes[0].master.Name() }

// HasSmallPool reports whether any master's go-redis pool is limited to fewer than four
// connections. That leaves only one connection for [Request.Slow] requests, so a single lost
// request blocks all those behind it.
func (m *Masters) HasSmallPool() bool { return m.smallPool }

// Latency returns how long a master took to answer its last batch of ordinary requests, or 0 if
// that batch failed.
func (m *Masters) Latency(master int) time.Duration {
	return time.Duration(m.queues[master].latency.Load())
}

// Send enqueues r for every master and returns immediately. The receiver gets one reply per master.
// If a master does not answer, its reply is an error, delivered after the request's timeout or
// slightly later if the request was queued behind another batch.
//
// Each master receives the requests for a given lock in the order they were sent, except for
// [Request.Slow] and [OpLook] requests, which use separate queues.
func (m *Masters) Send(r *Request, to Receiver) { m.SendWithMinUptimes(r, to, nil) }

// SendWithMinUptimes is like Send, but raises [Request.MinUptime] for each master to the value at
// its index in minUptimes, which may be nil.
func (m *Masters) SendWithMinUptimes(r *Request, to Receiver, minUptimes []time.Duration) {
	now := m.clock.Now().Boot
	if firstSend := r.action == ""; firstSend && r.Op == OpAcquire {
		r.Bound = m.time.earliest(r.Token, now)
	}
	m.prepare(r)
	for i := range m.queues {
		request := r
		if minUptimes != nil && minUptimes[i] > r.MinUptime {
			request = new(*r)
			request.Uptime, request.MinUptime, request.arguments = true, minUptimes[i], arguments{}
			m.prepare(request)
		}
		m.routers[i].add(Call{Request: request, receiver: to, deadline: now + r.Timeout}, now)
	}
}

// SendTo is like Send but sends to a single master.
func (m *Masters) SendTo(master int, r *Request, to Receiver) {
	m.prepare(r)
	now := m.clock.Now().Boot
	m.routers[master].add(Call{Request: r, receiver: to, deadline: now + r.Timeout}, now)
}

// Ask sends a request to one master and waits for the reply.
func (m *Masters) Ask(ctx context.Context, master int, r Request) Reply {
	return m.Gather(ctx, r.Timeout, 1, func(_ int, to Receiver) { m.SendTo(master, &r, to) })[0]
}

// Gather calls send n times and returns the n replies in the same order. Each call must send one
// request to one master, using the receiver it is given. Gather returns once all replies have
// arrived, the timeout elapses or ctx is done. Missing replies are reported as errors matching
// os.ErrDeadlineExceeded.
func (m *Masters) Gather(ctx context.Context, timeout time.Duration, n int, send func(i int, to Receiver)) []Reply {
	return m.GatherUntil(ctx, timeout, n, send, nil)
}

// GatherUntil is like Gather, but also returns once the replies so far are enough, unless that function is nil. It
// must not block.
func (m *Masters) GatherUntil(ctx context.Context, timeout time.Duration, n int, send func(i int, to Receiver), enough func([]Reply) bool) []Reply {
	unanswered := slices.Repeat([]Reply{{Err: TooLate(timeout)}}, n)
	g := &collector{signal: clock.NewSignal(m.clock), replies: unanswered, missing: n, enough: enough}
	for i := range n {
		send(i, receiverFunc(func(reply Reply) { g.receive(i, reply) }))
	}
	if n > 0 {
		g.signal.Wait(ctx, timeout)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.replies)
}

// A collector accumulates the replies for a call to [Masters.Gather].
type collector struct {
	// signal wakes Gather when it has enough replies.
	signal *clock.Signal

	enough func([]Reply) bool

	// mu guards the fields below.
	mu checked.Mutex

	// replies holds the reply to each request, or a timeout error until it arrives.
	replies []Reply

	// missing counts the replies that have not arrived yet.
	missing int
}

func (g *collector) receive(i int, reply Reply) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.replies[i] = reply
	g.missing--
	if g.missing == 0 || g.enough != nil && g.enough(g.replies) {
		g.signal.Set()
	}
}

// A receiverFunc is a [Receiver] that ignores which master replied.
type receiverFunc func(Reply)

func (f receiverFunc) Receive(_ int, reply Reply) { f(reply) }
