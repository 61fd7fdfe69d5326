package sim

import (
	"context"
	"errors"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/redlock"
)

// A caller is a goroutine that uses a client's lock. It implements [workload.Host] and [workload.Resource].
// A client has one, unless [Plan.Callers] says otherwise.
type caller struct {
	*client
	name string // the client's name, such as 1, or for further callers 1b, 1c and so on
}

func (c *client) firstCaller() caller { return caller{c, c.name} }

// callers returns all of the client's callers.
func (c *client) callers() []caller {
	all := []caller{c.firstCaller()}
	for i := 1; i < c.world.plan.callersPerClient(); i++ {
		all = append(all, caller{c, c.name + string(rune('a'+i))})
	}
	return all
}

// identity describes the caller to the resource.
func (c caller) identity(token redlock.Token, holder string) chaos.Caller {
	identity := c.client.identity(token, holder)
	identity.Client = c.name
	return identity
}

// run acquires the lock, updates the resource and releases the lock, once per round of the plan. It
// stops early if it cannot get the lock. If the plan checks progress, it calls serve instead.
func (c caller) run() {
	w := c.world
	if w.plan.checksProgress() {
		c.serve()
		return
	}
	work := c.Client
	work.Resource = c
	for range w.plan.Rounds {
		hold := c.acquire()
		if hold == nil {
			break
		}
		c.inside++
		c.share = chaos.ShareOf(hold)
		w.record(chaos.Event{Actor: c.name, Kind: chaos.Acquired, Token: hold.Token(), Share: c.share})
		c.checkLease()
		work.Update(hold, w.plan.Workload) // the result is recorded in the history
		c.inside--
		w.record(chaos.Event{Actor: c.name, Kind: chaos.Left})
		hold.Release(context.Background())
	}
	c.finished++
}

func (c caller) Elapsed() time.Duration { return c.world.kernel.now }

func (c caller) Random(d time.Duration) time.Duration { return c.world.randomDuration(d) }

// NewMark takes the mark from a counter, which is as good as a random number because the guard only
// tests marks for equality. Drawing a number would change the schedule of every stored plan.
func (c caller) NewMark() {
	if c.world.plan.Guard == chaos.GuardMark {
		c.world.lastMark++
		c.mark = c.world.lastMark
	}
}

// Think works for the time given in the plan and then checks the lease, as many real clients do.
func (c caller) Think(hold chaos.Hold) error {
	c.clock.Sleep(workContext(hold, c.world.plan.Work), c.world.plan.Work)
	c.stepAndStall("check")
	// A watchdog that promises no validity gives its holder nothing to check.
	skipsCheck := c.world.scheme.Renews && c.world.scheme.Validity == nil
	if !skipsCheck && hold.Remaining() <= 0 {
		return redlock.ErrExpired
	}
	c.checkLease()
	return nil
}

// workContext returns the lock's context if the work may outlast the lease, so that the work stops
// when that context is done, as it does under [redlock.Client.Do].
func workContext(hold chaos.Hold, work time.Duration) context.Context {
	if h, ok := hold.(interface{ Context() context.Context }); ok && hold.Remaining() < work {
		return h.Context()
	}
	return context.Background()
}

func (c caller) Read(token redlock.Token, holder string) (found chaos.Snapshot, err error) {
	c.stepAndStall("read")
	from := c.identity(token, holder) // the request may arrive after the next grant
	failed := c.store.call(context.Background(), func() {
		found, err = c.world.register(c.share.Slot).Read(from)
	})
	return found, errors.Join(failed, err)
}

func (c caller) Write(token redlock.Token, holder string, base chaos.Snapshot, value int) (now chaos.Snapshot, err error) {
	c.stepAndStall("write")
	c.wrote = true
	c.store.lateRequest, c.lateWrite = c.lateWrite, 0
	from := c.identity(token, holder) // the request may arrive after the next grant
	failed := c.store.call(context.Background(), func() {
		now, err = c.world.register(c.share.Slot).Write(from, base, value)
	})
	return now, errors.Join(failed, err)
}
