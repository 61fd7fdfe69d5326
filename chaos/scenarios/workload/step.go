package workload

import (
	"context"
	"errors"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/quorum"
	"github.com/quorumlock/quorumlock/redlock"
)

// The steps of a client that a scenario drives.

const maxLease = 24 * time.Hour // a lock that lasts longer does not expire

// TryAcquire is Acquire for a scenario. The client's clock runs at that rate. If the client gets the lock, it calls lost as soon as it
// notices that it has lost the lock again.
func (c *Client) TryAcquire(timeout time.Duration, rate float64, lost func(chaos.Loss)) (chaos.Hold, *chaos.Grant) {
	began := c.Host.Elapsed()
	hold, err := c.Acquire(timeout)
	now := c.Host.Elapsed()
	if err != nil {
		return nil, &chaos.Grant{Began: began, At: now, Why: chaos.Reason(err), Quorum: errors.Is(err, redlock.ErrNoQuorum)}
	}
	c.Clock.AfterFunc(0, func() {
		why := c.awaitLoss(hold)
		lost(chaos.Loss{At: c.Host.Elapsed(), Late: c.lateness(hold), Why: why})
	})
	return hold, grantOf(hold, began, now, rate)
}

// Extend extends a lease. That succeeds if the lock reports no error, and is then valid by the client's account.
func (c *Client) Extend(hold chaos.Hold, rate float64) *chaos.Grant {
	began := c.Host.Elapsed()
	err := hold.Extend(context.Background())
	tooLate := err == nil && hold.Remaining() <= 0
	if tooLate {
		err = redlock.ErrExpired
	}
	if err != nil {
		return &chaos.Grant{Began: began, At: c.Host.Elapsed(), Why: chaos.Reason(err), TooLate: tooLate}
	}
	return grantOf(hold, began, c.Host.Elapsed(), rate)
}

func grantOf(hold chaos.Hold, began, now time.Duration, rate float64) *chaos.Grant {
	grant := &chaos.Grant{Granted: true, Token: hold.Token(), Share: chaos.ShareOf(hold), Began: began, At: now}
	if remaining := hold.Remaining(); remaining < maxLease {
		grant.Until = now + time.Duration(float64(remaining)/rate)
	}
	return grant
}

// awaitLoss waits for the end of the lock as its user would: by its context if it has one, and otherwise by its remaining time.
func (c *Client) awaitLoss(hold chaos.Hold) (reason string) {
	if h, ok := hold.(interface{ Context() context.Context }); ok {
		c.Clock.Sleep(h.Context(), clock.Forever)
		return context.Cause(h.Context()).Error()
	}
	for remaining := hold.Remaining(); remaining > 0; remaining = hold.Remaining() {
		c.Clock.Sleep(context.Background(), remaining)
	}
	return "its lease is over"
}

// lateness returns how long after the end of the lease the client has noticed it, or 0 if the lock does not tell its end.
func (c *Client) lateness(hold chaos.Hold) time.Duration {
	if h, ok := hold.(interface{ Until() time.Time }); ok {
		return max(c.Clock.Now().Wall.Sub(h.Until()), 0)
	}
	return 0
}

// Breakpoints passes the points of schemes that send Redis commands. Other schemes do it themselves, see chaos.Env.At.
type Breakpoints struct {
	chaos.RawRedis
	Masters int // of the scheme
	Pass    func(chaos.Point)
	granted int // by how many masters, in the current acquire
}

// Do implements chaos.RawRedis.
func (b *Breakpoints) Do(ctx context.Context, master int, command ...string) (text string, ok bool, err error) {
	if command[0] == "DEL" {
		b.Pass(chaos.BeforeDelete)
	}
	text, ok, err = b.RawRedis.Do(ctx, master, command...)
	if command[0] == "SET" || command[0] == "SETNX" {
		b.countGrant(master, text == "OK" || text == "1")
	}
	return text, ok, err
}

// countGrant passes the breakpoint after the last master has replied, if a quorum has granted the lock. These schemes ask one
// master after the other.
func (b *Breakpoints) countGrant(master int, granted bool) {
	if master == 0 {
		b.granted = 0
	}
	if granted {
		b.granted++
	}
	if master == b.Masters-1 && b.granted >= quorum.Majority(b.Masters) {
		b.Pass(chaos.FirstAnswer)
	}
}
