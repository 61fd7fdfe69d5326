package sim

import (
	"encoding/binary"
	"fmt"
	"strconv"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
	"github.com/quorumlock/quorumlock/chaos/internal/workload"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// A client is a simulated lock client with its own host, clock and network links.
type client struct {
	workload.Client
	world       *World
	name        string
	host        host
	clock       hostClock
	random      randomReader
	monitor     *check.LeaseMonitor // nil if leases are not checked; see newClient
	links       [chaos.MaxMasters]link
	store       link               // link to the resource
	lateWrite   time.Duration      // extra delay for the next write
	steps       int                // steps taken so far
	lastRequest *transport.Request // last request counted as a step
	inside      int                // callers that consider themselves the holder
	share       chaos.Share        // share given by the latest grant
	mark        int64              // mark of the latest grant; 0 unless the guard is chaos.GuardMark
	asking      int                // callers that are waiting for the lock
	wrote       bool               // has sent a write
	finished    int                // callers that have run all their rounds
	isolated    bool               // can reach only isolated masters

	// In a [Service], the client does not request the lock before absentUntil and does not release
	// it before staysUntil.
	absentUntil, staysUntil time.Duration
}

// step advances the client's step count and injects any faults planned for just before that step.
// The steps are the client's requests, the masters' replies and the lease check in Think. A request
// sent to all masters at once is a single step.
func (c *client) step(what string) {
	c.steps++
	for i := range c.world.plan.Faults {
		f := &c.world.plan.Faults[i]
		due := f.Step == c.steps || f.BeforeWrite && what == "write" && !c.wrote
		if due && f.Client == c.name {
			c.world.inject(c, i, what)
		}
	}
}

// done reports whether all of the client's callers have finished.
func (c *client) done() bool { return c.finished == c.world.plan.callersPerClient() }

// identity describes the client to the resource.
func (c *client) identity(token redlock.Token, holder string) chaos.Caller {
	return chaos.Caller{Client: c.name, Token: token, Holder: holder, Mark: c.mark}
}

// stepAndStall counts a step of the running process. If a fault pauses the host at that step, it
// blocks until the host resumes. If the host crashes, it does not return.
func (c *client) stepAndStall(what string) {
	c.step(what)
	c.world.kernel.stall()
}

// checkLease is called when the client considers its lease valid. It records an event if the lease
// has already expired by the client's own clock. It does nothing if the client has no monitor.
func (c *client) checkLease() {
	if c.monitor == nil {
		return
	}
	if left := c.monitor.Left(); left <= 0 {
		c.world.record(chaos.Event{Actor: c.name, Kind: chaos.Overdue, Text: (-left).String()})
	}
}

// newClient returns a client that follows the plan. If the scheme promises a validity period, a
// monitor checks the client's leases, except in a plan that checks progress.
func (w *World) newClient(number int) *client {
	c := w.newHost(number)
	c.Polls = !w.plan.Waits
	if w.scheme.Validity != nil && !w.plan.checksProgress() {
		c.monitor = &check.LeaseMonitor{
			Quorum:   w.scheme.Quorum(),
			Clock:    &c.clock,
			Validity: w.scheme.Validity(TTL),
		}
	}
	if err := c.open(chaos.Env{Masters: c.masters(), Redis: rawRedis{c}, TTL: w.plan.lease()}); err != nil {
		panic("sim: " + err.Error())
	}
	return c
}

// newHost returns a client that has not opened a scheme yet.
func (w *World) newHost(number int) *client {
	c := w.spareClient()
	*c = client{world: w, name: strconv.Itoa(number), random: randomReader{w}}
	for i := range c.links {
		c.links[i] = link{client: c, master: w.masters[i], jitter: jitter}
	}
	c.store = link{client: c, jitter: jitter}
	c.clock = hostClock{kernel: w.kernel, host: &c.host, rate: 1}
	c.Client = workload.Client{Host: c.firstCaller(), Resource: c.firstCaller(), Clock: &c.clock, Lock: lockName}
	c.Bare = w.plan.Bare || !w.plan.Guard.UsesTokens() // a holder costs a hash, which other guards would ignore
	return c
}

// spareClient recycles a client from an earlier run, or allocates one.
func (w *World) spareClient() *client {
	if n := len(w.spares); n > 0 {
		c := w.spares[n-1]
		w.spares = w.spares[:n-1]
		return c
	}
	return new(client)
}

// masters returns the client's links to the masters that the scheme uses.
func (c *client) masters() []transport.Master {
	masters := make([]transport.Master, c.world.scheme.Masters)
	for i := range masters {
		masters[i] = &c.links[i]
	}
	return masters
}

// open completes env and creates the client's Locker from the scheme.
func (c *client) open(env chaos.Env) (err error) {
	env.Clock = &c.clock
	env.Random = c.random
	env.Client = c.name
	c.TTL = env.TTL
	if g := c.world.group; g != nil {
		if err := g.Fits(c.world.scheme); err != nil {
			return err
		}
		env.Wait, env.Connect = g.Wait, c.connect
	}
	if c.Locker, err = c.world.scheme.Open(env); err != nil {
		return fmt.Errorf("open scheme %s: %w", c.world.scheme.Name, err)
	}
	return nil
}

// A randomReader supplies schemes with random bytes that depend only on the seed.
type randomReader struct{ world *World }

func (r randomReader) Read(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		var word [8]byte
		binary.LittleEndian.PutUint64(word[:], r.world.random.Uint64())
		rest = rest[copy(rest, word[:]):]
	}
	return len(p), nil
}
