package sim

import (
	"context"
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// The network delays each packet by latency, and by up to jitter more.
const (
	latency = 500 * time.Microsecond
	jitter  = time.Millisecond
)

// A link leads from a client to a master, or to the resource. It is the client's [transport.Master].
//
// After a timeout, the client abandons the connection and uses another one, as go-redis does. So a late request may arrive after newer
// ones.
type link struct {
	client *client
	master *master // nil: the resource

	distance     time.Duration // each packet takes this much longer
	jitter       time.Duration // and up to this much more
	stalledUntil time.Duration // no packet leaves before
	cut          bool
	drops        int           // cuts that will end
	lateRequest  time.Duration // the next request is delayed by this
	lateReply    time.Duration
	loseRequest  bool // the next request is lost
	loseReply    bool
	breaks       bool // the connection breaks under the next reply
	broke        int  // how often that has happened

	auditor Auditor // may be nil
}

// An exchange is a batch of requests, or a call, and its reply.
type exchange struct {
	link   *link
	packet event // on its way
	queue  transport.Queue
	batch  []transport.Call // belongs to the queue until settle

	do     func() // instead of a batch
	caller *process
	wakes  int // of the caller
	err    error

	boots    int           // of the master when the request was sent
	deadline time.Duration // when the client gives up
	givesUp  bool          // the timeout is planned
	arrived  bool          // the request has reached the other end
	counted  bool          // as a step of the client
	over     bool          // the client has a reply, or has given up
}

// A leg is the progress of an exchange.
type leg uint8

const (
	arriving  leg = iota // the request reaches the other end
	returning            // the reply reaches the client
	refused              // the client learns that there is no connection
	broken               // the client learns that the connection broke under the reply
	late                 // the client gives up
)

var (
	errSilent  = fmt.Errorf("no reply: %w", os.ErrDeadlineExceeded)
	errRefused = fmt.Errorf("dial: %w", syscall.ECONNREFUSED)
	errBroken  = fmt.Errorf("read: %w", syscall.ECONNRESET)
)

// exchange returns a new exchange. Late packets may still belong to the old ones, so only the next run reuses them.
func (l *link) exchange() *exchange {
	w := l.client.world
	if w.exchanged == len(w.exchanges) {
		w.exchanges = append(w.exchanges, new(exchange))
	}
	x := w.exchanges[w.exchanged]
	w.exchanged++
	*x = exchange{link: l}
	return x
}

// Name implements [transport.Master].
func (l *link) Name() string { return l.master.name }

// TimeAtStart makes the client begin like one from redlock.Connect, which knows the masters' time. But
// if the plan sets the client's clock, it begins like one from redlock.New, which is the harder case.
func (l *link) TimeAtStart() time.Time {
	for _, f := range l.client.world.plan.Faults {
		if f.Client == l.client.name && f.setsClientClock() {
			return time.Time{}
		}
	}
	return l.master.wall()
}

// Serve implements [transport.Master].
func (l *link) Serve(q transport.Queue) {
	if l.client.stopped() {
		l.client.later(func() { l.Serve(q) })
		return
	}
	if x, timeout := l.take(q); x != nil {
		x.begin(timeout)
	}
}

// take takes the next batch, if requests wait.
func (l *link) take(q transport.Queue) (*exchange, time.Duration) {
	batch, timeout := q.Take()
	if batch == nil {
		return nil, 0
	}
	x := l.exchange()
	x.queue, x.batch = q, batch
	if monitor := l.client.monitor; monitor != nil {
		for i := range batch {
			monitor.Sent(batch[i].Request)
		}
	}
	return x, timeout
}

// begin counts the step of sending a batch, and sends it.
func (x *exchange) begin(timeout time.Duration) {
	c := x.link.client
	if r := x.batch[0].Request; r != c.lastRequest { // one step for all masters
		c.lastRequest = r
		c.step(r.Op.String())
		if c.stopped() {
			c.later(func() { x.send(timeout) })
			return
		}
	}
	x.send(timeout)
}

// call runs a function at the other end of the link, and waits for the reply.
func (l *link) call(ctx context.Context, do func()) error {
	k := l.client.world.kernel
	x := l.exchange()
	x.do, x.caller = do, k.running
	x.send(requestTimeout)
	for !x.over {
		if err := ctx.Err(); err != nil {
			x.over = true
			return err
		}
		x.wakes = x.caller.wakes
		k.park(ctx)
	}
	return x.err
}

// rawRedis sends Redis commands for one client. It implements [chaos.RawRedis].
type rawRedis struct{ *client }

func (r rawRedis) Do(ctx context.Context, master int, command ...string) (text string, ok bool, err error) {
	r.stepAndStall(command[0])
	l := &r.links[master]
	failed := l.call(ctx, func() { text, ok, err = l.master.do(command) })
	if failed != nil {
		return "", false, failed
	}
	return text, ok, err
}

// requestTimeout is the usual timeout of client libraries.
const requestTimeout = 5 * time.Second

// stopped reports whether the client's host does not run.
func (c *client) stopped() bool { return c.host.paused > 0 || c.host.crashed || c.world.kernel.over }

// later calls f when the client's host runs again.
func (c *client) later(f func()) {
	c.host.backlog = append(c.host.backlog, event{host: &c.host, do: f})
}

// delay returns how long the next packet takes.
func (l *link) delay(extra *time.Duration) time.Duration {
	d := latency + l.distance + time.Duration(l.client.world.random.Uint64N(uint64(l.jitter))) + *extra
	if *extra > 0 && l.master != nil {
		l.client.world.obstruct(&l.master.host, d)
	}
	*extra = 0
	return d + max(l.stalledUntil-l.client.world.kernel.now, 0)
}

// blocked reports whether the link loses all packets.
func (l *link) blocked() bool {
	apart := l.master != nil && l.master.isolated != l.client.isolated
	return l.cut || l.drops > 0 || apart
}

// loses reports whether the next packet is lost. It resets once, the fault for a single packet.
func (l *link) loses(once *bool) bool {
	lost := l.blocked() || *once
	*once = false
	return lost
}
