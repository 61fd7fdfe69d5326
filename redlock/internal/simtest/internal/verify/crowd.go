package verify

import (
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
)

// This file records the events of a [plan.Crowd]. Other calls have a trace and an owner of their own, which
// keeps them out of relays. A crowd shares both, so its events have to be matched with its calls.

// A crowd is what the calls of a [plan.Crowd] have in common. They all use the same lock.
type crowd struct {
	owner string
	trace *redlock.Trace

	asked          bool          // it has sent an attempt since its latest grant
	began          time.Duration // when the attempt behind its latest grant began
	latest         *grant
	grants, losses int
}

// newCrowd returns the record of a caller's crowd, or nil if it has none.
func (r *recorder) newCrowd(p *process, caller *plan.CallerSpec) *crowd {
	if caller.Crowd == (plan.Crowd{}) {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.calls++
	all := &crowd{owner: fmt.Sprintf("%v, crowd %d", p, r.calls)}
	all.trace = &redlock.Trace{
		RoundStarted: func(op redlock.Op, name string) { r.noteCrowdRound(all, op, name) },
		Granted:      func(_ string, _ redlock.Token, took time.Duration) { r.noteCrowdGrant(all, p, took) },
		Extended:     func(string, time.Time) { r.noteCrowdExtension(all) },
		ExtendFailed: func(string, error) { r.noteExtendFailed(p) },
		Lost:         func(name string, _ error) { r.noteCrowdLoss(all, name) },
		Stuck:        func(name string, err error) { r.Note(name, "%s: %v", all.owner, err) },
	}
	return all
}

// noteCrowdRound records that a crowd asks the masters, on behalf of all its waiting calls.
func (r *recorder) noteCrowdRound(all *crowd, op redlock.Op, name string) {
	if op != transport.OpAcquire && op != transport.OpConfirm {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	all.asked = true
	for _, c := range r.lock(name).asking {
		if c.crowd == all {
			r.noteRound(c, op)
		}
	}
}

// noteCrowdGrant counts a grant. One that no attempt has preceded comes from a relay.
func (r *recorder) noteCrowdGrant(all *crowd, p *process, took time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if all.asked {
		all.began = r.Now() - took - slack(took)
	} else {
		r.coverage.countRelayed(r.hasFault(p))
	}
	all.asked = false
	all.grants++
}

// hasFault reports whether a fault affects one of a client's masters now.
func (r *recorder) hasFault(p *process) bool {
	for _, f := range r.plan.Faults {
		for master := range p.Links {
			if f.Hits(p.Number, master) && f.At <= r.Now() && r.Now() < f.HealedAt(&r.plan) {
				return true
			}
		}
	}
	return false
}

// noteCrowdExtension records and checks an extended lease.
func (r *recorder) noteCrowdExtension(all *crowd) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if all.latest != nil {
		r.noteLease(all.latest)
	}
}

// noteCrowdLoss checks that Trace.Lost is not called more often than Trace.Granted.
func (r *recorder) noteCrowdLoss(all *crowd, name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	all.losses++
	r.check(lossIsSignaled, all.losses <= all.grants, name, "%s loses %d of %d grants", all.owner, all.losses, all.grants)
}
