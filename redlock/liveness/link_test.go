package liveness

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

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
	world   *world
	client  int
	master  int
	latency time.Duration // a packet takes from half of it to all of it
	fault   fault
}

func (l *link) Name() string { return fmt.Sprint("master ", l.master) }

func (l *link) Serve(q transport.Queue) {
	go func() {
		for batch, timeout := q.Take(); batch != nil; batch, timeout = q.Take() {
			replies := make(chan []transport.Call, 1)
			go l.carry(slices.Clone(batch), timeout, replies)
			select {
			case answered := <-replies:
				copy(batch, answered)
			case <-time.After(timeout):
				fail(batch, transport.TooLate(timeout))
			}
			q.Settle()
		}
	}()
}

func fail(batch []transport.Call, err error) []transport.Call {
	for i := range batch {
		batch[i].Reply = transport.Reply{Err: err}
	}
	return batch
}

func (l *link) delay() time.Duration { return l.latency/2 + l.world.upTo(l.latency/2) }

// carry takes a batch to the master, and the replies back.
func (l *link) carry(batch []transport.Call, timeout time.Duration, replies chan<- []transport.Call) {
	w := l.world
	w.mu.Lock()
	fault := l.fault
	w.mu.Unlock()
	time.Sleep(l.delay())
	switch fault {
	case refuses:
		replies <- fail(batch, errors.New("connection refused"))
		return
	case silent:
		return
	case late:
		time.Sleep(timeout + w.upTo(maxLateness))
	}
	w.mu.Lock()
	for i := range batch {
		batch[i].Reply = w.stores[l.master].Run(batch[i].Request, time.Now())
		r, reply := batch[i].Request, batch[i].Reply
		w.note("client %d, master %d: %v %s %q: %v, token %d, holder %q", l.client, l.master, r.Op, r.Name, r.Value, reply.Status, reply.Token, reply.Holder)
	}
	w.mu.Unlock()
	if fault != losesReply {
		time.Sleep(l.delay())
		replies <- batch
	}
}

// A subscription is the connection on which a master wakes a client.
type subscription struct {
	link    *link
	ctx     context.Context
	channel string
	notify  func(string)
}

func (l *link) Subscribe(ctx context.Context, channel string, notify func(string)) {
	time.AfterFunc(l.delay(), func() {
		l.world.mu.Lock()
		defer l.world.mu.Unlock()
		l.world.subscriptions = append(l.world.subscriptions, subscription{l, ctx, channel, notify})
		time.AfterFunc(l.delay(), func() { notify("") })
	})
}

// publish sends a message of a master. A link that refuses has lost its subscription. With another fault, only the message is lost.
func (w *world) publish(master int, channel, message string) (subscribed bool) {
	for _, s := range w.subscriptions {
		if s.link.master == master && s.channel == channel && s.ctx.Err() == nil && s.link.fault != refuses {
			w.note("client %d, master %d: message %q", s.link.client, master, message)
			if subscribed = true; s.link.fault == noFault {
				time.AfterFunc(s.link.delay(), func() { s.notify(message) })
			}
		}
	}
	return subscribed
}
