package memory

import (
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// listLife is how long the list of waiting clients outlives its last use.
const listLife = time.Minute

// heir returns the ticket for which a lock is reserved, or "".
func heir(lock *entry) string {
	if lock == nil || !transport.IsReservation(lock.text) {
		return ""
	}
	return strings.TrimPrefix(lock.text, transport.ReservedPrefix)
}

// tickets returns the list of a lock.
func (s *Store) tickets(name string, now int64) []string {
	if !s.hadWaiters {
		return nil
	}
	if list := s.find(transport.WaitersKey(name), now); list != nil && hasTickets(list) {
		return strings.Fields(list.text)
	}
	return nil
}

// hasTickets reports whether the key of a list has tickets, and not other data.
func hasTickets(list *entry) bool {
	digits, _, ok := strings.Cut(list.text, "-")
	return ok && digits != "" && strings.Trim(digits, "0123456789") == ""
}

func (s *Store) setTickets(name string, tickets []string, now int64) {
	s.hadWaiters = true
	if len(tickets) == 0 {
		s.remove(transport.WaitersKey(name))
		return
	}
	s.put(entry{key: transport.WaitersKey(name), text: strings.Join(tickets, " ") + " ", expires: now + listLife.Milliseconds()})
}

// wait adds a ticket to the list.
func (s *Store) wait(name, key, ticket string, now int64) transport.Reply {
	heir := heir(s.find(key, now))
	if heir == ticket {
		return transport.Reply{}
	}
	if list := s.find(transport.WaitersKey(name), now); list != nil && !hasTickets(list) {
		if passes := list.kind == aList && ticket < heir; passes || s.findText(key, now) == nil {
			return transport.Reply{}
		}
		return refusal(s.find(key, now), now)
	}
	tickets := s.tickets(name, now)
	place, listed := slices.BinarySearch(tickets, ticket)
	if !listed {
		tickets = slices.Insert(tickets, place, ticket)
	}
	s.setTickets(name, tickets, now)
	lock := s.find(key, now)
	reply := refusal(lock, now)
	switch held := lock != nil && lock.kind != aList; {
	case ticket < heir || !held && place == 0:
		return transport.Reply{}
	case heir != "" && place > 0:
		reply.Quiet = listLife + time.Millisecond
	case held && lock.expires != 0:
		reply.Quiet = time.Duration(lock.expires-now+1) * time.Millisecond
	}
	return reply
}

// finish removes the ticket of a release or a leave, and hands the lock over if it has ended. It returns 1 if it has woken a client.
func (s *Store) finish(r *transport.Request, key, ticket string, ended bool, now int64) (woken int64) {
	announces := ended && r.Wake && r.Keep == 0 && (r.Announce || r.Op == transport.OpLeave)
	if announces && s.Publish != nil && s.Publish(transport.ReleaseChannel(r.Name), "") {
		s.leave(r.Name, key, ticket, true, false, now) // a reservation would starve these subscribers, which have no ticket
		return 1
	}
	return s.leave(r.Name, key, ticket, ended && (r.Wake || r.Keep > 0), r.Keep == 0, now)
}

// leave removes a ticket from the list, and hands the lock over. It returns 1 if it has woken a client.
func (s *Store) leave(name, key, ticket string, handsOver, free bool, now int64) (woken int64) {
	tickets := s.tickets(name, now)
	before, place := len(tickets), slices.Index(tickets, ticket)
	if place >= 0 {
		tickets = slices.Delete(tickets, place, place+1)
	}
	if handsOver {
		tickets = s.notify(tickets, name)
	}
	admits := false
	if handsOver && len(tickets) > 0 {
		admits = free && transport.Reads(tickets[0])
		if life := transport.ReservationOf(tickets[0]); life > 0 && free && s.find(key, now) == nil {
			s.put(entry{key: key, text: transport.ReservedPrefix + tickets[0], expires: now + life.Milliseconds()})
		}
		tickets, woken = tickets[1:], 1
	}
	if woken == 1 || place == 0 {
		tickets = s.notify(tickets, name+transport.NextSuffix)
	}
	if admits {
		s.callReaders(name, tickets)
	}
	if len(tickets) != before {
		s.setTickets(name, tickets, now)
	}
	return woken
}

// notify sends a message to the first client that is connected. It returns the tickets from that one on.
func (s *Store) notify(tickets []string, message string) []string {
	for i, ticket := range tickets {
		if _, channel, _ := strings.Cut(ticket, "-"); s.Publish != nil && s.Publish(channel, message) {
			return tickets[i:]
		}
	}
	return nil
}

// callReaders wakes the readers before the first writer.
func (s *Store) callReaders(name string, tickets []string) {
	for i := 0; i < len(tickets) && transport.Reads(tickets[i]); i++ {
		s.notify(tickets[i:i+1], name)
	}
}
