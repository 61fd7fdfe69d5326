package simtest

import (
	"context"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

// secondName returns the other lock of a nested set. It sorts after the first, so the set keeps
// that one while it waits.
func secondName(name string) string { return name + "2" }

// doWithNestedSet runs a job that starts a goroutine, which acquires the job's lock again together
// with a second lock. The goroutine may outlive the job, and then holds the last handle of the
// job's lock.
func (r *run) doWithNestedSet(c *call) {
	p, name := c.process, c.names[0]
	nestedDone := make(chan struct{})
	runNested := func(ctx context.Context) {
		defer close(nestedDone)
		options := append(c.callerPlan.options(p.clientPlan), redlock.WithReentrant(), redlock.WithMinHold(0))
		set, err := p.AcquireAll(ctx, []string{name, secondName(name)}, options...)
		if err != nil {
			return
		}
		<-ctx.Done()
		set.Release(r.ctx)
	}

	ran := false
	r.begin(c)
	err := p.Do(r.ctx, name, func(ctx context.Context, l *redlock.Lock) error {
		ran = true
		grants := r.finish(c, nil, l)
		go runNested(ctx)
		r.work(c, handleOf(l, grants))
		return nil
	}, r.options(c)...)

	if ran {
		<-nestedDone
	}
	r.afterRelease(c, ran, err)
}

// nestedSets generates a job with a nested set, a caller that holds the set's second lock for a
// while, and a rival for the job's lock.
func (g *planGenerator) nestedSets() {
	g.kinds = []kind{writer}
	g.addNearClients(2)
	start := g.ttl / 10
	work := g.between(g.ttl/20, g.ttl/2)

	g.addSteadyCaller(callerPlan{
		Client: 1,
		Call:   callAcquire,
		Locks:  []string{secondName("a")},
		Hold:   oneOf(g, start+work/2, g.ttl, g.ttl),
	})
	g.addSteadyCaller(callerPlan{
		Call:    callNestedSet,
		Start:   start,
		Hold:    work,
		MinHold: oneOf(g, 0, g.ttl, g.ttl, 2*g.ttl),
	})
	g.addSteadyCaller(callerPlan{Client: 1, Call: g.anyCall(), Start: start + work + g.between(0, g.ttl/4)})

	g.addRandomFaults(oneOf(g, 0, 0, 1), g.ttl)
	g.Length = 2*g.ttl + 3*time.Second
}
