package redlock

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/checked"
	"github.com/quorumlock/quorumlock/redlock/internal/timer"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
)

// Each request of a reader makes a master rewrite the whole list of readers. To keep that list
// short, the readers of one client that overlap in time share one entry. Each reader still has its
// own lease, and sends its own requests with the value of the entry. So the masters cannot tell
// these readers from a single reader that repeats its requests.
//
// That is safe because of these rules. "The readers of one client" in docs/design/proofs/readers.md
// has the proof.
//
//	permit      All readers of an entry accept the same token, and none confirms a larger one.
//	beginRound  A new reader does not bring back an entry that a master has lost.
//	leave       Only the last reader to leave sends the release.
//	postpone    No release is repeated while a reader still uses the entry.
//	remove      No new reader joins an entry that has been released.

// An entry is one element of the masters' lists of readers, as its client knows it. All fields but
// key and value are guarded by entries.mu.
type entry struct {
	// key says which readers may share the entry.
	key entryKey

	// value is the text under which the masters list the entry. All readers of the entry send it in
	// their requests.
	value string

	// token has the token that the readers of the entry have accepted, or have begun to confirm.
	token vote.EntryToken

	// refs counts the readers that use the entry, including those whose attempt is still open. Once
	// it is 0, the entry is never used again.
	refs int

	// holders counts the readers that have been granted the lock, and have not left yet.
	holders int

	// wasShared is true once the entry has had two readers at the same time.
	wasShared bool

	// unanswered has the masters that a request of a former reader may still reach. The last reader
	// repeats the release on these masters.
	unanswered []int
}

// An entryKey has what readers must have in common to share an entry. That includes the TTL, because
// the entry of a reader that has crashed must not outlive that reader's TTL.
type entryKey struct {
	name, owner string
	ttl         time.Duration
}

// entries has those entries of a client that new readers may join.
type entries struct {
	// mu guards current, and all that changes in an [entry] or a [readerRef] of this client.
	mu checked.Mutex

	// current has the entry that the next reader with this key joins.
	current map[entryKey]*entry
}

// join adds a reader to the current entry for a key, and returns that entry. If there is none, join
// creates one. The second argument then becomes the entry's value, so it must be a value that no
// request has carried.
func (s *entries) join(key entryKey, unused string) *entry {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.current[key]
	if e == nil {
		e = &entry{key: key, value: unused}
		s.current[key] = e
	}
	e.refs++
	if e.refs > 1 {
		e.wasShared = true
	}
	return e
}

// retire keeps new readers from joining an entry. Its present readers go on using it. The caller
// holds mu.
func (s *entries) retire(e *entry) {
	if s.current[e.key] == e {
		delete(s.current, e.key)
	}
}

// noteUnanswered adds masters to e.unanswered, each only once. The caller holds entries.mu.
func (e *entry) noteUnanswered(masters []int) {
	for _, master := range masters {
		if !slices.Contains(e.unanswered, master) {
			e.unanswered = append(e.unanswered, master)
		}
	}
}

// A readerRef ties one reader to the [entry] that it shares with other readers of its client, and
// is the [valueOwner] of the reader's claim. It lives from the start of the reader's attempt until
// the rollback or the release, or until the reader's TTL passes without an extension. entries.mu
// guards holds and the fields after it.
type readerRef struct {
	// claim has the keys of this reader.
	claim *claim

	// entries belongs to the reader's client.
	entries *entries

	// entry is the entry that the reader has joined.
	entry *entry

	// holds is true once the reader has been granted the lock, and so counts among entry.holders.
	holds bool

	// left is true once the reader no longer counts among entry.refs and entry.holders.
	left bool

	// overruled is true if the masters have offered this reader a token that the entry does not permit.
	overruled bool

	// expiry calls expire when the reader's TTL has passed.
	expiry timer.Timer
}

// ownValue adds a new reader to the [entry] that the client's readers share, and replaces the value
// of the reader's claim with that of the entry.
func (reader) ownValue(client *Client, c *claim) valueOwner {
	e := client.entries.join(entryKey{c.name, c.settings.owner, c.settings.ttl}, c.value)
	c.value = e.value
	return &readerRef{claim: c, entries: &client.entries, entry: e}
}

// readerRef returns the tie of an attempt to its entry. The attempt must be that of a reader.
func (a *attempt) readerRef() *readerRef { return a.grant.claim.valueOwner.(*readerRef) }

// beginRound runs before each round in which the reader asks for the lock. Before the first round,
// it starts the timer that calls expire.
//
// If a reader of the entry has already been granted a token, beginRound restricts the round to the
// masters that still have the entry. Otherwise the round could recreate an entry that the masters
// have lost, and the entry's holders would never notice that they had lost the lock.
func (ref *readerRef) beginRound(r *round) {
	ref.entries.mu.Lock()
	defer ref.entries.mu.Unlock()
	r.Joins = ref.entry.token.Final()
	if ref.expiry == nil && !ref.left {
		ref.expiry = ref.claim.core.clock.AfterFunc(r.TTL, ref.expire)
	}
}

// permit checks the step with which the reader wants to accept or confirm a token. If that token
// conflicts with the token of the entry's other readers, permit returns a step that fails the
// attempt. Otherwise it returns the given step.
func (ref *readerRef) permit(step vote.Step) vote.Step {
	ref.entries.mu.Lock()
	defer ref.entries.mu.Unlock()
	permitted := ref.entry.token.Permit(step)
	ref.overruled = permitted != step
	return permitted
}

// mayStart reports whether a reader with a quorum and a token may start its lease. It may, unless
// it has already left its entry. mayStart then counts the reader as a holder. It also makes this
// entry the one that new readers join, because a quorum is known to have it.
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

// hinderedByEntry reports whether the failed attempt of a reader might have succeeded with a new
// entry. That is so in two cases: the masters offered a token that conflicts with the entry's
// token, or the lock is free but too few masters still have the entry.
func (a *attempt) hinderedByEntry() bool {
	ref := a.readerRef()
	ref.entries.mu.Lock()
	overruled := ref.overruled
	ref.entries.mu.Unlock()
	b := a.round.snapshot()
	entryIsLost := a.round.Joins && b.Free() && !b.Won()
	return overruled || entryIsLost
}

// retireEntry keeps new readers from joining this reader's entry, because the masters have lost the
// entry or have given it another token.
func (ref *readerRef) retireEntry() {
	ref.entries.mu.Lock()
	defer ref.entries.mu.Unlock()
	ref.entries.retire(ref.entry)
}

// leave takes the reader out of its entry, and reports whether the entry has no readers left. Only
// then may the caller send a release. In that case, leave also starts the repeated releases that
// former readers have postponed.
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

// remove takes the reader out of the counts of its entry, unless it has already left. The caller
// holds entries.mu.
//
// If the entry has no holder left, remove closes it to new readers. Otherwise a chain of
// overlapping attempts that all fail could delay the entry's release forever.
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
		ref.entries.retire(ref.entry)
	}
}

// postpone reports whether a release must not be repeated yet, because readers still use the entry.
// It then stores the masters, so that the last reader repeats the release on them.
func (ref *readerRef) postpone(masters []int) bool {
	ref.entries.mu.Lock()
	defer ref.entries.mu.Unlock()
	inUse := ref.entry.refs > 0
	if inUse {
		ref.entry.noteUnanswered(masters)
	}
	return inUse
}

// rollBack sends the release of a failed attempt. It sends it to all masters, because a master that
// has refused this reader may still have the entry.
func (ref *readerRef) rollBack(r *round, acquired vote.Ballot) {
	switch {
	case ref.entryWasShared():
		// A holder may have left the entry earlier without a request, so this release stands for its
		// release too.
		r.wakeNext()
	case ref.claim.ticket != "":
		// The caller passes a free lock on after its next poll. A handover here would wake the
		// caller itself, and all other waiting readers.
		r.Wake, r.Announce = false, false
	case slices.ContainsFunc(acquired.Votes, vote.Vote.HasKey):
		// A waiter sees all readers as one holder, so attempts that all fail can look like a held
		// lock. Each of them must wake the waiter, as a holder would.
		r.wakeNext()
	}
	r.send()
}

// wakeNext makes a release hand the lock over to the next waiter. It also plans the checks of that
// handover ([core.watchHandover]) in any case, because its callers do not look in the replies for
// whether there was a waiter.
func (r *round) wakeNext() {
	r.Wake, r.Announce = true, true
	r.core.watchHandover(r.Name, r.settings)
}

// entryWasShared reports whether the reader's entry has ever had two readers at the same time.
func (ref *readerRef) entryWasShared() bool {
	ref.entries.mu.Lock()
	defer ref.entries.mu.Unlock()
	return ref.entry.wasShared
}

// concludeLeave ends the release of a reader that sends no request, because other readers still use
// its entry. It calls the trace and returns the result of the release. Without replies, only the
// reader's lease can tell whether the reader still had the lock.
func (g *grant) concludeLeave(lapsed bool) error {
	err := g.lapseError(lapsed)
	if f := g.claim.settings.trace.Released; f != nil {
		f(g.claim.name, g.claim.core.since(g.claim.start), err)
	}
	return err
}

// expire runs when a reader's TTL has passed without a release. Unless the reader has extended its
// lease, expire takes the reader out of its entry. If that was the last of several readers, expire
// also sends a release, because the other readers may have prolonged the entry on the masters.
func (ref *readerRef) expire() {
	wasGranted := ref.removeUnlessGranted()
	if wasGranted && ref.renewExpiry() {
		return
	}
	c := ref.claim
	wasLast := c.giveUp(0)
	if wasLast && ref.entryWasShared() && !c.core.closed() {
		r := c.prepareRelease(new(round))
		r.wakeNext()
		r.send()
	}
}

// removeUnlessGranted reports whether the reader has been granted the lock. If not, it removes the
// reader from its entry, so that no lease can start later. That case is rare: an attempt lasts for
// a whole TTL only if something, such as a callback that blocks or panics, has held it up.
func (ref *readerRef) removeUnlessGranted() (wasGranted bool) {
	ref.entries.mu.Lock()
	defer ref.entries.mu.Unlock()
	if !ref.holds {
		ref.remove()
	}
	return ref.holds
}

// renewExpiry reports whether the reader has extended its lease, and then sets the expiry timer
// again. Otherwise it ends the lease, so that no late extension can revive it.
func (ref *readerRef) renewExpiry() (extended bool) {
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
