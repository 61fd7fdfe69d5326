package verify

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/random"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/world"
)

// This file plays an operator, who reads the status of a lock, revokes its holders, and checks the
// masters. A caller's Traced field selects between the variants of these calls.
//
// use(r, p.Do)(...) is a call of p.Do that counts toward the coverage of the API.

// revoke acts as an operator who revokes one holder or all, possibly long after Status showed them.
func (r *run) revoke(c *call) {
	status, readAt := r.readStatusAsOperator(c)
	chosen := revocation{holders: r.chooseHoldersToRevoke(status), readAt: readAt, shown: r.Now()}
	r.recorder.finishStatus(c.process, chosen)

	// The status may become stale during this pause.
	if len(chosen.holders) > 0 && world.Sleep(c.process.running, c.Hold) {
		r.callRevoke(c, chosen)
	}
}

// readStatusAsOperator returns the status of the call's lock, and the time at which it was requested.
func (r *run) readStatusAsOperator(c *call) (redlock.Status, time.Duration) {
	p, name, readAt := c.process, c.names[0], r.Now()
	slots := &optionList{run: r} // without this option, Status discovers the slots
	if !c.Traced {
		add(slots, redlock.WithSlots, c.SlotCount())
		stuck := use(r, p.CheckStuck)(r.ctx, name, use(r, redlock.WithStuckAfter)(p.TTL, p.TTL))
		r.Note(name, "%v: CheckStuck returns %.200v", c, stuck)
		readAt = r.Now()
	}

	status, _ := use(r, p.Status)(r.ctx, name, slots.options...)
	r.Note(name, "%v: the status is %v", c, status)
	return status, readAt
}

// chooseHoldersToRevoke returns either all revocable holders, or those of one random owner.
func (r *run) chooseHoldersToRevoke(status redlock.Status) []redlock.Holder {
	holders := slices.DeleteFunc(status.Holders, func(h redlock.Holder) bool { return !use(r, h.Revocable)() })
	if len(holders) > 1 && r.Percent(50) {
		chosen := random.OneOf(r, holders...).Owner
		holders = slices.DeleteFunc(holders, func(h redlock.Holder) bool { return h.Owner != chosen })
	}
	return holders
}

// callRevoke calls Revoke for the chosen holders.
func (r *run) callRevoke(c *call, chosen revocation) {
	ctx, cancel := withDeadline(c.process.callContext(), c.Deadline)
	defer cancel()
	began, wait := r.Now(), redlock.NoLimit
	if c.MaxWait != 0 {
		wait = max(c.MaxWait, 0) // a plan writes "do not wait" as a negative duration
	}

	r.recorder.beginRevoke(c, chosen)
	err := use(r, c.process.Revoke)(ctx, chosen.holders, redlock.WithMaxWait(wait))
	r.Note(c.names[0], "%v: Revoke of %v returns %.200v", c, chosen.holders, err)
	r.recorder.finishRevoke(c, chosen, began, err)
}

// callCheck calls Check or CheckLocks.
func (r *run) callCheck(c *call) {
	p, began := c.process, r.Now()
	if c.Traced || r.plan.Seed%2 == 0 { // few checks are traced, and a short search must make both calls
		use(r, p.CheckLocks)(p.running, c.names...)
	} else {
		use(r, p.Check)(p.running)
	}
	r.recorder.finishCheck(p, began)
}
