// Package gate makes a client's callers wait before they send, while its masters have enough to do.
//
// A request's timeout runs while the request is in the transport's queues. If callers could send without
// limit, a backlog would make their requests time out on healthy masters, and each failure would add a
// rollback and a retry. The gate keeps that backlog short with three rules:
//
//  1. A limited number of rounds are in flight. Further callers wait here, before their lease and their
//     timeout begin. The limit follows the time that rounds take; see limit.go.
//  2. A caller that has used half of its time goes last; see line.go.
//  3. The limit gives way while the quorum is down. Otherwise each wave of callers would wait for the
//     previous wave's timeouts before it learned of the outage.
//
// Releases finish the work that has begun, so they may exceed the limit a little, and go before all callers.
// Extensions do not pass the gate, because a lease cannot wait in line. Package throttle limits them.
package gate

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/internal/checked"
	"github.com/quorumlock/quorumlock/redlock/internal/link"
)

// A Gate admits the requests of one client. It is safe for concurrent use.
type Gate struct {
	link *link.Link

	// quorum is the client's quorum. A call's larger one does not count, or a single stalled master
	// could fill the gate.
	quorum int

	// crowded is the result of [Gate.IsCrowded].
	crowded atomic.Bool

	// mu guards the fields below.
	mu checked.Mutex

	limit limit

	// inFlight counts the rounds that a quorum has yet to answer. reserved counts those that the holders
	// of a [Permit] have yet to send.
	inFlight, reserved int

	// line holds the callers that wait for a permit.
	line line

	// releases holds the functions that send the postponed releases, oldest first.
	releases []func()

	// releasing is true while sendReleases runs.
	releasing bool
}

// New returns the gate of a client with the given quorum.
func New(l *link.Link, quorum int) *Gate { return &Gate{link: l, quorum: quorum, limit: newLimit()} }

// A Permit allows its holder to send. The zero value is a permit that has ended.
type Permit struct {
	gate   *Gate
	rounds int
}

// End must be called once the holder has sent its rounds, or will not send them. Further calls do nothing.
func (p *Permit) End() {
	g := p.gate
	if g == nil {
		return
	}
	p.gate = nil
	g.mu.Lock()
	defer g.mu.Unlock()
	g.reserved -= p.rounds
	g.admit()
}

// TryEnter returns a permit for the given number of rounds, unless the caller would have to wait.
func (g *Gate) TryEnter(rounds int) (_ Permit, ok bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.line.len() > 0 || !g.hasRoom() {
		return Permit{}, false
	}
	g.reserved += rounds
	return Permit{g, rounds}, true
}

// A Caller describes a caller that waits for a permit.
type Caller struct {
	// Rounds is the number of rounds that it will send at once.
	Rounds int

	// MaxWait is how long it may wait. TimeLeft is the time until its deadline, by which its work must
	// be done too. Either may be [clock.Forever].
	MaxWait, TimeLeft time.Duration

	// Urgent is true if other work is wasted while it waits, for example because it holds a lock.
	Urgent bool
}

// Enter waits for a permit. It fails if ctx is done, c.MaxWait has passed, or the client is closed.
func (g *Gate) Enter(ctx context.Context, c Caller) (_ Permit, ok bool) {
	w := newWaiter(c, g.link.Clock)
	defer w.signal.Free()
	g.mu.Lock()
	g.line.add(w)
	g.admit()
	g.mu.Unlock()

	if !g.link.Closed() { // otherwise Close may have missed this waiter
		w.signal.Wait(ctx, c.MaxWait)
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	if !w.admitted {
		g.line.remove(w)
		g.admit()
		return Permit{}, false
	}
	return Permit{g, c.Rounds}, true
}

// TryRelease returns a permit for a release, unless it must be passed to [Gate.Postpone].
func (g *Gate) TryRelease() (_ Permit, ok bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.releasesWait() || !g.hasRoomForRelease() {
		return Permit{}, false
	}
	g.reserved++
	return Permit{g, 1}, true
}

// Postpone calls send in the background, once there is room for a release. send must not block.
func (g *Gate) Postpone(send func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.releases = append(g.releases, send)
	g.admit()
}

// Sent counts a round as in flight, until the matching call to [Gate.Done]. It returns how many are in
// flight now.
func (g *Gate) Sent() (load int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.inFlight++
	return g.inFlight
}

// Done ends a round's flight. s is the round's vote on the limit. Done does not block.
func (g *Gate) Done(s Sample) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.inFlight--
	if s.Allowed > 0 && !g.QuorumIsDown() {
		g.limit.adjust(s)
	}
	g.admit()
}

// Quorum returns the number of masters whose answers end a round's flight.
func (g *Gate) Quorum() int { return g.quorum }

// QuorumIsDown reports whether too few masters have answered their last two batches of requests. A request
// that times out in the client's own queue is not evidence of that. Nor is a single batch, because a burst of
// new goroutines may have kept the client from reading the reply.
func (g *Gate) QuorumIsDown() bool { return g.quorumHasFailed(2) }

// quorumHasFailed reports whether the masters that have not failed this many batches in a row are too few.
func (g *Gate) quorumHasFailed(batches int) bool { return g.link.Masters.Answering(batches) < g.quorum }

// HasBacklog reports whether callers are waiting although the quorum is not known to be down.
func (g *Gate) HasBacklog() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.line.len() > 0 && !g.QuorumIsDown()
}

// IsCrowded reports whether more callers are waiting than could ever be in flight at once.
func (g *Gate) IsCrowded() bool { return g.crowded.Load() }

// Close wakes all waiting callers. The link must already be stopped. Postponed releases are still sent.
func (g *Gate) Close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for w := range g.line.all() {
		w.signal.Set()
	}
}

// FixLimit replaces the adaptive limit, so that a test can fill the gate with a few callers.
func (g *Gate) FixLimit(rounds int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.limit.fix(rounds)
}

// load returns the number of rounds that count toward the limit. In an outage, the permits still count. The
// callers then leave in quick succession rather than at once, so the rest stay here if the masters return.
// g.mu must be held, as for the methods below.
func (g *Gate) load(outage bool) int {
	if outage {
		return g.reserved
	}
	return g.reserved + g.inFlight
}

// hasRoom reports whether another caller may have a permit. It must not overtake a release, which may be
// that of its own lock.
func (g *Gate) hasRoom() bool {
	return !g.releasesWait() && g.load(g.QuorumIsDown()) < g.limit.current
}

// hasRoomForRelease gives way after a single failed batch, so that a release waits for only one earlier round in
// an outage. A false alarm does little harm, because the client repeats the releases that time out.
func (g *Gate) hasRoomForRelease() bool {
	return g.load(g.quorumHasFailed(1)) < g.limit.forReleases()
}

func (g *Gate) releasesWait() bool { return g.releasing || len(g.releases) > 0 }

// admit starts the releases and wakes the callers for which there is room.
func (g *Gate) admit() {
	if len(g.releases) > 0 && !g.releasing && g.hasRoomForRelease() {
		g.releasing = true
		g.link.RunInBackground(g.sendReleases)
	}
	for g.line.len() > 0 && g.hasRoom() {
		w := g.line.next(g.link.Clock.Now().Boot)
		g.reserved += w.rounds
		w.admitted = true
		w.signal.Set()
	}
	if crowded := g.line.len() > g.limit.most; crowded != g.crowded.Load() {
		g.crowded.Store(crowded)
	}
}

// sendReleases sends the postponed releases in order, for as long as there is room.
func (g *Gate) sendReleases() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for len(g.releases) > 0 && g.hasRoomForRelease() {
		send := g.releases[0]
		g.releases[0], g.releases = nil, g.releases[1:]
		g.mu.Unlock()
		send()
		g.mu.Lock()
	}
	if len(g.releases) == 0 {
		g.releases = nil // a burst must not keep its memory
	}
	g.releasing = false
	g.admit()
}
