package main

import (
	"context"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// mixed is a client that exercises every lock feature in random order: varying lease lengths,
// manual extension, bounded automatic extension, reentrancy, acquiring two locks at once, canceled
// contexts and blocking callbacks. The network duplicates some of its requests. The seed determines
// every choice.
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

// accept starts monitoring a new lock and using it concurrently with its holder.
func (m mixed) accept(lock *redlock.Lock, earlier int, ctx context.Context) *hold {
	h := m.watchHold(lock, m.lastGrant(lock.Name()), ctx)
	m.trial.checkToken(h, earlier)
	m.use(h)
	return h
}

const otherName = "another lock" // acquired before the main lock

// options returns random options for one acquisition.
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

// use occasionally extends or reenters the lock in the background, for as long as it is valid.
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

// maybeCanceled returns a child of parent that, one time in four, is canceled shortly afterward.
func (m mixed) maybeCanceled(parent context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(parent)
	if m.pick(4) == 0 {
		m.env.Clock.AfterFunc(m.upTo(ttl/40), cancel)
	}
	return ctx, cancel
}

// lastGrant returns the latest attempt to acquire the named lock.
func (w *watch) lastGrant(name string) *grant {
	return w.lastAttempt(func(g *grant) bool { return g.name == name })
}

// maybeRepeat sometimes makes the network deliver a delayed duplicate of request.
func (w *watch) maybeRepeat(request *transport.Request, g *grant) {
	if w.pick(4) != 0 {
		return
	}
	if request.Op == transport.OpAcquire || request.Op == transport.OpRepair {
		for master := range g.open {
			g.open[master]++ // never decremented: the key may now reappear at any time
		}
	}
	again := *request
	w.env.Clock.AfterFunc(w.upTo(ttl), func() { w.direct.Send(&again, discard{}) })
}

// pick returns a random number in [0, n).
func (w *watch) pick(n int) int {
	var b [2]byte
	w.env.Random.Read(b[:])
	return (int(b[0])<<8 | int(b[1])) % n
}

// upTo returns a random whole number of milliseconds between 1 ms and most.
func (w *watch) upTo(most time.Duration) time.Duration {
	return time.Duration(1+w.pick(int(most/time.Millisecond))) * time.Millisecond
}

// mixedFaults injects a few delayed or lost packets, client pauses and master hangs. In half of the
// schedules each client can reach only its own majority, so two clients may have just one master in
// common.
func mixedFaults(d *planBuilder) {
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
		fault := []string{"late-request", "late-request", "lose-request", "lose-reply", "hang"}[d.IntN(5)]
		late := d.upTo(2 * ttl)
		if fault != "late-request" && fault != "hang" {
			late = 0
		}
		d.injectEach(at, fault, d.Perm(masterCount)[:1+d.IntN(majority)], late)
	}
}

// mixedFaultsAndEvict is like mixedFaults, but masters also lose their lock keys while keeping
// their counters.
func mixedFaultsAndEvict(d *planBuilder) {
	mixedFaults(d)
	for range 1 + d.IntN(4) {
		at := d.place()
		at.step = 1 + d.IntN(100)
		d.injectEach(at, "evict", d.Perm(masterCount)[:1+d.IntN(masterCount)], 0)
	}
}
