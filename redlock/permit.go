package redlock

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/lockctx"
	"github.com/quorumlock/quorumlock/internal/manual"
	"github.com/quorumlock/quorumlock/redlock/internal/gate"
)

// A caller needs a permit from the client's gate before each attempt or poll; see package gate. It usually
// gets one at once. This file has the wait, and what callers and operators learn of it.

// longWait is how long a caller must have waited at the gate for the client to count as overloaded, even
// though the caller then got its permit.
const longWait = time.Second

// A permit allows a caller to send.
type permit struct {
	gate.Permit

	// allowed is how long the caller's rounds can take; see [gate.Sample].
	allowed time.Duration

	// waited is how long the caller has waited for the permit, and issued is when that wait ended.
	waited time.Duration
	issued clock.Reading
}

// awaitPermit returns a permit for the given number of rounds, which the caller must end. It waits no
// longer than maxWait returns.
func (a *acquisition) awaitPermit(rounds int, maxWait func() time.Duration) (p permit, err error) {
	if a.early != nil && *a.early != (permit{}) {
		p, *a.early = *a.early, permit{}
		return p, nil
	}
	timeLeft := clock.Forever
	if deadline, ok := a.ctx.Deadline(); ok {
		timeLeft = max(time.Until(deadline), 0)
	}
	p.allowed = min(a.settings.masterTimeout, timeLeft)
	var ok bool
	if p.Permit, ok = a.core.gate.TryEnter(rounds); ok {
		return p, nil
	}

	if a.front != nil && !a.core.gate.QuorumIsDown() {
		a.core.queues.Delay(a.front, gateError{name: a.name})
	}
	holdsLock := a.ctx.Value(lockctx.Key{}) != nil
	began := a.core.Clock.Now()
	p.Permit, ok = a.core.gate.Enter(a.ctx, gate.Caller{Rounds: rounds, MaxWait: maxWait(), TimeLeft: timeLeft, Urgent: a.urgent || holdsLock})
	p.issued = a.core.Clock.Now()
	p.waited = p.issued.Since(began)
	if !ok || a.interrupted() != nil {
		p.End()
		return p, a.giveUpAtGate(p.waited)
	}
	if p.waited >= longWait {
		a.core.warnOfOverload(p.waited)
	}
	return p, nil
}

// awaitPermitEarly waits for the permit of the call's first attempt before the call does anything else. A
// caller that waits here needs half the stack and no queue. If tens of thousands wait, that decides whether
// the process has any time left for the calls that it can serve.
func (a *acquisition) awaitPermitEarly() error {
	p, err := a.awaitPermit(1, a.maxWaitForAttempt)
	if err == nil {
		a.early = new(p)
	}
	return err
}

// endEarlyPermit gives up an unused early permit. It must be called before any other wait.
func (a *acquisition) endEarlyPermit() {
	if a.early != nil {
		a.early.End()
		*a.early = permit{}
	}
}

// maxWaitForAttempt returns how long the caller may wait for the permit of an attempt.
//
// That is at least one master timeout, so that a short [WithMaxWait] or a last try does not fail on a client
// that is merely busy. A limit of 0 only rules out the wait for a holder, as in TryAcquire, unless it is
// what remains of a shared limit.
func (a *acquisition) maxWaitForAttempt() time.Duration {
	limit := a.settings.maxWait
	if limit == 0 && !a.settings.sharesWait {
		limit = a.settings.defaultWait()
	}
	if limit == NoLimit {
		return clock.Forever
	}
	return max(limit-a.core.Since(a.start), a.settings.masterTimeout)
}

// blameGate returns err, the failure of an attempt under p, unless the attempt was cut short because the wait
// for p had taken most of the caller's time.
func (a *acquisition) blameGate(p *permit, err error) error {
	if p.waited > 0 && a.endedByContext(err) && !isConclusive(err) && p.waited > a.core.Since(p.issued) {
		return a.giveUpAtGate(p.waited)
	}
	return err
}

// giveUpAtGate returns the error for a caller that cannot wait for a permit any longer.
func (a *acquisition) giveUpAtGate(waited time.Duration) error {
	interruption := a.interrupted()
	if interruption == errClosed {
		return errClosed
	}
	if a.ctx.Err() != context.Canceled {
		a.core.warnOfOverload(waited)
	}
	reason := gateError{name: a.name, outage: a.core.gate.QuorumIsDown()}
	if interruption == nil {
		return reason
	}
	return withLastFailure(interruption, reason)
}

// warnOfOverload logs that a caller has waited at the gate for too long, but at most once a minute. In an
// outage, the caller has waited for the masters instead.
func (c *core) warnOfOverload(waited time.Duration) {
	now, next := int64(c.Clock.Now().Boot), c.nextOverloadWarning.Load()
	if now < next || c.gate.QuorumIsDown() || !c.nextOverloadWarning.CompareAndSwap(next, now+int64(time.Minute)) {
		return
	}
	slog.Warn("redlock: client is overloaded", "waited", waited, "help", manual.URL("docs/operate/observing.md#overload"))
}

// A gateError is the reason of a caller whose time ran out at the gate, or behind a caller that waits there.
// Except in an outage, it matches none of the exported errors, because the lock may be free and the masters
// healthy.
type gateError struct {
	name   string
	outage bool
}

func (e gateError) Error() string { return fmt.Sprintf("redlock: acquire %q: %v", e.name, e.Unwrap()) }

func (e gateError) Unwrap() error {
	if e.outage {
		return ErrNoQuorum
	}
	return lockctx.ErrOverloaded
}

func endedAtGate(err error) bool {
	_, ok := errors.AsType[gateError](err)
	return ok
}
