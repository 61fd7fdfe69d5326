package memory

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

const (
	maxSkip           = 2 * time.Second
	priorityLife      = 2 * time.Second
	priorityStale     = 1500 * time.Millisecond
	priorityDue       = time.Second
	priorityWatched   = 750 * time.Millisecond
	priorityOverdue   = 400 * time.Millisecond
	lastTokenLife     = time.Second
	silentReservation = 500 * time.Millisecond
)

// readers has the functions of scripts/readers.lua.
type readers struct{ *request }

// A readerList is the list of a lock, as one client sees it.
type readerList struct {
	transport.Readers           // without the client's entry
	exists            bool      // the key has a list
	marked            bool      // an entry has a mark
	ownEnd            time.Time // zero if the client has no entry
}

func (l *readerList) hasOwn() bool    { return !l.ownEnd.IsZero() }
func (l *readerList) hasOthers() bool { return len(l.Entries) > 0 }

func (l *readerList) admits(token, counted transport.Token) bool {
	return l.exists && l.Token == token && (l.marked || token == counted)
}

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

func (r readers) hold() bool { return strings.HasPrefix(r.text(r.key), transport.SharedHolder+"\n") }

func (r readers) unexpired(entries []transport.Reader) []transport.Reader {
	return slices.DeleteFunc(entries, func(e transport.Reader) bool { return e.End.Before(r.time()) })
}

func (r readers) readList() (list readerList) {
	if list.Readers, list.exists = transport.ParseReaders(r.text(r.key)); !list.exists {
		return readerList{Readers: transport.Readers{Gate: r.time().Add(priorityLife)}}
	}
	list.Entries = r.unexpired(list.Entries)
	list.marked = slices.ContainsFunc(list.Entries, func(e transport.Reader) bool { return e.Marked })
	if own := slices.IndexFunc(list.Entries, func(e transport.Reader) bool { return e.Value == r.value }); own >= 0 {
		list.ownEnd = list.Entries[own].End
		list.Entries = slices.Delete(list.Entries, own, own+1)
	}
	return list
}

func (r readers) writeList(list readerList, done reply) reply {
	if list.hasOwn() {
		before := 0
		for before < len(list.Entries) && list.Entries[before].End.After(list.ownEnd) {
			before++
		}
		list.Entries = slices.Insert(list.Entries, before, transport.Reader{Value: r.value, End: list.ownEnd, Marked: list.marked})
	}
	return r.set(entry{key: r.key, text: list.String(), expires: max(list.Entries[0].End.UnixMilli(), r.nowMs+1)}, done)
}

// allowWrites matters here only if the request then fails: the key lives a second longer.
func (r readers) allowWrites() {
	all, _ := transport.ParseReaders(r.text(r.key))
	r.keys.put(entry{key: r.key, text: r.text(r.key), expires: all.Entries[0].End.Add(time.Second).UnixMilli()})
}

func (r readers) removeEntry(list readerList) reply {
	list.ownEnd = time.Time{}
	return r.writeList(list, reply{})
}

func (r readers) asRevoked() readers {
	other := *r.request
	other.value = revoked(r.value)
	return readers{&other}
}

// revocation reports whether the client's entry is revoked.
func (r readers) revocation(list readerList) bool {
	return !list.hasOwn() && slices.ContainsFunc(list.Entries, func(e transport.Reader) bool { return e.Value == revoked(r.value) })
}

func (r readers) raised(counted, token transport.Token) transport.Token {
	if counted == token {
		return counted
	}
	return max(counted, token, r.oldestProposal())
}

func (r readers) enter(list readerList, token, counted transport.Token) reply {
	if list.hasOthers() && list.Token != token {
		if list.hasOwn() {
			r.removeEntry(list)
		}
		return r.refusal(r.key)
	}
	list.setToken(token)
	onlySkippedTokens := counted < r.Bound
	list.marked = list.admits(token, counted) || onlySkippedTokens
	if end := r.time().Add(r.TTL); end.After(list.ownEnd) {
		list.ownEnd = end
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

func (r readers) writerBefore(ticket string) string {
	for _, other := range r.tickets() {
		if !transport.Reads(other) && (ticket == "" || other < ticket) {
			return other
		}
	}
	return ""
}

func (r readers) inTurn(list readerList) bool {
	if list.exists {
		return list.Gate.Before(r.time()) || r.writerBefore(r.ticket) == ""
	}
	if r.free() || r.mayTake() {
		return true
	}
	return transport.Reads(r.heir()) && r.writerBefore(r.ticket) == ""
}

func (r readers) takesPriority() bool { return r.ticket != "" && !transport.Reads(r.ticket) }

func (r readers) firstToken(counted transport.Token) transport.Token {
	last, _ := tokenIn(r.read(r.lastTokenKey()))
	if last == counted && counted >= r.oldestProposal() && !r.takesPriority() {
		return counted
	}
	return r.nextCounter(counted, r.Token)
}

func (r readers) acquire() reply {
	if rejoining := r.uptime() < r.MinUptime; rejoining {
		return gone
	}
	list := r.readList()
	if !r.inTurn(list) {
		return r.refusal(r.key)
	}
	if r.Joins && !list.hasOwn() {
		return gone
	}
	if r.revocation(list) {
		return gone
	}
	counted, err := r.counter()
	if err != nil {
		return reply{Err: err}
	}
	if list.admits(list.Token, counted) {
		return r.enter(list, list.Token, r.raised(counted, list.Token))
	}
	if list.hasOwn() || list.hasOthers() {
		return r.refusal(r.key)
	}
	token := r.firstToken(counted)
	return r.enter(list, token, token)
}

// missing returns the reply for a reader without an entry.
func (r readers) missing(list readerList) reply {
	if list.exists {
		return gone
	}
	return r.refusal(r.key)
}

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
		return r.enter(list, r.Token, r.raised(counted, r.Token))
	}
	if counted > r.Token {
		return reply{Status: transport.Ahead, Token: counted}
	}
	return r.enter(list, r.Token, r.Token)
}

func (r readers) renew(list readerList) reply {
	counted, err := r.counter()
	if err != nil {
		return reply{Err: err}
	}
	return r.enter(list, r.Token, r.raised(counted, r.Token))
}

func (r readers) extend() reply {
	list := r.readList()
	if r.revocation(list) {
		return refusedAsRevoked(r.value)
	}
	if !list.hasOwn() {
		return r.missing(list)
	}
	r.allowWrites()
	return r.renew(list)
}

func (r readers) repair() reply {
	list := r.readList()
	if r.revocation(list) {
		return refusedAsRevoked(r.value)
	}
	if hasWriter := !r.free() && !list.exists && r.heir() == ""; hasWriter {
		return r.refusal(r.key)
	}
	if list.exists && list.Token < cmp.Or(r.Bound, r.Token) {
		list.setToken(r.Token)
	}
	return r.renew(list)
}

func (r readers) skip() reply {
	list := r.readList()
	if !list.hasOwn() {
		return r.missing(list)
	}
	counted, err := r.counter()
	if err != nil {
		return reply{Err: err}
	}
	needsCounter := slices.ContainsFunc(list.Entries, func(e transport.Reader) bool { return !e.Marked })
	if !list.admits(r.Token, counted) || needsCounter || r.Bound > r.now+maxSkip.Microseconds() {
		return r.refusal(r.key)
	}
	list.marked = true
	r.allowWrites()
	return r.enter(list, r.Token, max(r.raised(counted, r.Token), r.Bound))
}

func (r readers) releaseLast(list readerList) reply {
	writer := r.writerBefore("")
	r.keys.remove(r.key)
	done := r.passOn()
	r.set(entry{key: r.lastTokenKey(), kind: aNumber, number: list.Token, expires: r.nowMs + lastTokenLife.Milliseconds()}, done)
	if r.wake && !list.Gate.Before(r.time()) && writer != r.ticket && transport.ReservationOf(writer) > 0 {
		r.reserve(writer, silentReservation)
	}
	return done
}

func (r readers) release() reply {
	list := r.readList()
	switch {
	case !list.exists:
		return r.request.release()
	case r.revocation(list):
		r.asRevoked().release()
		return refusedAsRevoked(r.value)
	case !list.hasOwn():
		return gone
	case !list.hasOthers():
		return r.releaseLast(list)
	}
	return r.removeEntry(list)
}

func (r readers) revoke() reply {
	switch list := r.readList(); {
	case list.hasOwn():
		return r.asRevoked().writeList(list, refusedAsRevoked(r.value))
	case r.revocation(list):
		return refusedAsRevoked(r.value)
	}
	return gone
}

func (r readers) behindBlockedReader() bool {
	writer := r.writerBefore(r.ticket)
	return writer != "" && slices.ContainsFunc(r.tickets(), func(other string) bool {
		return transport.Reads(other) && writer < other && other < r.ticket
	})
}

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
	list.Gate = r.time().Add(priorityLife)
	r.writeList(list, reply{})
	return priorityLife - priorityDue
}

func (r readers) wait() reply {
	list := r.readList()
	passesWriter := r.free() && r.writerBefore(r.ticket) != ""
	mayEnter := r.Shared && r.inTurn(list) && !passesWriter
	maxQuiet := list.Gate.Sub(r.time()) + time.Millisecond
	if list.hasOthers() && r.takesPriority() {
		maxQuiet = r.keepPriority(list)
	}
	answer := r.request.wait()
	if mayEnter {
		return reply{}
	}
	if list.exists && maxQuiet > 0 {
		answer.Quiet = max(0, min(answer.Quiet, maxQuiet))
	}
	return answer
}

func (r readers) leave() reply {
	answer := r.request.leave()
	if r.wake && r.hold() {
		r.callReaders()
	}
	return answer
}

func (r *request) dropWriters() {
	var kept []string
	for _, ticket := range r.tickets() {
		if ticket >= r.ticket || transport.Reads(ticket) {
			kept = append(kept, ticket)
		} else {
			r.notify([]string{ticket}, r.Name+transport.NextSuffix)
		}
	}
	r.store(kept)
}
