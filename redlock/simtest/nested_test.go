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
func (g *planGenerator) nestedSets() {
	g.kinds = []kind{writer}
	g.addClients(2, true)
	start, work := g.ttl/10, g.between(g.ttl/20, g.ttl/2)
	g.addCaller(callerPlan{Client: 1, Call: "acquire", Locks: []string{secondName("a")}, Hold: oneOf(g, start+work/2, g.ttl, g.ttl)}, true)
	g.addCaller(callerPlan{Call: "nested", Start: start, Hold: work, MinHold: oneOf(g, 0, g.ttl, g.ttl, 2*g.ttl)}, true)
	g.addCaller(callerPlan{Client: 1, Call: g.anyCall(), Start: start + work + g.between(0, g.ttl/4)}, true)
	g.addRandomFaults(oneOf(g, 0, 0, 1), g.ttl)
	g.Length = 2*g.ttl + 3*time.Second
}
