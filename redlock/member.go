package redlock

import (
	"slices"

	"github.com/quorumlock/quorumlock/redlock/internal/timer"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
)

// A member is the claim of a reader, from the start of its attempt until its rollback, its release or the end of its TTL.
type member struct {
	claim   *claim
	entries *entries
	entry   *entry

	// Guarded by entries.mu:
	holds, left bool
	overruled   bool // its token did not fit those of the other members
	expiry      timer.Timer
}

// useValue gives a claim the value of the client's other readers.
func (reader) useValue(client *Client, c *claim) valueUser {
	e := client.entries.join(entryKey{c.name, c.settings.owner, c.settings.ttl}, c.value)
	c.value = e.value
	return &member{claim: c, entries: &client.entries, entry: e}
}

// member is for the attempt of a reader.
func (a *attempt) member() *member { return a.grant.claim.user.(*member) }

// hinderedByEntry reports whether the failed attempt of a reader might have succeeded with an entry of its own.
func (a *attempt) hinderedByEntry() bool {
	m := a.member()
	m.entries.mu.Lock()
	overruled := m.overruled
	m.entries.mu.Unlock()
	b := a.round.snapshot()
	return overruled || a.round.Joins && b.Free() && !b.Won()
}

// beginRound completes a round that asks for the lock. Such a round must not bring back an entry that has vanished, or its holders would
// not notice their loss.
func (m *member) beginRound(r *round) {
	m.entries.mu.Lock()
	defer m.entries.mu.Unlock()
	r.Joins = m.entry.token.Final()
	if m.expiry == nil && !m.left {
		m.expiry = m.claim.core.clock.AfterFunc(r.TTL, m.expire)
	}
}

func (m *member) permit(step vote.Step) vote.Step {
	m.entries.mu.Lock()
	defer m.entries.mu.Unlock()
	permitted := m.entry.token.Permit(step)
	m.overruled = permitted != step
	return permitted
}

// hold also makes the entry the current one, because a quorum has it.
func (m *member) hold() bool {
	m.entries.mu.Lock()
	defer m.entries.mu.Unlock()
	if m.left {
		return false
	}
	m.holds = true
	m.entry.holders++
	m.entries.current[m.entry.key] = m.entry
	return true
}

func (m *member) leave() bool {
	m.entries.mu.Lock()
	m.remove()
	ended, unanswered := m.entry.members == 0, m.entry.unanswered
	m.entries.mu.Unlock()
	if ended {
		m.claim.repeatRelease(unanswered, true)
	}
	return ended
}

// remove takes the member out of its entry, once. The caller holds entries.mu.
func (m *member) remove() {
	if m.left {
		return
	}
	m.left = true
	m.expiry.Stop()
	m.entry.members--
	if m.holds {
		m.entry.holders--
	}
	if m.entry.holders == 0 {
		m.entries.retire(m.entry) // otherwise failing attempts that overlap would put off its release forever
	}
}

func (m *member) postpone(masters []int) bool {
	m.entries.mu.Lock()
	defer m.entries.mu.Unlock()
	inUse := m.entry.members > 0
	if inUse {
		m.entry.noteUnanswered(masters)
	}
	return inUse
}

// rollBack asks all masters, because a master that has refused a reader may still have its entry.
//
// A waiter sees all readers as one holder. So attempts that all fail can look like a held lock, and each must wake it as a holder would.
// A caller with a ticket passes a free lock on after its next look instead. Its rollback would wake itself and all other waiting readers.
func (m *member) rollBack(r *round, acquired vote.Ballot) {
	switch {
	case m.shared(): // the release of a shared entry may stand for that of a holder
		r.wakeNext()
	case m.claim.ticket != "":
		r.Wake, r.Announce = false, false
	case slices.ContainsFunc(acquired.Votes, vote.Vote.HasKey):
		r.wakeNext()
	}
	r.send()
}

// wakeNext lets a release hand the lock over. No caller reads its replies, so the check is planned in any case.
func (r *round) wakeNext() {
	r.Wake, r.Announce = true, true
	r.core.watchHandover(r.Name, r.settings)
}

func (m *member) shared() bool {
	m.entries.mu.Lock()
	defer m.entries.mu.Unlock()
	return m.entry.shared
}

// retireEntry keeps new readers from an entry that the masters have lost, or have with another token.
func (m *member) retireEntry() {
	m.entries.mu.Lock()
	defer m.entries.mu.Unlock()
	m.entries.retire(m.entry)
}

// expire removes a member that has neither extended nor released for a TTL. Other members may have prolonged the entry beyond that, so
// the last one releases it.
func (m *member) expire() {
	if m.stays() {
		return
	}
	if c := m.claim; c.giveUp(0) && m.shared() && !c.core.closed() {
		r := c.prepareRelease(new(round))
		r.wakeNext()
		r.send()
	}
}

// stays sets the timer again if the member has extended its lease. Otherwise it ensures that the member has no lease, now or later.
func (m *member) stays() bool {
	m.entries.mu.Lock()
	holds := m.holds
	if !holds { // a callback has blocked the attempt, or has panicked
		m.remove()
	}
	m.entries.mu.Unlock()
	if !holds {
		return false
	}
	life := m.claim.lease.KeyLife()
	if life <= 0 {
		m.claim.lease.End(ErrExpired)
		return false
	}
	m.entries.mu.Lock()
	defer m.entries.mu.Unlock()
	if !m.left {
		m.expiry = m.claim.core.clock.AfterFunc(life, m.expire)
	}
	return true
}

// concludeLeave is concludeRelease for a reader whose entry stays on the masters. Only its lease can tell whether it still had the lock.
func (g *grant) concludeLeave(lapsed bool) error {
	err := g.lapseError(lapsed)
	if f := g.claim.settings.trace.Released; f != nil {
		f(g.claim.name, g.claim.core.since(g.claim.start), err)
	}
	return err
}
