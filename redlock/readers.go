package redlock

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/checked"
	"github.com/quorumlock/quorumlock/redlock/internal/queue"
	"github.com/quorumlock/quorumlock/redlock/internal/timer"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

const (
	// maxSplits is how often a reader tries while the masters have different tokens. That may last as long as another reader stays.
	maxSplits = 8

	// maxReaderRefusals is how often a reader fails in a row before it takes writer priority.
	maxReaderRefusals = 4
)

// reader is the [kind] of a lock with [WithShared]. A writer has an ordinary lock.
type reader struct{ ordinary }

func (reader) onMasters() transport.Kind { return transport.Kind{Shared: true} }

// ask proposes whole seconds. So the masters agree even if another reader comes first to each of them.
func (reader) ask(ctx context.Context, a *attempt) {
	r := a.nextRound()
	a.readerRef().beginRound(r)
	comesAlone := r.Ticket != "" && !transport.Reads(r.Ticket) // it has writer priority
	if !comesAlone {
		r.Token = max(r.Token-r.Token%time.Second.Microseconds(), 1)
	}
	r.choice = new(vote.TokenChoice)
	r.run(ctx, untilWonOrTaken)
}

func (reader) nextMove(b vote.Ballot, s vote.Standing) vote.Move { return vote.NextReaderMove(&b, s) }

func (reader) chooseToken(r *round) vote.Step {
	choice := r.choice.(*vote.TokenChoice)
	limit := r.core.masters.Time(r.start) + transport.Tolerance.Microseconds()
	return decide(r, func(b *vote.Ballot) vote.Step { return choice.ChooseToken(b, limit) })
}

// adjustRetry pauses longer after each split, because the tokens agree only after all readers have left for a moment.
func (reader) adjustRetry(c contest, failed *attempt, next retry) retry {
	if failed.hinderedByEntry() {
		failed.readerRef().retireEntry()
		if c.rounds < vote.MaxContestRounds {
			return retry{wanted: true, ownCause: true}
		}
	}
	if failed.split {
		next.wanted = c.splits < maxSplits && !c.overdue()
		next.jitter = max(c.pause(1), minMasterTimeout) << c.splits
	}
	return next
}

func (reader) adjustRound(r *round) {
	switch {
	case r.Op == transport.OpAcquire && r.Uptime:
		r.MinUptime = vote.RejoinsIn(r.settings.rejoinDelay, 0)
	case r.Op == transport.OpConfirm: // a master may have missed the acquire, and have the entry from an earlier reader
		r.TTL = r.settings.ttl
	case r.Op == transport.OpExtend || r.Op == transport.OpRepair:
		r.choice = vote.NewRenewal(r.Token, r.core.masters.Time(r.start))
	}
}

// roundEnded also follows up on masters that do not admit readers with this token: see [claim.skip].
func (k reader) roundEnded(r *round) {
	k.ordinary.roundEnded(r)
	switch r.Op {
	case transport.OpConfirm:
		if r.No() > 0 {
			r.claim.noteLacking(r)
		}
	case transport.OpExtend:
		r.claim.skip(r)
	case transport.OpRepair:
		r.claim.skip(r)
		r.claim.repairLater(r)
	case transport.OpSkip:
		r.claim.reopen(r)
	}
}

// wait lets a reader follow the one before it in the queue, once.
func (reader) wait(a acquisition) (*Lock, error) { return a.competeThenQueue("", true) }

// granted passes a reader's ticket on to the readers behind it.
func (reader) granted(q *queue.Queue, g *grant, ticket string) { g.queues.PassTicket(q, ticket) }

// writerPriority lets a reader wait like a writer if it fails again and again. The masters that it reaches then have different tokens, and
// agree only after all readers have left. A reader may stay forever, so the waiter keeps new ones out only once, for one TTL.
type writerPriority struct {
	lockedOut bool // a poll cannot tell whether the present readers admit this one, so it waits for their end
	active    bool
	until     time.Duration // since the start of the wait; 0 if it was never active
}

// refused begins or ends the writer priority of a reader.
func (k reader) refused(w *waiter) {
	if !w.ticket.drawn() {
		return
	}
	p := &w.priority
	if errors.Is(w.reason, ErrHeld) || w.metReaders() { // masters that disagree on a token may name no holder
		p.lockedOut = w.metReaders() && (p.lockedOut || w.refusals >= maxReaderRefusals)
	}
	if p.lockedOut && p.until == 0 {
		p.until = w.waited() + w.settings.ttl
	}
	if active := w.waited() < p.until; active != p.active {
		k.returnTicket(w)
		p.active = active
		w.ticket.text = k.ticketText(w)
	}
}

// attemptIsDue reports whether a reader that has been in line for so long must ask again, although the
// lock looks taken. A master that admits this reader may be back, and a poll would not show that. Such an
// attempt costs three requests, so it comes no more often than the present readers repair that master,
// and once more to end the priority.
func (p *writerPriority) attemptIsDue(waited, inLine time.Duration) bool {
	mayBeAdmitted := (p.active || p.lockedOut) && inLine >= vote.SkipAge
	priorityIsOver := p.active && waited >= p.until
	return mayBeAdmitted || priorityIsOver
}

// metReaders reports whether readers had the key on a master in the last attempt.
func (w *waiter) metReaders() bool {
	return w.refusal != nil && slices.ContainsFunc(w.refusal.Masters(), func(m *MasterError) bool {
		held, ok := m.Err.(*heldError)
		return ok && held.value == transport.SharedHolder
	})
}

// awaitsReaders reports whether the waiter is locked out by readers that are still there. They may lack a quorum of its masters.
func (p *writerPriority) awaitsReaders(v *view) bool {
	holder, _ := v.Holder()
	return p.lockedOut && holder == transport.SharedHolder
}

func (k reader) ticketText(w *waiter) string {
	if w.priority.active {
		return k.ordinary.ticketText(w)
	}
	return transport.ReadingTicket(w.ticket.time, w.client.core.reservationLife(), w.ticket.channel)
}

func (reader) adjustPoll(w *waiter, r *round) { r.Shared = !w.priority.active && !w.priority.lockedOut }

// returnTicket wakes the readers that its writer priority has kept out.
func (reader) returnTicket(w *waiter) { w.removeTicket(w.priority.active) }

// competeThenQueue enters the queue only after a refusal. With follows, the caller may get the ticket of the caller before it.
func (a *acquisition) competeThenQueue(ticket string, follows bool) (*Lock, error) {
	l, err := a.compete(ticket)
	if err != nil && ticket != "" { // its rollback has woken no client, and it may never poll the lock
		a.client.core.leave(a.name, "", true, a.settings)
	}
	if a.endsWith(err) {
		return l, err
	}
	at := a.enterQueue(a.timeLeft(), queue.Caller{Follows: follows})
	if at.Ticket != "" {
		return a.competeThenQueue(at.Ticket, false)
	}
	return a.waitAt(after(at, err))
}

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

// A master that has counted beyond the readers' token is closed to new readers, because a writer may have had that count. The present
// readers open it again in two rounds. A quorum skips all tokens up to a bound, and a repair reports that to the master.

// skip asks the masters to skip tokens if an extension or a repair has found closed ones. It does not wait.
func (c *claim) skip(after *round) {
	found := after.choice.(*vote.Renewal)
	bound := found.SkipTo(&after.Ballot)
	if bound == 0 || c.lease.Err() != nil {
		return
	}
	r := c.prepare(new(round), transport.OpSkip, c.token, 0)
	r.Bound, r.choice = bound, vote.Skip{Closed: found.Closed}
	r.send()
}

// reopen repairs the closed masters after a skip.
func (c *claim) reopen(skip *round) {
	c.repairBelow(skip.Bound, skip.choice.(vote.Skip).Reopens(&skip.Ballot), c.lease.KeyLife())
}

// repairLater repeats a repair where it has left no open list. New readers need these masters, even if this one never extends.
func (c *claim) repairLater(r *round) {
	masters := slices.Concat(r.choice.(*vote.Renewal).Closed, r.Masters(missed), r.Masters(vote.Vote.Refused))
	if len(masters) == 0 || c.core.closed() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if planned := len(c.lacking) > 0; !planned && !c.released.Load() {
		c.repairTimer = c.core.clock.AfterFunc(vote.SkipAge, c.repairUnlessClosed)
	}
	masters = append(masters, c.lacking...)
	slices.Sort(masters)
	c.lacking = slices.Compact(masters)
}
