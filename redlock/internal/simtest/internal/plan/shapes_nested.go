package plan

import (
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/random"
)

// This file generates plans with a nested set. A job holds the lock "a" with Do, and calls AcquireAll
// for "a" and a second lock, which reenters "a". Another client holds the second lock, so the set may
// still be waiting when the job returns. A rival then asks for "a", which must stay taken for the
// job's minimum hold and become free afterward. Package verify makes these calls in call_nested.go.
//
// A repeated value in a call of OneOf is more likely to be chosen.

// SecondLockOf returns the other lock of a nested set. It sorts after the first, so the set keeps
// that one while it waits.
func SecondLockOf(name string) string { return name + "2" }

// nestedSets generates a job with a nested set, a caller that holds the set's second lock for a
// while, and a rival for the job's lock.
func (g *generator) nestedSets() {
	g.kinds = []Kind{Writer}
	g.addNearClients(2)
	start := g.ttl / 10
	work := g.between(g.ttl/20, g.ttl/2)

	g.addSteadyCaller(CallerSpec{
		Client: 1,
		Call:   CallAcquire,
		Locks:  []string{SecondLockOf("a")},
		Hold:   random.OneOf(g, start+work/2, g.ttl, g.ttl),
	})
	g.addSteadyCaller(CallerSpec{
		Call:    CallNestedSet,
		Start:   start,
		Hold:    work,
		MinHold: random.OneOf(g, 0, g.ttl, g.ttl, 2*g.ttl),
	})
	g.addSteadyCaller(CallerSpec{Client: 1, Call: g.anyCall(), Start: start + work + g.between(0, g.ttl/4)})

	g.addRandomFaults(random.OneOf(g, 0, 0, 1), g.ttl)
	g.Length = 2*g.ttl + 3*time.Second
}
