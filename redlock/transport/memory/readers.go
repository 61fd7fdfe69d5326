package memory

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// This file follows scripts/readers.lua. While readers hold a lock, its key has a list with one
// entry for each reader, and one token for the whole list. A list admits new readers only while it
// is open: its token equals the master's counter, or an entry has a mark that says that the list was
// open earlier. docs/design/proofs/readers.md has the operations as a table, with the proof.

const (
	// maxSkip is how far the bound of a skip may be ahead of the master's clock.
	maxSkip = 2 * time.Second

	// priorityTTL is how long a waiting writer keeps new readers out, unless a writer renews that
	// priority.
	priorityTTL = 2 * time.Second

	// These are the steps of a priority, by how much of its life is left.
	priorityStale   = 1500 * time.Millisecond // a poll of one of the first writers renews it
	priorityDue     = time.Second             // the first writers poll again
	priorityWatched = 750 * time.Millisecond  // the later writers poll again
	priorityOverdue = 400 * time.Millisecond  // the first writers count as gone

	// lastTokenTTL is how long the master remembers the token of a list that has ended.
	lastTokenTTL = time.Second

	// pollingReservation is how long a writer that receives no messages may need until its next attempt.
	pollingReservation = 500 * time.Millisecond
)

// readers wraps a request with the operations on a shared lock. The request comes from a reader, or
// from a writer that waits for readers.
type readers struct{ *request }

// A readerList is the list of a lock's readers, with the entry of the requesting client set apart.
type readerList struct {
	// Readers has the token, the end of a writer's priority, and the entries of all other readers.
	transport.Readers

	// exists is true if the lock's key has a list.
	exists bool

	// marked is true if any entry has a mark, which keeps the list open.
	marked bool

	// ownExpiry is when the client's entry expires. It is zero if the client has no entry.
	ownExpiry time.Time
}

func (l *readerList) hasOwn() bool    { return !l.ownExpiry.IsZero() }
func (l *readerList) hasOthers() bool { return len(l.Entries) > 0 }

// admits reports whether a new reader with this token may join the list. The list must have the
// same token. That token must also equal counted, the master's counter, unless a marked entry keeps
// the list open.
func (l *readerList) admits(token, counted transport.Token) bool {
	return l.exists && l.Token == token && (l.marked || token == counted)
}

// setToken gives the list a token. A mark keeps the list open only for the token that it was set
// for, so setToken removes all marks if the token changes.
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

// unexpired removes the entries that have expired, and returns the others.
func (r readers) unexpired(entries []transport.Reader) []transport.Reader {
	return slices.DeleteFunc(entries, func(e transport.Reader) bool { return e.End.Before(r.time()) })
}

// readList returns the list in the lock's key, without the entries that have expired.
func (r readers) readList() (list readerList) {
	if list.Readers, list.exists = transport.ParseReaders(r.text(r.key)); !list.exists {
		return readerList{Readers: transport.Readers{Gate: r.time().Add(priorityTTL)}}
	}
	list.Entries = r.unexpired(list.Entries)
	list.marked = slices.ContainsFunc(list.Entries, func(e transport.Reader) bool { return e.Marked })
	if own := slices.IndexFunc(list.Entries, func(e transport.Reader) bool { return e.Value == r.value }); own >= 0 {
		list.ownExpiry = list.Entries[own].End
		list.Entries = slices.Delete(list.Entries, own, own+1)
	}
	return list
}

// writeList stores a list in the lock's key, and returns its argument done unless the write fails.
// The list must have at least one entry. The entry that ends last comes first, and the key expires
// with that entry.
func (r readers) writeList(list readerList, done reply) reply {
	if list.hasOwn() {
		before := 0
		for before < len(list.Entries) && list.Entries[before].End.After(list.ownExpiry) {
			before++
		}
		list.Entries = slices.Insert(list.Entries, before, transport.Reader{Value: r.value, End: list.ownExpiry, Marked: list.marked})
	}
	return r.set(entry{key: r.key, text: list.String(), expires: max(list.Entries[0].End.UnixMilli(), r.nowMs+1)}, done)
}

// allowWrites sets the key's expiry to one second after the end of its last entry. The script makes
// this its first write, because a server whose memory is full would refuse a SET as the first
// write. The next write of the list replaces that expiry, so the model shows it only if the request
// fails before that write.
func (r readers) allowWrites() {
	all, _ := transport.ParseReaders(r.text(r.key))
	r.keys.put(entry{key: r.key, text: r.text(r.key), expires: all.Entries[0].End.Add(time.Second).UnixMilli()})
}

// removeEntry takes the client out of a list that has other readers.
func (r readers) removeEntry(list readerList) reply {
	list.ownExpiry = time.Time{}
	return r.writeList(list, reply{})
}

// asRevoked returns a copy of the request with the client's value in its revoked form, so that the
// copy acts on the client's revoked entry. To other clients, a revoked entry is just one more
// reader.
func (r readers) asRevoked() readers {
	other := *r.request
	other.value = revoked(r.value)
	return readers{&other}
}

// isRevoked reports whether the client's entry has been revoked.
func (r readers) isRevoked(list readerList) bool {
	return !list.hasOwn() && slices.ContainsFunc(list.Entries, func(e transport.Reader) bool { return e.Value == revoked(r.value) })
}

// raisedCounter returns the counter that the master stores when a reader enters with a token that was
// granted earlier. A counter that equals the token stays as it is. Any other counter rises to at
// least the token and oldestProposal.
//
// The master may have had a larger counter that has since expired. If an old token became the
// counter again, the list would wrongly admit new readers.
func (r readers) raisedCounter(counted, token transport.Token) transport.Token {
	if counted == token {
		return counted
	}
	return max(counted, token, r.oldestProposal())
}

// enter adds or prolongs the client's entry, gives the list the token, and stores counted as the
// counter. It refuses if the list has other readers with another token.
//
// The reply has the largest token that this master may have granted. That is the list's token if
// the list admits new readers, and otherwise the counter.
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

// writerBefore returns the ticket of the first writer that has waited longer than this ticket, or
// "". Every waiting writer comes before the ticket "".
func (r readers) writerBefore(ticket string) string {
	for _, other := range r.tickets() {
		if !transport.Reads(other) && (ticket == "" || other < ticket) {
			return other
		}
	}
	return ""
}

// mayEnter reports whether a new reader may enter. It may not if a writer has the key, or if the
// reader would pass a waiting writer that has priority or a reservation.
func (r readers) mayEnter(list readerList) bool {
	if list.exists {
		return list.Gate.Before(r.time()) || r.writerBefore(r.ticket) == ""
	}
	if r.free() || r.mayTake() {
		return true
	}
	return transport.Reads(r.reservedFor()) && r.writerBefore(r.ticket) == ""
}

// takesPriority reports whether the client waits with the ticket of a writer. A reader does that to
// get a new token.
func (r readers) takesPriority() bool { return r.ticket != "" && !transport.Reads(r.ticket) }

// firstToken returns the token for a new list of readers. If the counter has not changed since the
// last list, the new list reuses that list's token. So the masters agree on the token even if some
// still have the old list. Otherwise the token is the next counter. That is also so if the last
// token is old, because it may be too low after the loss of a counter.
func (r readers) firstToken(counted transport.Token) transport.Token {
	last, _ := tokenIn(r.read(r.lastTokenKey()))
	if last == counted && counted >= r.oldestProposal() && !r.takesPriority() {
		return counted
	}
	if r.Token == transport.OwnTime && !r.takesPriority() { // rounded as the client would, if it knew the time
		return r.nextCounter(counted, r.now-r.now%time.Second.Microseconds())
	}
	return r.nextCounter(counted, r.Token)
}

// acquire adds the client to an open list, or begins a list if the lock is free.
func (r readers) acquire() reply {
	if rejoining := r.uptime() < r.MinUptime; rejoining {
		return gone
	}
	list := r.readList()
	if !r.mayEnter(list) {
		return r.refusal(r.key)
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

// missing returns the reply for a reader whose entry is not in the lock's key. If other readers
// have the key, the reply is "gone" and not "held", because they do not keep this reader out.
func (r readers) missing(list readerList) reply {
	if list.exists {
		return gone
	}
	return r.refusal(r.key)
}

// confirm gives the list the client's token, if the client has an entry. It refuses a token below
// the counter, unless the list is open with that token.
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

// renew adds or prolongs the entry of a reader that has been granted its token.
func (r readers) renew(list readerList) reply {
	counted, err := r.counter()
	if err != nil {
		return reply{Err: err}
	}
	return r.enter(list, r.Token, r.raisedCounter(counted, r.Token))
}

// extend prolongs the client's entry, if the list still has it.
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

// repair adds the client's entry, unless a writer has the key. It takes over a list whose token no
// valid lock can have: a smaller token than the client's, or one that was skipped.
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

// skip raises the counter to the request's bound, which promises that the master grants no token
// between the client's token and that bound. Once the counter is above the list's token, only a
// marked entry keeps the list open to new readers. So skip refuses if the entry of another reader
// has no mark.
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
	r.set(entry{key: r.lastTokenKey(), kind: numberKind, number: list.Token, expires: r.nowMs + lastTokenTTL.Milliseconds()}, done)
	if r.wake && !list.Gate.Before(r.time()) && writer != r.ticket && transport.ReservationOf(writer) > 0 {
		r.reserve(writer, pollingReservation)
	}
	return done
}

// release removes the client's entry, and ends the list if that was the last entry.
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

// revoke replaces the value of a reader's entry, so that the reader cannot extend it. The end of the
// entry and the token of the list stay.
func (r readers) revoke() reply {
	switch list := r.readList(); {
	case list.hasOwn():
		return r.asRevoked().writeList(list, refusedAsRevoked(r.value))
	case r.isRevoked(list):
		return refusedAsRevoked(r.value)
	}
	return gone
}

// behindBlockedReader reports whether a reader waits between an earlier writer and this client.
func (r readers) behindBlockedReader() bool {
	writer := r.writerBefore(r.ticket)
	return writer != "" && slices.ContainsFunc(r.tickets(), func(other string) bool {
		return transport.Reads(other) && writer < other && other < r.ticket
	})
}

// keepPriority runs when a writer polls, and returns the time until that writer must poll again. If
// it is due, keepPriority renews the priority with which waiting writers keep new readers out.
//
// Only the writers ahead of the first waiting reader renew the priority, so that it stops blocking
// that reader once they are gone. A writer behind that reader only watches the priority. If the
// earlier writers fail to renew it, this writer drops their tickets and renews it itself.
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
	r.writeList(list, reply{})
	return priorityTTL - priorityDue
}

// wait adds the client's ticket to the list of waiting clients. If the client is a writer, it gets
// priority over new readers. The reply tells a writer to poll again before that priority ends, and
// a reader to poll again when it ends.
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
		return reply{}
	}
	if list.exists && maxDelay > 0 {
		answer.Quiet = max(0, min(answer.Quiet, maxDelay))
	}
	return answer
}

// leave removes the client's ticket. If the request asks to wake a client, leave also wakes the
// readers that this client has kept out.
func (r readers) leave() reply {
	answer := r.request.leave()
	if r.wake && r.isShared() {
		r.wakeReaders()
	}
	return answer
}

// dropWriters removes the tickets of the writers before this client. The writers that are still
// there get a message, and come back with their tickets.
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
