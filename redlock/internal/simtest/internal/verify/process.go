package verify

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/quorumlock/internal/testhook"
	"github.com/quorumlock/quorumlock/internal/testing/simredis"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/world"
)

// This file creates the clients of a plan, and ends them: by canceling their calls, by Close, or by
// the death of their process.

// A process is a running client of a plan.
type process struct {
	*world.Client
	*plan.ClientSpec
	run     *run
	running context.Context // canceled when the client is closed
	stop    context.CancelFunc

	longestTimeout time.Duration // the longest master timeout of its locks

	callingMu     sync.Mutex
	calling       context.Context // the parent of new calls
	cancelCalling context.CancelFunc

	// Its history, which belongs to the recorder.
	cancelations     []time.Duration // when its calls were canceled
	ended            time.Duration   // when it was closed; plan.Never until then
	died             bool            // its last packets were lost
	lastCall         time.Duration   // when its latest call returned
	failedExtensions []time.Duration // when extensions failed; a retry may still await slow masters
	checks           bool            // it has checked its masters
}

// newProcess creates the client that c describes.
func (r *run) newProcess(c *plan.ClientSpec) *process {
	p := &process{ClientSpec: c, run: r, ended: plan.Never, checks: c.Starts, longestTimeout: c.TimeoutFor(c.TTL)}
	newClient := use(r, redlock.New)
	if c.NoMessages {
		newClient = world.NewWithoutMessages
	}
	r.coverage.countUse(redlock.WithClock) // the world adds this option
	p.Client = r.ConnectWith(newClient, c.Trips, plan.GoRedisOptions[c.GoRedis], r.clientOptions(c)...)
	if c.Limit > 0 {
		testhook.Of(p.Client.Client).FixLimit(c.Limit)
	}
	p.LocalClock.Step(c.Clock.Ahead)
	r.Must(p.LocalClock.SetRate(1 + c.Clock.Drift))

	p.running, p.stop = context.WithCancel(r.active)
	p.calling, p.cancelCalling = context.WithCancel(r.ctx)
	for _, caller := range r.plan.Callers {
		if caller.Client == p.Number {
			p.longestTimeout = max(p.longestTimeout, c.TimeoutOf(&caller))
		}
	}
	return p
}

// fillPools sends concurrent commands, which leave p.Idle connections in each pool.
func (p *process) fillPools() {
	var pings sync.WaitGroup
	for _, connection := range slices.Repeat(p.Connections, p.Idle) {
		pings.Go(func() { connection.Ping(p.run.ctx) })
	}
	pings.Wait()
}

// closed reports whether the client has been closed, or is about to be because the plan is over.
func (p *process) closed() bool { return p.running.Err() != nil }

// callContext returns the context for a call that begins now.
func (p *process) callContext() context.Context {
	p.callingMu.Lock()
	defer p.callingMu.Unlock()
	return p.calling
}

// cancelCalls cancels the calls that have begun. Later calls are not affected.
func (p *process) cancelCalls() {
	p.run.recorder.noteCancelation(p)

	p.callingMu.Lock()
	defer p.callingMu.Unlock()
	p.cancelCalling()
	p.calling, p.cancelCalling = context.WithCancel(p.run.ctx)
}

// die applies cutOff to each link before it closes the client, so that its last packets never arrive.
func (p *process) die(cutOff func(*simredis.Link)) {
	p.run.recorder.noteDeath(p)
	for _, l := range p.Links {
		cutOff(l)
	}
	p.close()
}

// close closes the client, and checks how long that takes.
func (p *process) close() {
	r := p.run
	r.recorder.noteClose(p)
	p.stop()

	began := r.Now()
	use(r, p.Close)()

	const workerExitTime = 50 * time.Millisecond
	took := r.Now() - began
	allowed := 3*p.longestTimeout + workerExitTime + slack(took)
	r.check(goroutinesEnd, took <= allowed, world.AllLocks, "Close of %v takes %v", p, took)
}
