package redlock

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/checked"
	"github.com/quorumlock/quorumlock/redlock/internal/timer"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
)

// An entry is one line in the masters' lists of readers. Each request rewrites such a list, so overlapping readers of a client share one
// entry. Each has a [readerRef], and sends its own requests with the value of the entry. docs/design/proofs/readers.md has the proof.
type entry struct {
	key   entryKey
	value string

	// Guarded by entries.mu:
	token      vote.EntryToken
	refs       int   // the entry has ended for good once this is 0
	holders    int   // the readers that have got the lock
	shared     bool  // it has had several readers
	unanswered []int // masters at which a request of a former reader may still arrive
}

// An entryKey has what the readers of an entry have in common. With different TTLs, the entry of a crashed reader could outlive its TTL.
type entryKey struct {
	name, owner string
	ttl         time.Duration
}

// entries has the entries of a client that take new readers.
type entries struct {
	mu      checked.Mutex
	current map[entryKey]*entry
}

// join adds a reader to the current entry. If there is none, it begins one with the unused value.
func (s *entries) join(key entryKey, unused string) *entry {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.current[key]
	if e == nil {
		e = &entry{key: key, value: unused}
		s.current[key] = e
	}
	e.refs++
	e.shared = e.shared || e.refs > 1
	return e
}

// retire makes the next reader begin another entry. The caller holds mu.
func (s *entries) retire(e *entry) {
	if s.current[e.key] == e {
		delete(s.current, e.key)
	}
}

// noteUnanswered adds masters to unanswered. The caller holds entries.mu.
func (e *entry) noteUnanswered(masters []int) {
	for _, master := range masters {
		if !slices.Contains(e.unanswered, master) {
			e.unanswered = append(e.unanswered, master)
		}
	}
}

// A readerRef is one reader's reference to an entry, from the start of its attempt until its rollback, its release or the end of its TTL.
type readerRef struct {
	claim   *claim
	entries *entries
	entry   *entry

	// Guarded by entries.mu:
	holds, left bool
	overruled   bool // its token did not fit those of the other readers
	expiry      timer.Timer
}

// ownValue gives a claim the value of the client's other readers.
func (reader) ownValue(client *Client, c *claim) valueOwner {
	e := client.entries.join(entryKey{c.name, c.settings.owner, c.settings.ttl}, c.value)
	c.value = e.value
	return &readerRef{claim: c, entries: &client.entries, entry: e}
}

// readerRef is for the attempt of a reader.
func (a *attempt) readerRef() *readerRef { return a.grant.claim.valueOwner.(*readerRef) }

// hinderedByEntry reports whether the failed attempt of a reader might have succeeded with an entry of its own.
func (a *attempt) hinderedByEntry() bool {
	ref := a.readerRef()
	ref.entries.mu.Lock()
	overruled := ref.overruled
	ref.entries.mu.Unlock()
	b := a.round.snapshot()
	return overruled || a.round.Joins && b.Free() && !b.Won()
}

// beginRound completes a round that asks for the lock. Such a round must not bring back an entry that has vanished, or its holders would
// not notice their loss.
func (ref *readerRef) beginRound(r *round) {
	ref.entries.mu.Lock()
	defer ref.entries.mu.Unlock()
	r.Joins = ref.entry.token.Final()
	if ref.expiry == nil && !ref.left {
		ref.expiry = ref.claim.core.clock.AfterFunc(r.TTL, ref.expire)
	}
}

func (ref *readerRef) permit(step vote.Step) vote.Step {
	ref.entries.mu.Lock()
	defer ref.entries.mu.Unlock()
	permitted := ref.entry.token.Permit(step)
	ref.overruled = permitted != step
	return permitted
}

// mayStart also makes the entry the current one, because a quorum has it.
func (ref *readerRef) mayStart() bool {
	ref.entries.mu.Lock()
	defer ref.entries.mu.Unlock()
	if ref.left {
		return false
	}
	ref.holds = true
	ref.entry.holders++
	ref.entries.current[ref.entry.key] = ref.entry
	return true
}

func (ref *readerRef) leave() bool {
	ref.entries.mu.Lock()
	ref.remove()
	ended, unanswered := ref.entry.refs == 0, ref.entry.unanswered
	ref.entries.mu.Unlock()
	if ended {
		ref.claim.repeatRelease(unanswered, true)
	}
	return ended
}

// remove takes the reader out of its entry, once. The caller holds entries.mu.
func (ref *readerRef) remove() {
	if ref.left {
		return
	}
	ref.left = true
	ref.expiry.Stop()
	ref.entry.refs--
	if ref.holds {
		ref.entry.holders--
	}
	if ref.entry.holders == 0 {
		ref.entries.retire(ref.entry) // otherwise failing attempts that overlap would put off its release forever
	}
}

func (ref *readerRef) postpone(masters []int) bool {
	ref.entries.mu.Lock()
	defer ref.entries.mu.Unlock()
	inUse := ref.entry.refs > 0
	if inUse {
		ref.entry.noteUnanswered(masters)
	}
	return inUse
}

// rollBack asks all masters, because a master that has refused a reader may still have its entry.
//
// A waiter sees all readers as one holder. So attempts that all fail can look like a held lock, and each must wake it as a holder would.
// A caller with a ticket passes a free lock on after its next poll instead. Its rollback would wake itself and all other waiting readers.
func (ref *readerRef) rollBack(r *round, acquired vote.Ballot) {
	switch {
	case ref.shared(): // the release of a shared entry may stand for that of a holder
		r.wakeNext()
	case ref.claim.ticket != "":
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

func (ref *readerRef) shared() bool {
	ref.entries.mu.Lock()
	defer ref.entries.mu.Unlock()
	return ref.entry.shared
}

// retireEntry keeps new readers from an entry that the masters have lost, or have with another token.
func (ref *readerRef) retireEntry() {
	ref.entries.mu.Lock()
	defer ref.entries.mu.Unlock()
	ref.entries.retire(ref.entry)
}

// expire removes a reader that has neither extended nor released for a TTL. Other readers may have prolonged the entry beyond that, so
// the last one releases it.
func (ref *readerRef) expire() {
	if ref.stays() {
		return
	}
	if c := ref.claim; c.giveUp(0) && ref.shared() && !c.core.closed() {
		r := c.prepareRelease(new(round))
		r.wakeNext()
		r.send()
	}
}

// stays sets the timer again if the reader has extended its lease. Otherwise it ensures that the reader has no lease, now or later.
func (ref *readerRef) stays() bool {
	ref.entries.mu.Lock()
	holds := ref.holds
	if !holds { // a callback has blocked the attempt, or has panicked
		ref.remove()
	}
	ref.entries.mu.Unlock()
	if !holds {
		return false
	}
	life := ref.claim.lease.KeyLife()
	if life <= 0 {
		ref.claim.lease.End(ErrExpired)
		return false
	}
	ref.entries.mu.Lock()
	defer ref.entries.mu.Unlock()
	if !ref.left {
		ref.expiry = ref.claim.core.clock.AfterFunc(life, ref.expire)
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
