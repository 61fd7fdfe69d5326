package sim

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// send sets the deadline and transmits the request.
func (x *exchange) send(timeout time.Duration) {
	l := x.link
	w := l.client.world
	x.deadline = w.kernel.now + l.client.clock.real(timeout)
	x.transmit()
}

// transmit sends or resends the request without changing the deadline.
func (x *exchange) transmit() {
	l := x.link
	k := l.client.world.kernel
	var to *host
	if l.master != nil {
		to, x.boots = &l.master.host, l.master.boots
	}
	if l.loses(&l.loseRequest) {
		l.trace(false, 0)
		x.scheduleTimeout()
		return
	}
	d := l.delay(&l.lateRequest)
	l.trace(false, d)
	x.sendPacket(d, to, arriving)
	if k.now+d > x.deadline {
		x.scheduleTimeout()
	}
}

// sendPacket schedules delivery of the request or reply after d. An exchange has at most one packet
// in flight.
func (x *exchange) sendPacket(d time.Duration, to *host, stage leg) {
	x.packet = event{host: to, exchange: x, leg: stage, owned: true}
	x.link.client.world.kernel.send(d, &x.packet)
}

// scheduleTimeout schedules the client's timeout, at most once. It is called only if the reply may
// miss the deadline: a packet is lost or late, or the request has reached a hung master.
func (x *exchange) scheduleTimeout() {
	if x.timeoutSet || x.over {
		return
	}
	x.timeoutSet = true
	k := x.link.client.world.kernel
	k.schedule(x.deadline-k.now, event{host: &x.link.client.host, exchange: x, leg: late})
}

// proceed handles the arrival of a packet or the client's timeout.
func (x *exchange) proceed(stage leg) {
	switch {
	case stage == arriving:
		x.arrive()
	case !x.over:
		x.receive(stage)
	}
}

// arrive executes the request at the remote end and sends the reply. If the connection has died in
// the meantime, the request is not executed and the client gets an error.
func (x *exchange) arrive() {
	x.arrived = true
	l, next := x.link, returning
	switch m := l.master; {
	case m != nil && (m.down || m.boots != x.boots): // the connection died with the server
		next = refused
	case x.do != nil:
		x.do()
	default:
		now := m.wall()
		for i := range x.batch {
			x.batch[i].Reply = l.run(x.batch[i].Request, now)
		}
	}
	if t := l.client.world.trace; t != nil && l.master != nil {
		t.readKeys(l.master, l.client.name, "")
	}
	if x.over {
		return
	}
	if l.breaks && next == returning {
		l.breaks, next = false, broken
		l.broke++
	}
	if l.loses(&l.loseReply) {
		l.trace(true, 0)
		x.scheduleTimeout()
		return
	}
	k := l.client.world.kernel
	d := l.delay(&l.lateReply)
	l.trace(true, d)
	if k.now+d > x.deadline {
		x.scheduleTimeout()
	} else {
		x.sendPacket(d, &l.client.host, next)
	}
}

// receive delivers the reply, or an error, to the client. A master's reply counts as a step, and if
// a fault pauses the client at that step, delivery waits until it resumes. A raw command whose
// connection broke is sent again instead.
func (x *exchange) receive(stage leg) {
	c := x.link.client
	if stage != late && !x.counted && x.link.master != nil {
		x.counted = true
		c.step("answer")
		if c.stopped() {
			c.host.backlog = append(c.host.backlog, event{host: &c.host, exchange: x, leg: stage})
			return
		}
	}
	switch stage {
	case refused:
		x.err = errRefused
	case late:
		x.err = errSilent
	case broken:
		if x.do != nil { // the client library retries the command (go-redis #2985)
			x.arrived = false
			x.transmit()
			return
		}
		x.err = errBroken
	}
	x.over = true
	if x.do != nil {
		c.world.kernel.wakeNow(x.caller, x.waitID)
		return
	}
	x.settle()
}

// settle hands the replies to the queue and sends the next batch.
func (x *exchange) settle() {
	batch := x.batch
	if !x.arrived {
		x.batch = slices.Clone(batch) // the masters may still execute it
	}
	if x.err != nil {
		for i := range batch {
			batch[i].Reply = transport.Reply{Err: x.err}
		}
	}
	c := x.link.client
	if c.monitor != nil {
		for i := range batch {
			c.monitor.Replied(batch[i].Request, batch[i].Reply)
		}
	}
	if t := c.world.trace; t != nil {
		t.replied(c, batch)
	}
	// Settle runs client code, which may cancel a context.
	c.world.kernel.ran = true
	x.queue.Settle()
	if next, timeout := x.link.take(x.queue); next != nil {
		// Let the processes waiting for this reply run before the next step and its faults.
		c.world.kernel.after(0, &c.host, func() { next.begin(timeout) })
	}
}
