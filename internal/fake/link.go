package fake

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// A Link connects a client to a master and may delay or drop traffic. It does not support
// subscriptions, so waiters poll.
type Link struct {
	Master *Master

	// Run is called for each request that arrives. It may record the request, fail it, or forward
	// it to the master.
	Run func(*transport.Request) transport.Reply

	// Route returns the delays for a batch, given the client's timeout for that batch. If Route is
	// nil, batches are delivered instantly.
	Route func(timeout time.Duration) Trip
	Clock clock.Clock // times the delays
}

// A Trip specifies a batch's delay in each direction. A delay of [clock.Forever] drops the packet.
type Trip struct {
	There, Back time.Duration
}

// Name returns the master's name.
func (l *Link) Name() string { return l.Master.Name() }

// Serve delivers the requests in q. As long as there are no delays, it replies on the calling
// goroutine.
func (l *Link) Serve(q transport.Queue) {
	batch, timeout := q.Take()
	if batch == nil {
		return
	}
	var trip Trip
	if l.Route != nil {
		trip = l.Route(timeout)
	}
	settle := func() {
		q.Settle()
		l.Serve(q)
	}
	// Subtract rather than add, because a sum with clock.Forever would overflow.
	if inTime := trip.There <= timeout && trip.Back <= timeout-trip.There; inTime {
		l.after(trip.There, func() {
			l.arrive(batch)
			l.after(trip.Back, settle)
		})
		return
	}
	// The client times out, but the master still executes the requests if they arrive.
	late := slices.Clone(batch) // the queue reuses a settled batch
	l.after(trip.There, func() { l.arrive(late) })
	for i := range batch {
		batch[i].Reply = transport.Reply{Err: transport.TooLate(timeout)}
	}
	l.after(timeout, settle)
}

func (l *Link) arrive(batch []transport.Call) {
	for i := range batch {
		batch[i].Reply = l.Run(batch[i].Request)
	}
}

// after calls f once d has elapsed: synchronously if d is 0, and never if d is clock.Forever.
func (l *Link) after(d time.Duration, f func()) {
	switch d {
	case 0:
		f()
	case clock.Forever:
	default:
		l.Clock.AfterFunc(d, f)
	}
}
