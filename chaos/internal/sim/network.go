package sim

import (
	"context"
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// The network delays each packet by latency plus a random amount up to jitter.
const (
	latency = 500 * time.Microsecond
	jitter  = time.Millisecond
)

// A link connects a client to a master or to the resource. It implements [transport.Master].
//
// Like go-redis, the client abandons a connection after a timeout and uses another, so a delayed
// request may arrive after newer ones.
type link struct {
	client *client
	master *master // nil for the link to the resource

	distance     time.Duration // fixed extra delay per packet
	jitter       time.Duration // maximum random extra delay per packet
	stalledUntil time.Duration // packets are held until this time
	cut          bool
	drops        int           // number of temporary partitions in effect
	lateRequest  time.Duration // extra delay for the next request
	lateReply    time.Duration
	loseRequest  bool // drop the next request
	loseReply    bool
	breaks       bool // break the connection during the next reply
	broke        int  // number of connections broken that way
}

// An exchange is one round trip: a batch of requests or a function call, and its reply.
type exchange struct {
	link   *link
	packet event // the packet in flight
	queue  transport.Queue
	batch  []transport.Call // belongs to the queue until settle

	do     func() // if non-nil, run instead of a batch
	caller *process
	waitID int // identifies the caller's wait
	err    error

	boots      int           // master.boots when the request was sent
	deadline   time.Duration // when the client times out
	timeoutSet bool          // the timeout has been scheduled
	arrived    bool          // the request reached the remote end
	counted    bool          // the reply was counted as a client step
	over       bool          // the client got a reply or gave up
}

// A leg is a stage of an exchange.
type leg uint8

const (
	arriving  leg = iota // the request reaches the remote end
	returning            // the reply reaches the client
	refused              // the client learns that there is no connection
	broken               // the client learns that the connection broke during the reply
	late                 // the client times out
)

var (
	errSilent  = fmt.Errorf("no reply: %w", os.ErrDeadlineExceeded)
	errRefused = fmt.Errorf("dial: %w", syscall.ECONNREFUSED)
	errBroken  = fmt.Errorf("read: %w", syscall.ECONNRESET)
)

// exchange returns a fresh exchange. Exchanges are not reused until the next run, because delayed
// packets may still refer to them.
func (l *link) exchange() *exchange {
	w := l.client.world
	if w.exchangesUsed == len(w.exchanges) {
		w.exchanges = append(w.exchanges, new(exchange))
	}
	x := w.exchanges[w.exchangesUsed]
	w.exchangesUsed++
	*x = exchange{link: l}
	return x
}

// Name implements [transport.Master].
func (l *link) Name() string { return l.master.name }

// TimeAtStart returns the master's time, so that the client starts out like one created by
// redlock.Connect. If the plan skews the client's clock, it returns the zero time instead, and the
// client starts out like one created by redlock.New, which is the harder case.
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

// take returns an exchange for the next batch in q and its timeout, or nil if q is empty. It
// reports the batch's requests to the client's monitor.
func (l *link) take(q transport.Queue) (*exchange, time.Duration) {
	batch, timeout := q.Take()
	if batch == nil {
		return nil, 0
	}
	x := l.exchange()
	x.queue, x.batch = q, batch
	if monitor := l.client.monitor; monitor != nil {
		for i := range batch {
			monitor.Sent(l.master.name, batch[i].Request)
		}
	}
	if t := l.client.world.trace; t != nil {
		t.sent(l.client, batch)
	}
	return x, timeout
}

// begin counts the batch as a client step and sends it.
func (x *exchange) begin(timeout time.Duration) {
	c := x.link.client
	if r := x.batch[0].Request; r != c.lastRequest { // a request to all masters is one step
		c.lastRequest = r
		c.step(r.Op.String())
		if c.stopped() {
			c.later(func() { x.send(timeout) })
			return
		}
	}
	x.send(timeout)
}

// call runs do at the remote end of the link and waits for the reply. It gives up after
// requestTimeout or when ctx is done, in which case do may still run later.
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
		x.waitID = x.caller.waitID
		k.park(ctx)
	}
	return x.err
}

// rawRedis implements [chaos.RawRedis] for one client.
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

// requestTimeout is a typical client library timeout.
const requestTimeout = 5 * time.Second

// stopped reports whether the client's host is not running.
func (c *client) stopped() bool {
	return c.host.paused > 0 || c.host.crashed || c.world.kernel.over
}

// later defers f until the client's host resumes.
func (c *client) later(f func()) {
	c.host.backlog = append(c.host.backlog, event{host: &c.host, do: f})
}

// delay returns the transit time of the next packet. It consumes the one-off delay *extra and, on a
// link to a master, records that delay as an obstacle.
func (l *link) delay(extra *time.Duration) time.Duration {
	d := latency + l.distance + l.client.world.randomDuration(l.jitter) + *extra
	if *extra > 0 && l.master != nil {
		l.client.world.obstruct(&l.master.host, d)
	}
	*extra = 0
	return d + max(l.stalledUntil-l.client.world.kernel.now, 0)
}

// blocked reports whether the link is dropping all packets.
func (l *link) blocked() bool {
	apart := l.master != nil && l.master.isolated != l.client.isolated
	return l.cut || l.drops > 0 || apart
}

// loses reports whether the next packet is lost. It consumes the single-packet fault *once.
func (l *link) loses(once *bool) bool {
	lost := l.blocked() || *once
	*once = false
	return lost
}

// run executes r on the master, unless that refuses writes.
func (l *link) run(r *transport.Request, now time.Time) transport.Reply {
	if l.master.refusesWrites() {
		return transport.Reply{Err: errNoReplicas}
	}
	return l.master.store.Run(r, now)
}
