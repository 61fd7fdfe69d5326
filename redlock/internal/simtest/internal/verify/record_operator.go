package verify

import (
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

// This file records an operator's calls of Status, Revoke and Check. A holder may lose its lock to a
// revocation only if the operator has chosen it.

// A revocation is an operator's choice of holders from the result of Status.
type revocation struct {
	holders []redlock.Holder
	readAt  time.Duration // when Status was called
	shown   time.Duration // when Status returned
}

// finishStatus checks the duration of Status, and records which holders the operator has chosen.
func (r *recorder) finishStatus(p *process, chosen revocation) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p.lastCall = chosen.shown
	r.checkTimeouts(p, opStatus, chosen.readAt, p.TimeoutFor(p.TTL))
	for _, h := range chosen.holders {
		r.revoked[h.Owner] = chosen.shown
	}
}

// beginRevoke records that an operator is about to call Revoke.
func (r *recorder) beginRevoke(c *call, chosen revocation) {
	r.mu.Lock()
	defer r.mu.Unlock()
	revocations := r.lock(c.names[0]).revocations
	for _, h := range chosen.holders {
		revocations[h.Owner] = max(revocations[h.Owner], chosen.shown)
	}
}

// finishRevoke checks the duration and the result of Revoke.
func (r *recorder) finishRevoke(c *call, chosen revocation, began time.Duration, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := c.process
	p.lastCall = r.Now()
	r.checkContext(c, opRevoke, began, c.Deadline)
	if !c.waits() { // otherwise Revoke keeps asking until the holders are gone
		r.checkTimeouts(p, opRevoke, began, p.TimeoutFor(p.TTL))
	}
	r.checkRevocation(r.lock(c.names[0]), chosen.holders, chosen.readAt, err)
}

// finishCheck checks the duration of Check or CheckLocks.
func (r *recorder) finishCheck(p *process, began time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p.lastCall, p.checks = r.Now(), true
	r.checkTimeouts(p, opCheck, began, r.timeoutOfCheck(p, began))
}
