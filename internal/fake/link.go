package fake

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A Link leads from a client to a master, and may delay or lose what it carries. It has no subscriptions, so waiters poll.
type Link struct {
	Master *Master

	// Run gets each request that arrives. It may record the request, fail it, or pass it on to the master.
	Run func(*transport.Request) transport.Reply

	// Route decides what happens to a batch for which the client waits until timeout. If it is nil, batches take no time.
	Route func(timeout time.Duration) Trip
	Clock clock.Clock // measures the trips
}

// A Trip is the way of one batch. A packet that takes clock.Forever is lost.
type Trip struct {
	There, Back time.Duration
}

func (l *Link) Name() string { return l.Master.Name() }

// Serve replies in the caller's goroutine as long as trips take no time.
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
	if inTime := trip.There <= timeout && trip.Back <= timeout-trip.There; inTime {
		l.after(trip.There, func() {
			l.arrive(batch)
			l.after(trip.Back, settle)
		})
		return
	}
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

func (l *Link) after(d time.Duration, f func()) {
	switch d {
	case 0:
		f()
	case clock.Forever:
	default:
		l.Clock.AfterFunc(d, f)
	}
}
