package simtest

import (
	"context"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

// secondName returns the other lock of a nested set. It sorts after the first, so the set keeps
// that one while it waits.
func secondName(name string) string { return name + "2" }

// doWithNestedSet runs a job that starts a goroutine, which asks for the job's lock again and for a
// second one. That goroutine may outlive the job, and so have the last handle of its lock.
func (r *run) doWithNestedSet(c *call) {
	p, name, ran := c.process, c.names[0], false
	nested := make(chan struct{})
	r.begin(c)
	err := p.Do(r.ctx, name, func(ctx context.Context, l *redlock.Lock) error {
		ran = true
		grants := r.finish(c, nil, l)
		go func() {
			defer close(nested)
			options := append(c.callerPlan.options(p.clientPlan), redlock.WithReentrant(), redlock.WithMinHold(0))
			if set, err := p.AcquireAll(ctx, []string{name, secondName(name)}, options...); err == nil {
				<-ctx.Done()
				set.Release(r.ctx)
			}
		}()
		r.work(c, heldLock(l, grants))
		return nil
	}, r.options(c)...)
	if ran {
		<-nested
	}
	r.afterRelease(c, ran, err)
}

// nestedSets has a job with a nested set, a client that has the second lock of that set for a while,
// and a rival for the job.
func (d *drawer) nestedSets() {
	d.kinds = []kind{writer}
	d.addClients(2, true)
	start, work := d.ttl/10, d.between(d.ttl/20, d.ttl/2)
	d.addCaller(callerPlan{Client: 1, Call: "acquire", Locks: []string{secondName("a")}, Hold: oneOf(d, start+work/2, d.ttl, d.ttl)}, true)
	d.addCaller(callerPlan{Call: "nested", Start: start, Hold: work, MinHold: oneOf(d, 0, d.ttl, d.ttl, 2*d.ttl)}, true)
	d.addCaller(callerPlan{Client: 1, Call: d.anyCall(), Start: start + work + d.between(0, d.ttl/4)}, true)
	d.addRandomFaults(oneOf(d, 0, 0, 1), d.ttl)
	d.Length = 2*d.ttl + 3*time.Second
}
