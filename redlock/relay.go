package redlock

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock/internal/lease"
	"github.com/quorumlock/quorumlock/redlock/internal/round"
	"github.com/quorumlock/quorumlock/redlock/internal/timer"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
)

// A relay lets one attempt serve several of the client's callers in turn, so that a busy lock does not
// cost a round trip for each grant:
//
//  1. Before the attempt sends anything, it books the callers that wait behind it, and it asks the
//     masters for a spare token for each ([acquisition.book]).
//  2. A release passes the keys to the next booked caller, and only checks that the masters still have
//     them ([grant.passOn]).
//  3. That caller gets a [grant] of its own on the same [claim], with the next token
//     ([acquisition.takeOver]). The last caller's release deletes the keys.
//
// The masters see a single holder. To each caller, its grant is like that of an attempt with slow replies:
// it asked before the attempt began, and its lease counts from that moment. See "Relays" in both proofs.
type relay struct {
	// spare is the number of booked callers. It must be the same in all rounds of the attempt, because a
	// master counts only in the round in which it sets the key.
	spare uint8

	// over is set by [claim.endRelay], when the time is up or the lock is lost. It is written under claim.mu.
	over atomic.Bool

	// timer calls [claim.expireRelay]. It is guarded by claim.mu.
	timer timer.Timer
}

const (
	// maxSpare keeps a counter from running ahead of the clocks: to grant and release a lock, a master
	// needs longer than a microsecond for each token.
	maxSpare = 15

	// maxRelayTime is how long after its grant a relay may pass the lock on, and therefore how much
	// shorter a later caller's lease can be.
	maxRelayTime = 25 * time.Millisecond
)

// relayTime returns maxRelayTime, or less if that would be a noticeable part of the lease.
func (s *settings) relayTime() time.Duration { return min(maxRelayTime, s.ttl/20) }

// book starts a relay on the claim of a new attempt, if callers with the same options wait behind this
// one. A caller that arrives later cannot join, because another client may have had a larger token by then.
func (a *acquisition) book(c *claim) {
	s := a.settings
	if a.front == nil || !s.exclusive() || s.minHold > 0 {
		return
	}
	fits := func(other any) bool {
		o, ok := other.(*settings)
		return ok && (o == s || o.lockOptions == s.lockOptions)
	}
	c.relay.spare = uint8(a.core.queues.Book(a.front, c, c.ticket != "", maxSpare, fits))
}

// firstToken returns the token of the attempt's own caller, given the counter that a quorum has agreed on.
func (r *relay) firstToken(counter Token) Token {
	return max(counter-Token(r.spare), 1) // [vote.ChooseToken] starts over at 1 if the masters lose their counters
}

// mayPass reports whether the keys may go to another caller now.
func (c *claim) mayPass() bool {
	age := c.core.Since(c.start)
	inTime := age < c.attemptTime()+c.settings.relayTime()
	valid := age < c.settings.validity(c.settings.firstLease)
	return inTime && valid && !c.relay.over.Load()
}

// passOn is called by a release that has ended the lease. If it passes the keys to the next caller, it
// returns the check that stands in for the release. This grant must then never send a release.
func (g *grant) passOn() (check *request) {
	c := g.claim
	if g.passed { // too few masters have answered the first check
		return c.sendCheck(c.lease().KeyLife())
	}
	isLast := g.token == c.token
	if isLast || !errors.Is(g.lease.Err(), ErrReleased) || !c.mayPass() || !c.core.queues.CanPassOn(&g.lease, c) {
		return nil
	}
	// The check must be on its way before the next caller wakes. It could otherwise follow that
	// caller's release, and report a false loss.
	check = c.sendCheck(c.settings.firstLease)
	if g.passed = c.core.queues.PassOn(&g.lease, c); !g.passed {
		return nil
	}
	return check
}

// sendCheck sends an extension that prolongs no lease. Its replies show whether the masters still have
// the keys, which they then keep for at least ttl.
func (c *claim) sendCheck(ttl time.Duration) *request {
	ttl = max(ttl.Truncate(time.Millisecond), time.Millisecond)
	r := c.prepare(new(request), transport.OpExtend, c.tokenToShow(), ttl)
	r.Short = ttl < c.settings.firstLease
	r.AllowForEarlierRequest()
	r.Send()
	return r
}

// untilChecked is the wait policy for a check. Further callers may be starting without keys, so it does not
// wait for the remaining masters once the loss is certain.
var untilChecked = round.Policy{Decided: func(b *vote.Ballot) bool { return untilReleased.Decided(b) || b.KeyIsMissing() }}

// concludeCheck returns what a check's votes would mean for a release. If they show that the lock is lost, it
// ends the relay and the current caller's lease. For repeated, see [vote.Release].
func (c *claim) concludeCheck(check *request, repeated bool) error {
	result := check.releaseError(repeated && c.released.Load()) // only the last caller deletes the keys
	failure, failed := result.(*QuorumError)
	if failed {
		failure.Op = OpRelease.String() // the check is invisible to callers
	}
	switch {
	case check.Decide((*vote.Ballot).Revoked):
		c.lose(lease.ErrRevoked)
	case failed && !errors.Is(result, ErrNoQuorum):
		c.overrule(fmt.Errorf("an earlier caller got: %v", failure)) // %w would make the loss match ErrExpired too
	}
	return result
}

// takeOver returns the lock that the previous caller has passed on. If this caller cannot use it, takeOver
// releases the keys and returns nil.
func (a *acquisition) takeOver(c *claim) *Lock {
	g := &grant{token: c.holder.Load().token + 1, since: c.core.Clock.Now()}
	g.init(c)
	g.lease.Begin(c.start, c.settings.firstLease)
	if a.interrupted() != nil || !c.admit(g) {
		c.giveUp(0)
		release := c.prepareRelease(new(request))
		release.Wake = true
		release.Send()
		return nil
	}
	l := &Lock{grant: g, parent: a.parent}
	undoOnPanic(g.announce, l.abandon)
	return l
}

// admit makes g the holder, unless the relay is over. Under c.mu, evidence of a loss either keeps g out or
// ends its lease.
func (c *claim) admit(g *grant) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.mayPass() {
		return false
	}
	c.holder.Store(g)
	c.planRepair() // one may have been due between the two leases
	return true
}

// endRelay makes the current caller the last, and returns its grant.
func (c *claim) endRelay() *grant {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.relay.over.Store(true)
	return c.holder.Load()
}

// expireRelay is called when the relay's time is up. The counter is the last spare token, which would
// mislead an operator who looks up a long-running holder. So a check tells the masters that holder's token.
func (c *claim) expireRelay() {
	c.core.BeginWork()
	defer c.core.EndWork()
	if g := c.endRelay(); g.lease.Err() == nil && !c.core.Closed() && c.tokenToShow() != c.token {
		check := c.sendCheck(g.lease.KeyLife())
		check.Wait(context.Background(), untilChecked)
		c.concludeCheck(check, false)
	}
}

// tokenToShow returns the token for an extension or a repair, which the masters record for
// [Client.Status]. Until a relay is over, that is the relay's last token, which needs no record. A record of
// the current caller's token could outlast that caller.
func (c *claim) tokenToShow() Token {
	if c.relay.over.Load() {
		return c.holder.Load().token
	}
	return c.token
}
