package memory

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// This file mirrors scripts/readers.lua. While readers hold a lock, its key contains a list with
// one entry per reader and a single shared token. The list admits new readers only while it is
// open, meaning that its token equals the master's counter or that an entry is marked to show that
// the list was open earlier. docs/design/proofs/readers.md summarizes the operations in a table and
// gives the proof.

const (
	// maxSkip is how far a skip's bound may be ahead of the master's clock.
	maxSkip = 2 * time.Second

	// priorityTTL is how long a waiting writer keeps new readers out unless the priority is
	// renewed.
	priorityTTL = 2 * time.Second

	// Thresholds on the priority's remaining time. The leading writers are those in line ahead of
	// every blocked reader.
	priorityStale   = 1500 * time.Millisecond // a leading writer's poll renews it
	priorityDue     = time.Second             // the leading writers poll
	priorityWatched = 750 * time.Millisecond  // the other writers poll
	priorityOverdue = 400 * time.Millisecond  // the leading writers are presumed gone

	// lastTokenTTL is how long the master remembers a list's token after its last reader leaves.
	lastTokenTTL = time.Second

	// pollingReservation is the time that a writer may need to retry if it receives no messages.
	pollingReservation = 500 * time.Millisecond
)

// readers implements the operations for a shared lock. The request comes from a reader or from a
// writer that is waiting for readers.
type readers struct{ *request }

// A readerList is a lock's parsed reader list, with the requesting client's entry split out.
type readerList struct {
	// Readers holds the token, the expiry of the writers' priority, and the other readers' entries.
	transport.Readers

	// exists is true if the lock key holds a list.
	exists bool

	// marked is true if any entry is marked, which keeps the list open.
	marked bool

	// ownExpiry is when the client's entry expires, or zero if it has none.
	ownExpiry time.Time
}

func (l *readerList) hasOwn() bool    { return !l.ownExpiry.IsZero() }
func (l *readerList) hasOthers() bool { return len(l.Entries) > 0 }

// admits reports whether a new reader with the given token may join. The token must match the
// list's and, unless a marked entry keeps the list open, also equal counted, the master's counter.
func (l *readerList) admits(token, counted transport.Token) bool {
	return l.exists && l.Token == token && (l.marked || token == counted)
}

// setToken sets the list's token. If the token changes, it clears the marks, which applied only to
// the old token.
func (l *readerList) setToken(token transport.Token) {
	if l.exists && l.Token == token {
		return
	}
	l.exists, l.Token, l.marked = true, token, false
	for i := range l.Entries {
		l.Entries[i].Marked = false
	}
}

func (r readers) time() time.Time { return time.UnixMilli(r.nowMs) }

func (r readers) lastTokenKey() string { return transport.LastSharedKey(r.Name) }

// isShared reports whether readers hold the lock.
func (r readers) isShared() bool {
	return strings.HasPrefix(r.text(r.key), transport.SharedHolder+"\n")
}

// unexpired filters out expired entries in place.
func (r readers) unexpired(entries []transport.Reader) []transport.Reader {
	return slices.DeleteFunc(entries, func(e transport.Reader) bool { return e.End.Before(r.time()) })
}

// readList parses the list in the lock key, omitting expired entries. If the key holds no list, it
// returns an empty one in which the writers' priority starts now.
func (r readers) readList() (list readerList) {
	if list.Readers, list.exists = transport.ParseReaders(r.text(r.key)); !list.exists {
		return readerList{Gate: r.time().Add(priorityTTL)}
	}
	list.Entries = r.unexpired(list.Entries)
	list.marked = slices.ContainsFunc(list.Entries, func(e transport.Reader) bool { return e.Marked })
	isOwn := func(e transport.Reader) bool { return e.Value == r.value }
	if own := slices.IndexFunc(list.Entries, isOwn); own >= 0 {
		list.ownExpiry = list.Entries[own].End
		list.Entries = slices.Delete(list.Entries, own, own+1)
	}
	return list
}

// writeList stores list in the lock key and returns done, unless the write fails. The list must not
// be empty. Entries are ordered by expiry, latest first, and the key expires with the first entry.
func (r readers) writeList(list readerList, done reply) reply {
	if list.hasOwn() {
		before := 0
		for before < len(list.Entries) && list.Entries[before].End.After(list.ownExpiry) {
			before++
		}
		own := transport.Reader{Value: r.value, End: list.ownExpiry, Marked: list.marked}
		list.Entries = slices.Insert(list.Entries, before, own)
	}
	// Like the script, avoid an expiry of exactly now, which Valkey and Redis treat differently.
	return r.set(entry{key: r.key, text: list.String(), expires: max(list.Entries[0].End.UnixMilli(), r.nowMs+1)}, done)
}

// allowWrites sets the key to expire one second after its longest-lived entry. The script does this
// first because a server that is out of memory rejects SET as a script's first write. Writing the
// list overrides this expiry, so in the model it is visible only if the request fails before then.
func (r readers) allowWrites() {
	all, _ := transport.ParseReaders(r.text(r.key))
	r.keys.put(entry{key: r.key, text: r.text(r.key), expires: all.Entries[0].End.Add(time.Second).UnixMilli()})
}

// removeEntry removes the client from a list that contains other readers.
func (r readers) removeEntry(list readerList) reply {
	list.ownExpiry = time.Time{}
	return r.writeList(list, success)
}

// asRevoked returns a copy of the request that acts on the revoked form of the client's entry. To
// other clients, a revoked entry is just another reader.
func (r readers) asRevoked() readers {
	other := *r.request
	other.value = revoked(r.value)
	return readers{&other}
}

// isRevoked reports whether the client's entry has been revoked.
func (r readers) isRevoked(list readerList) bool {
	return !list.hasOwn() && slices.ContainsFunc(list.Entries, func(e transport.Reader) bool {
		return e.Value == revoked(r.value)
	})
}

// raisedCounter returns the counter to store when a reader enters with a previously granted token.
// A counter equal to the token is left unchanged. Any other is raised to at least the token and
// oldestProposal.
//
// The master may have had a higher counter that has since expired. If a stale token became the
// counter again, the list would wrongly admit new readers.
func (r readers) raisedCounter(counted, token transport.Token) transport.Token {
	if counted == token {
		return counted
	}
	return max(counted, token, r.oldestProposal())
}

// enter adds or extends the client's entry, sets the list's token, and stores counted as the
// counter. It refuses if other readers hold the lock with a different token.
//
// The reply carries the highest token that this master may have granted: the list's token if the
// list is open, and the counter otherwise.
func (r readers) enter(list readerList, token, counted transport.Token) reply {
	if list.hasOthers() && list.Token != token {
		if list.hasOwn() {
			r.removeEntry(list)
		}
		return r.refusal(r.key)
	}
	list.setToken(token)
	onlySkippedTokens := counted < r.SkipBound()
	list.marked = list.admits(token, counted) || onlySkippedTokens
	if end := r.time().Add(r.TTL); end.After(list.ownExpiry) {
		list.ownExpiry = end
	}
	done := r.setCounter(counted)
	if failed(done) {
		return done
	}
	if list.marked {
		done.Token = token
	}
	return r.writeList(list, done)
}

// writerBefore returns the ticket of the first writer in line ahead of ticket, or "" if there is
// none. If ticket is empty, every waiting writer counts as ahead.
func (r readers) writerBefore(ticket string) string {
	for _, other := range r.tickets() {
		if !transport.Reads(other) && (ticket == "" || other < ticket) {
			return other
		}
	}
	return ""
}

// mayEnter reports whether it is a new reader's turn. It is not if a writer holds the key, or if
// the reader would overtake a waiting writer that has priority or a reservation.
func (r readers) mayEnter(list readerList) bool {
	if list.exists {
		return list.Gate.Before(r.time()) || r.writerBefore(r.ticket) == ""
	}
	if r.free() || r.mayTake() {
		return true
	}
	return transport.Reads(r.reservedFor()) && r.writerBefore(r.ticket) == ""
}

// takesPriority reports whether the client has a writer's ticket. A reader takes such a ticket when
// it needs a new token.
func (r readers) takesPriority() bool { return r.ticket != "" && !transport.Reads(r.ticket) }

// firstToken returns the token for a new reader list. If the counter has not moved since the
// previous list, that list's token is reused, so that the masters agree even if some still hold the
// old list. Otherwise the counter advances. It also advances if the previous token is not recent,
// because such a token might be too low after a counter was lost, or if the client has a writer's
// ticket.
func (r readers) firstToken(counted transport.Token) transport.Token {
	last, _ := tokenIn(r.read(r.lastTokenKey()))
	if last == counted && counted >= r.oldestProposal() && !r.takesPriority() {
		return counted
	}
	// Round down to the second, as the client would if it knew the time.
	if r.Token == transport.OwnTime && !r.takesPriority() {
		return r.nextCounter(counted, r.now-r.now%time.Second.Microseconds())
	}
	return r.nextCounter(counted, r.Token)
}

// acquire adds the client to an open list, or starts a new list if the lock is free.
func (r readers) acquire() reply {
	list := r.readList()
	if !r.mayEnter(list) {
		return r.refusal(r.key)
	}
	if rejoining := r.uptime() < r.MinUptime; rejoining {
		return gone
	}
	if r.Joins && !list.hasOwn() {
		return gone
	}
	if r.isRevoked(list) {
		return gone
	}
	counted, err := r.counter()
	if err != nil {
		return reply{Err: err}
	}
	if list.admits(list.Token, counted) {
		return r.enter(list, list.Token, r.raisedCounter(counted, list.Token))
	}
	if list.hasOwn() || list.hasOthers() {
		return r.refusal(r.key)
	}
	token := r.firstToken(counted)
	return r.enter(list, token, token)
}

// missing returns the reply for a reader that has no entry. If other readers hold the key, the
// reply is Gone rather than Held, because they do not exclude this reader.
func (r readers) missing(list readerList) reply {
	if list.exists {
		return gone
	}
	return r.refusal(r.key)
}

// confirm sets the list's token to the client's, provided that the client has an entry. It refuses
// a token below the counter, unless the list is already open with that token.
func (r readers) confirm() reply {
	list := r.readList()
	if !list.hasOwn() {
		return r.missing(list)
	}
	counted, err := r.counter()
	if err != nil {
		return reply{Err: err}
	}
	if list.admits(r.Token, counted) {
		return r.enter(list, r.Token, r.raisedCounter(counted, r.Token))
	}
	if counted > r.Token {
		return reply{Status: transport.Ahead, Token: counted}
	}
	return r.enter(list, r.Token, r.Token)
}

// renew adds or extends the entry of a reader whose token has already been granted.
func (r readers) renew(list readerList) reply {
	counted, err := r.counter()
	if err != nil {
		return reply{Err: err}
	}
	return r.enter(list, r.Token, r.raisedCounter(counted, r.Token))
}

// extend renews the client's entry if it is still in the list.
func (r readers) extend() reply {
	list := r.readList()
	if r.isRevoked(list) {
		return refusedAsRevoked(r.value)
	}
	if !list.hasOwn() {
		return r.missing(list)
	}
	r.allowWrites()
	return r.renew(list)
}

// repair restores the client's entry unless a writer holds the key. It takes over a list whose
// token cannot belong to a valid lock, because it is lower than the client's or was skipped.
func (r readers) repair() reply {
	list := r.readList()
	if r.isRevoked(list) {
		return refusedAsRevoked(r.value)
	}
	if hasWriter := !r.free() && !list.exists && r.reservedFor() == ""; hasWriter {
		return r.refusal(r.key)
	}
	if list.exists && list.Token < cmp.Or(r.SkipBound(), r.Token) {
		list.setToken(r.Token)
	}
	return r.renew(list)
}

// skip raises the counter to the request's bound, promising that the master will grant no token
// between the client's token and that bound. Once the counter exceeds the list's token, only a
// marked entry keeps the list open, so skip refuses if any other reader's entry is unmarked.
func (r readers) skip() reply {
	list := r.readList()
	if !list.hasOwn() {
		return r.missing(list)
	}
	counted, err := r.counter()
	if err != nil {
		return reply{Err: err}
	}
	hasUnmarked := slices.ContainsFunc(list.Entries, func(e transport.Reader) bool { return !e.Marked })
	if !list.admits(r.Token, counted) || hasUnmarked || r.SkipBound() > r.now+maxSkip.Microseconds() {
		return r.refusal(r.key)
	}
	list.marked = true
	r.allowWrites()
	return r.enter(list, r.Token, max(r.raisedCounter(counted, r.Token), r.SkipBound()))
}

// releaseLast deletes the list when its last reader leaves, remembers the list's token, and passes
// the lock on. If a waiting writer has priority, the lock is reserved for that writer even if no
// message reaches it.
func (r readers) releaseLast(list readerList) reply {
	writer := r.writerBefore("")
	r.keys.remove(r.key)
	done := r.passOn()
	r.set(entry{
		key:     r.lastTokenKey(),
		kind:    numberKind,
		number:  list.Token,
		expires: r.nowMs + lastTokenTTL.Milliseconds(),
	}, done)
	if r.wake && !list.Gate.Before(r.time()) && writer != r.ticket && transport.ReservationOf(writer) > 0 {
		r.reserve(writer, pollingReservation)
	}
	return done
}

// release removes the client's entry, and deletes the list if no other entry remains. A revoked
// entry is removed too, but the reply is a refusal, so that the reader learns that it lost the
// lock.
func (r readers) release() reply {
	list := r.readList()
	switch {
	case !list.exists:
		return r.request.release()
	case r.isRevoked(list):
		r.asRevoked().release()
		return refusedAsRevoked(r.value)
	case !list.hasOwn():
		return gone
	case !list.hasOthers():
		return r.releaseLast(list)
	}
	return r.removeEntry(list)
}

// revoke replaces the value in a reader's entry so that the reader cannot extend it. The entry's
// expiry and the list's token are preserved.
func (r readers) revoke() reply {
	switch list := r.readList(); {
	case list.hasOwn():
		return r.asRevoked().writeList(list, refusedAsRevoked(r.value))
	case r.isRevoked(list):
		return refusedAsRevoked(r.value)
	}
	return gone
}

// behindBlockedReader reports whether a reader is in line between an earlier writer and the client.
func (r readers) behindBlockedReader() bool {
	writer := r.writerBefore(r.ticket)
	return writer != "" && slices.ContainsFunc(r.tickets(), func(other string) bool {
		return transport.Reads(other) && writer < other && other < r.ticket
	})
}

// keepPriority handles a writer's poll. It renews the writers' priority over new readers if
// necessary, and returns the time until this writer must poll again.
//
// Only the writers ahead of the first waiting reader renew the priority, so that it stops blocking
// that reader once they are gone. A writer behind that reader merely monitors it. If the earlier
// writers fail to renew it, this writer drops their tickets and takes over.
func (r readers) keepPriority(list readerList) time.Duration {
	switch left, watches := list.Gate.Sub(r.time()), r.behindBlockedReader(); {
	case watches && left > priorityWatched:
		return left - priorityWatched
	case watches && left > priorityOverdue:
		return left - priorityOverdue
	case watches:
		r.dropWriters()
	case left > priorityStale:
		return left - priorityDue
	}
	list.Gate = r.time().Add(priorityTTL)
	r.writeList(list, success)
	return priorityTTL - priorityDue
}

// wait adds the client's ticket to the wait list and gives a writer priority over new readers. The
// reply tells a writer to poll before the priority expires, and a reader to poll when it expires.
func (r readers) wait() reply {
	list := r.readList()
	overtakesWriter := r.free() && r.writerBefore(r.ticket) != ""
	admitted := r.Shared && r.mayEnter(list) && !overtakesWriter
	maxDelay := list.Gate.Sub(r.time()) + time.Millisecond
	if list.hasOthers() && r.takesPriority() {
		maxDelay = r.keepPriority(list)
	}
	answer := r.request.wait()
	if admitted {
		return success
	}
	if list.exists && maxDelay > 0 {
		answer.Quiet = max(0, min(answer.Quiet, maxDelay))
	}
	return answer
}

// leave removes the client's ticket. If r.wake is set, it also wakes the readers that the client
// was blocking.
func (r readers) leave() reply {
	answer := r.request.leave()
	if r.wake && r.isShared() {
		r.wakeReaders()
	}
	return answer
}

// dropWriters removes the writers ahead of the client from the wait list. Any that are still alive
// are notified and rejoin with their original tickets.
func (r *request) dropWriters() {
	var kept []string
	for _, ticket := range r.tickets() {
		if ticket >= r.ticket || transport.Reads(ticket) {
			kept = append(kept, ticket)
		} else {
			r.notify([]string{ticket}, r.Name+transport.NextSuffix)
		}
	}
	r.storeTickets(kept)
}
