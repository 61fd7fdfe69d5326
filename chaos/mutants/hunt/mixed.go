package main

import (
	"context"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// mixed is a client that uses every feature of a lock, in a random order: leases of different lengths, extension by hand
// and automatic extension with a limit, re-entry, two locks at once, contexts that are canceled, and callbacks that block.
// The network repeats some of its requests. All choices follow from the seed.
type mixed struct{ *watch }

// Acquire implements chaos.Locker.
func (m mixed) Acquire(ctx context.Context, name string) (chaos.Hold, error) {
	ctx, cancel := m.maybeCanceled(ctx)
	defer cancel()
	earlier, opts := len(m.trial.granted), m.options()
	if m.pick(4) == 0 {
		all, err := m.client.AcquireAll(ctx, []string{name, otherName}, opts...)
		if err != nil {
			return nil, err
		}
		m.releaseLater(m.watchHold(all.Lock(otherName), m.lastGrant(otherName), all.Context()))
		return m.accept(all.Lock(name), earlier, all.Context()), nil
	}
	acquire := m.client.TryAcquire
	if m.pick(3) == 0 {
		acquire = m.client.Acquire
	}
	lock, err := acquire(ctx, name, opts...)
	if err != nil {
		return nil, err
	}
	return m.accept(lock, earlier, lock.Context()), nil
}

// accept watches a new lock, and uses it beside its holder.
func (m mixed) accept(lock *redlock.Lock, earlier int, ctx context.Context) *hold {
	h := m.watchHold(lock, m.lastGrant(lock.Name()), ctx)
	m.trial.checkToken(h, earlier)
	m.use(h)
	return h
}

const otherName = "another lock" // which is acquired first

// options returns the options of one acquisition.
func (m mixed) options() []redlock.Option {
	length := ttl/2 + m.upTo(ttl/2)
	opts := []redlock.Option{redlock.WithTTL(length), redlock.WithReentrant()}
	if m.pick(4) != 0 {
		opts = append(opts, redlock.WithAutoExtend(length+m.upTo(length)))
	}
	if m.pick(4) == 0 {
		block := func() { m.env.Clock.Sleep(context.Background(), m.upTo(ttl/2)) }
		opts = append(opts, redlock.WithTrace(&redlock.Trace{
			Granted:  func(string, redlock.Token, time.Duration) { block() },
			Extended: func(string, time.Time) { block() },
		}))
	}
	return opts
}

// use extends a lock or enters it again from time to time, beside its holder, until it ends.
func (m mixed) use(h *hold) {
	m.env.Clock.AfterFunc(m.upTo(2*ttl), func() {
		if !slices.Contains(m.trial.holds, h) || h.Err() != nil {
			return
		}
		ctx, cancel := m.maybeCanceled(h.ctx)
		defer cancel()
		if m.pick(4) > 0 {
			h.Extend(ctx)
		} else if again, err := m.client.TryAcquire(ctx, h.Name(), redlock.WithReentrant()); err == nil {
			m.releaseLater(m.watchHold(again, h.grant, again.Context()))
		}
		m.use(h)
	})
}

func (m mixed) releaseLater(h *hold) {
	m.env.Clock.AfterFunc(m.upTo(2*ttl), func() {
		ctx, cancel := m.maybeCanceled(context.Background())
		defer cancel()
		h.Release(ctx)
	})
}

// maybeCanceled returns a context that ends soon, or one that ends with its parent.
func (m mixed) maybeCanceled(parent context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(parent)
	if m.pick(4) == 0 {
		m.env.Clock.AfterFunc(m.upTo(ttl/40), cancel)
	}
	return ctx, cancel
}

// lastGrant returns the last attempt to acquire the lock of that name.
func (w *watch) lastGrant(name string) *grant {
	return w.lastAttempt(func(g *grant) bool { return g.name == name })
}

// maybeRepeat has the network deliver a request once more, some time later.
func (w *watch) maybeRepeat(request *transport.Request, g *grant) {
	if w.pick(4) != 0 {
		return
	}
	if request.Op == transport.OpAcquire || request.Op == transport.OpRepair {
		for master := range g.open {
			g.open[master]++ // for good: from now on the key may come back at any time
		}
	}
	again := *request
	w.env.Clock.AfterFunc(w.upTo(ttl), func() { w.direct.Send(&again, nobody{}) })
}

// pick returns a number from 0 to n-1.
func (w *watch) pick(n int) int {
	var b [2]byte
	w.env.Random.Read(b[:])
	return (int(b[0])<<8 | int(b[1])) % n
}

// upTo returns a time from a millisecond to the most, in whole milliseconds.
func (w *watch) upTo(most time.Duration) time.Duration {
	return time.Duration(1+w.pick(int(most/time.Millisecond))) * time.Millisecond
}

// mixedFaults has requests delayed or lost, and clients and masters stopped, a few times each. In half of the schedules each
// client reaches only a majority of its own, so that two clients may share but one master.
func mixedFaults(d *drawing) {
	if d.IntN(2) == 0 {
		split(d)
	}
	d.plan.Work = ttl + d.upTo(2*ttl)
	for range 1 + d.IntN(5) {
		at := d.place()
		at.step = 1 + d.IntN(100)
		if d.IntN(4) == 0 {
			d.inject(at, "pause", -1, d.upTo(2*ttl))
			continue
		}
		fault, late := []string{"late-request", "late-request", "lose-request", "lose-reply", "hang"}[d.IntN(5)], d.upTo(2*ttl)
		if fault != "late-request" && fault != "hang" {
			late = 0
		}
		d.injectEach(at, fault, d.Perm(masterCount)[:1+d.IntN(majority)], late)
	}
}

// mixedFaultsAndVanish also has masters lose their keys, but not their counters.
func mixedFaultsAndVanish(d *drawing) {
	mixedFaults(d)
	for range 1 + d.IntN(4) {
		at := d.place()
		at.step = 1 + d.IntN(100)
		d.injectEach(at, "evict", d.Perm(masterCount)[:1+d.IntN(masterCount)], 0)
	}
}
