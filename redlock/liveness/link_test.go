package liveness

import (
	"context"
	"errors"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A fault is what a link does to each batch.
type fault string

const (
	noFault    fault = "works"
	refuses    fault = "refuses" // the client gets an error at once
	silent     fault = "loses all packets"
	losesReply fault = "loses replies"
	late       fault = "delays requests" // until the client has given up
)

const maxLateness = 2 * time.Second

// A link leads from one client to one master.
type link struct {
	fake.Link
	world   *world
	client  int
	master  int
	latency time.Duration // a packet takes from half of it to all of it
	fault   fault
}

func newLink(c *client, master int, latency time.Duration) *link {
	l := &link{world: c.world, client: c.number, master: master, fault: noFault, latency: latency}
	l.Link = fake.Link{Master: c.world.masters[master], Run: l.run, Route: l.route, Clock: c}
	return l
}

// Serve takes the batch in another goroutine, as a real connection does.
func (l *link) Serve(q transport.Queue) { go l.Link.Serve(q) }

func (l *link) delay() time.Duration { return l.latency/2 + l.world.upTo(l.latency/2) }

func (l *link) route(timeout time.Duration) fake.Trip {
	l.world.mu.Lock()
	defer l.world.mu.Unlock()
	trip := fake.Trip{There: l.delay(), Back: l.delay()}
	switch l.fault {
	case refuses:
		trip.Back, trip.Refusal = 0, errors.New("connection refused")
	case silent:
		trip.There = clock.Forever
	case losesReply:
		trip.Back = clock.Forever
	case late:
		trip.There += timeout + l.world.upTo(maxLateness)
	}
	return trip
}

func (l *link) run(r *transport.Request) transport.Reply {
	w := l.world
	w.mu.Lock()
	defer w.mu.Unlock()
	reply := l.Master.Run(r)
	w.note("client %d, master %d: %v %s %q: %v, token %d, holder %q", l.client, l.master, r.Op, r.Name, r.Value, reply.Status, reply.Token, reply.Holder)
	return reply
}

func (l *link) Subscribe(ctx context.Context, channel string, notify func(string)) {
	time.AfterFunc(l.delay(), func() {
		l.world.mu.Lock()
		defer l.world.mu.Unlock()
		l.Master.AddSubscriber(ctx, channel, func(message string) bool { return l.send(message, notify) })
		time.AfterFunc(l.delay(), func() { notify("") })
	})
}

// send carries a message of the master. A link that refuses has lost its subscription. With another fault, only the message is lost.
func (l *link) send(message string, notify func(string)) (connected bool) {
	if l.fault == refuses {
		return false
	}
	l.world.note("client %d, master %d: message %q", l.client, l.master, message)
	if l.fault == noFault {
		time.AfterFunc(l.delay(), func() { notify(message) })
	}
	return true
}
