package sim

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
	"github.com/quorumlock/quorumlock/clock"
)

// A Service is the load used by a plan that checks progress. Its clients acquire the lock
// repeatedly, extend it while they work and never give up. They do not access a resource.
type Service struct {
	For   time.Duration // duration of the run; 0 if the plan does not check progress
	Lease time.Duration // 0 means TTL
	Rest  time.Duration // maximum time between a client's release and its next request
	Leads bool          // clients elect a leader, which leads until it loses the lock
}

func (s Service) checksProgress() bool { return s.For > 0 }

func (s Service) lease() time.Duration { return cmp.Or(s.Lease, TTL) }

// setupTime is when the injections that configure a service's clients are applied. The clients
// start afterward.
const setupTime = time.Millisecond

// serve is the main loop of a client in a Service.
func (c *client) serve() {
	w, ctx := c.world, context.Background()
	// The loop below has no regular exit, so end the client by crashing its host.
	w.kernel.after(w.plan.For-w.kernel.now, nil, func() { w.kernel.crash(&c.host) })
	c.clock.Sleep(ctx, 2*setupTime) // start after the injections at setupTime
	for {
		c.clock.Sleep(ctx, c.absentUntil-w.kernel.now)
		if err := c.takeTurn(); err != nil {
			w.record(chaos.Event{Actor: c.name, Kind: chaos.GaveUp, Text: chaos.Reason(err)})
			return
		}
		c.clock.Sleep(ctx, c.Host.Random(w.plan.Rest+1)) // Rest may be 0, but the bound must not be
	}
}

// takeTurn waits for the lock, works and releases it. In a leader election, it continues until Lead
// fails.
func (c *client) takeTurn() error {
	// Plan.Fits requires a scheme that can wait, and the lockers of those schemes are Workers.
	w, worker := c.world, c.Locker.(chaos.Worker)
	request := chaos.Event{Actor: c.name, Kind: chaos.Asked, Share: worker.Share()}
	c.asking = 1
	w.record(request)
	if w.plan.Leads {
		return worker.Lead(context.Background(), lockName, func(ctx context.Context, hold chaos.Hold) {
			c.work(ctx, hold, clock.Forever)
			w.record(request)
		})
	}
	return worker.Do(context.Background(), lockName, func(ctx context.Context, hold chaos.Hold) {
		c.work(ctx, hold, max(w.plan.Work, c.staysUntil-w.kernel.now))
	})
}

// work stays in the critical section for d or until the lock is lost.
func (c *client) work(ctx context.Context, hold chaos.Hold, d time.Duration) {
	share := chaos.ShareOf(hold)
	c.world.record(chaos.Event{Actor: c.name, Kind: chaos.Acquired, Token: hold.Token(), Share: share})
	left := chaos.Event{Actor: c.name, Kind: chaos.Left, Share: share}
	if c.clock.Sleep(ctx, d) != nil {
		left.Text = "its lock is lost"
	}
	c.world.record(left)
}

// withProgress returns the service's history up to its first progress failure.
func (w *World) withProgress() chaos.History {
	p := check.Progress{TTL: w.plan.lease(), Spare: w.scheme.Masters - w.scheme.Quorum(), Leaders: w.plan.Leads}
	for _, c := range w.clients {
		p.RoundTrip = max(p.RoundTrip, 2*(latency+c.links[0].distance+c.links[0].jitter))
	}
	return p.UntilFailure(w.history, min(w.plan.For, w.kernel.now))
}

// recordEnd schedules an event to mark when a client or master recovers from a fault, because
// progress bounds are measured from that point.
func (w *World) recordEnd(began chaos.Event, after time.Duration) {
	w.kernel.after(after, nil, func() {
		w.record(chaos.Event{
			Actor: began.Actor, Kind: chaos.Ended, Fault: began.Fault, FaultName: began.FaultName, Text: "is back",
		})
	})
}

// hasProgressBounds reports whether the progress checker knows which delays the named injection
// excuses.
func hasProgressBounds(name string) bool {
	known := append(collect(ProgressFaults()), pauses, hangs)
	return slices.ContainsFunc(known, func(i injection) bool { return i.name == name })
}
