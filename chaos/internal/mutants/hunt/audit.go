package main

import (
	"slices"

	"github.com/quorumlock/quorumlock/chaos/internal/sim"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// An audit checks a single request on a single master against the individual steps of the
// correctness proofs and the rules for waiters. A violated step is far more common than the
// overlapping holders it can lead to, because the other masters mask it.
type audit struct {
	*transport.Request
	trial         *trial
	master        int
	reply         transport.Reply
	before, after keys

	slot                  int
	old, own              entry // the client's entry in slot, before and after the request
	heldBefore, heldAfter bool
	done                  bool
}

// auditor returns an Auditor that audits each of the client's requests to master.
func (w *watch) auditor(master int) sim.Auditor {
	return func(r *transport.Request) func(transport.Reply) {
		before := w.peek(master, r.Name)
		return func(reply transport.Reply) {
			a := audit{
				Request: r,
				trial:   w.trial,
				master:  master,
				reply:   reply,
				before:  before,
				after:   w.peek(master, r.Name),
			}
			a.slot = slotOf(r, reply)
			a.done = reply.Err == nil && reply.Status == transport.Done
			if a.slot >= w.trial.search.slotCount() {
				a.forbid(true, exclusion, "uses a slot that the lock does not have")
				return
			}
			a.old, a.heldBefore = a.before.find(a.slot, r.Value)
			a.own, a.heldAfter = a.after.find(a.slot, r.Value)
			a.checkEntries()
			a.checkCounters()
			a.checkMarks()
			a.checkAdmission()
			a.checkHandover()
			a.checkList()
		}
	}
}

// slotOf returns the slot that reply refers to.
func slotOf(r *transport.Request, reply transport.Reply) int {
	if reply.Survey != nil && reply.Survey.Offered >= 0 {
		return int(reply.Survey.Offered)
	}
	return int(r.Slot)
}

// forbid records a violation of property if happened is true.
func (a *audit) forbid(happened bool, property, what string) {
	if happened {
		a.trial.violated(property, "%v on master %c %s: %q, from %v to %v",
			a.Op, 'A'+a.master, what, a.Value, a.before, a.after)
	}
}

func (a *audit) is(ops ...transport.Op) bool { return slices.Contains(ops, a.Op) }

// admits reports whether the request created the client's entry.
func (a *audit) admits() bool { return a.heldAfter && !a.heldBefore }

// checkEntries checks how the request changed the holders' entries and their leases.
func (a *audit) checkEntries() {
	for _, e := range a.before.entries {
		foreign := e.value != a.Value && !transport.IsReservation(e.value)
		// A reader's repair must take over a reader list with a stale token. The other entries on
		// that list then change their token, but nothing else.
		takenOver := a.Shared && a.is(transport.OpRepair) && 0 < e.token && e.token < max(a.Token, a.Bound)
		if takenOver {
			a.forbid(!a.done, progress, "leaves a list that belongs to no valid lock")
			e.token = a.Token
		}
		a.forbid(foreign && !slices.Contains(a.after.entries, e), exclusion, "changes another client's lock")
	}
	creates := a.is(transport.OpAcquire, transport.OpRepair)
	holds := creates || a.is(transport.OpConfirm, transport.OpExtend)
	renews := a.admits() || a.done && (a.is(transport.OpExtend) || a.Shared && holds)
	a.forbid(a.done && holds && !a.heldAfter, exclusion, "succeeds without the key")
	shortened := a.heldAfter && a.own.life < a.old.life || renews && a.own.life < a.TTL
	a.forbid(shortened, exclusion, "shortens the lease")
	a.forbid(a.own.life > max(a.old.life, a.TTL), progress, "keeps the key beyond the lease")
	a.forbid(a.admits() && a.Joins, validity, "restores another reader's lost entry")
	a.forbid(a.admits() && !creates, tidiness, "creates the key")
	a.forbid(a.is(transport.OpRelease) && a.heldAfter, tidiness, "leaves the key")
	a.forbid(a.is(transport.OpRelease) && a.done != a.heldBefore, validity, "returns the wrong result")
}

// checkCounters checks that no counter decreased and that a granted token matches its counter.
func (a *audit) checkCounters() {
	for slot, counter := range a.after.counters {
		a.forbid(counter < a.before.counters[slot], tokens, "lowers a counter")
	}
	if !a.done || !a.is(transport.OpAcquire, transport.OpConfirm) {
		return
	}
	counter, token := a.after.counters[a.slot], a.reply.Token
	if a.is(transport.OpConfirm) {
		token = a.Token
	}
	a.forbid(!a.heldAfter, tokens, "gives a token to a client without the key")
	current := token == counter || a.Shared && token == a.before.marked
	a.forbid(!current || a.Shared && a.own.token != token, tokens, "gives a token that differs from the counter")
	a.forbid(a.admits() && !a.Shared && counter == a.before.counters[a.slot], tokens, "does not increment the counter")
	stale := a.Token > 0 && token < a.reply.Time-transport.Tolerance.Microseconds()
	a.forbid(stale && a.admits() && a.before.marked == 0, tokens, "begins with a stale token")
}

// checkMarks checks that a reader list is opened only if no grant on this master can have a larger
// token.
func (a *audit) checkMarks() {
	token, counter := a.after.marked, a.after.counters[0]
	wasOpen := token == a.before.marked || token == a.before.counters[0]
	skipped := a.is(transport.OpRepair) && counter < a.Bound
	a.forbid(token != 0 && token != counter && !wasOpen && !skipped, tokens, "opens a list below the counter")
	a.forbid(a.done && skipped && token == 0, progress, "leaves a list closed after a skip")
	a.forbid(a.done && a.is(transport.OpSkip) && counter < a.Bound, tokens, "can still issue a skipped token")
}

// checkAdmission checks that the master was right to grant or refuse an acquire request.
func (a *audit) checkAdmission() {
	if !a.is(transport.OpAcquire) {
		return
	}
	if rejoining := a.Shared && a.trial.search.rejoin && a.reply.Uptime < minUptime; rejoining {
		a.forbid(a.done, tokens, "admits a reader before the rejoin delay has passed")
		return
	}
	if joins := a.Shared && a.done; !a.admits() && !joins {
		offered := a.reply.Survey != nil && a.reply.Survey.Offered >= 0
		shouldGrant := !a.heldAfter && !a.Joins && (offered || a.after.isFree(a.slot))
		a.forbid(shouldGrant, progress, "refuses a lock that is free or offered")
		return
	}
	// passes reports whether this grant overtakes the waiter with the given ticket. A reader that
	// goes ahead of another reader does not count.
	passes := func(ticket string) bool {
		return ticket != "" && (a.Ticket == "" || ticket < a.Ticket) && !(a.Shared && transport.Reads(ticket))
	}
	a.forbid(passes(a.before.reservedFor(a.slot)), fairness, "takes an earlier waiter's reservation")
	passesWriter := a.before.writerFirst && slices.ContainsFunc(a.before.tickets, passes)
	a.forbid(passesWriter, fairness, "overtakes a waiting writer")
	skipsList := a.AnySlot && a.Ticket == "" && len(a.after.tickets) > 0
	a.forbid(skipsList, fairness, "gives a slot to a newcomer while clients wait")
}

// checkHandover checks that a freed lock is reserved for a connected waiter.
func (a *audit) checkHandover() {
	t, waiting := a.trial, a.after.tickets
	for slot := range t.search.kind.slots {
		handsOver := a.Wake && (a.is(transport.OpLeave) || a.heldBefore && slot == a.slot)
		a.forbid(handsOver && a.after.isFree(slot) && len(waiting) > 0, progress, "does not hand a free lock to a waiter")
		// Readers are exempt: the last one reserves the lock even for an unresponsive writer.
		if reservedFor := a.after.reservedFor(slot); reservedFor != a.before.reservedFor(slot) && !a.Shared {
			forCrashed := t.crashed != nil && t.crashed.isTicket(reservedFor)
			a.forbid(forCrashed, progress, "reserves the lock for a client without a connection")
		}
	}
}

// checkList checks how the request changed the wait list.
func (a *audit) checkList() {
	before, after := a.before.tickets, a.after.tickets
	a.forbid(!slices.IsSorted(after), fairness, "leaves the tickets out of order")
	a.forbid(a.is(transport.OpLeave) && slices.Contains(after, a.Value), tidiness, "leaves the ticket")

	// A master may drop another client's ticket only when it notifies the front of the wait list,
	// or when a writer has failed to renew its priority. This check skips requests for a semaphore.
	own := func(ticket string) bool { return ticket == a.Value || ticket == a.Ticket }
	staysTaken := a.Slots == 0 && !a.before.isFree(0) && slices.Equal(a.before.entries, a.after.entries)
	takesOverPriority := a.is(transport.OpWait) && a.after.writerFirst && !a.trial.search.faultFree
	for _, ticket := range before {
		if silentWriter := !transport.Reads(ticket) && ticket < a.Value; silentWriter && takesOverPriority {
			continue
		}
		dropsOther := staysTaken && !own(before[0]) && !own(ticket) && !slices.Contains(after, ticket)
		a.forbid(dropsOther, fairness, "drops another client's ticket")
	}
}
