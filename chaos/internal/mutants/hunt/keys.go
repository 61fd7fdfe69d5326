package main

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/chaos/internal/sim"
	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// An entry is a holder or a reservation as stored on one master.
type entry struct {
	slot  int
	value string
	life  time.Duration
	token redlock.Token // set only for readers
}

// keys is a snapshot of a lock's keys on one master.
type keys struct {
	entries     []entry
	counters    [maxSlots]redlock.Token
	tickets     []string
	writerFirst bool // new readers may not overtake a waiting writer

	marked redlock.Token // the readers' token, if any entry is marked
}

const maxSlots = 4

// peek takes a snapshot of the named lock on master.
func (w *watch) peek(master int, name string) (k keys) {
	m := w.env.Masters[master].(sim.Peeker)
	now := m.Wall().Truncate(time.Millisecond)
	for slot := range w.trial.search.slotCount() {
		key := transport.SlotKey(name, slot)
		value, life := m.Peek(key)
		readers, shared := transport.ParseReaders(value)
		if !shared && value != "" {
			k.entries = append(k.entries, entry{slot: slot, value: value, life: life})
		}
		for _, r := range readers.Entries {
			if !r.End.Before(now) {
				k.entries = append(k.entries, entry{slot, r.Value, min(r.End.Sub(now), life), readers.Token})
				if r.Marked {
					k.marked = readers.Token
				}
			}
		}
		k.writerFirst = k.writerFirst || readers.Gate.After(now)
		if digits, _ := m.Peek(transport.CounterKey(key)); digits != "" {
			// Searches that use these checks never corrupt a counter.
			k.counters[slot], _ = strconv.ParseInt(digits, 10, 64)
		}
	}
	list, _ := m.Peek(transport.WaitersKey(name))
	k.tickets = strings.Fields(list)
	return k
}

func (k *keys) find(slot int, value string) (entry, bool) {
	for _, e := range k.entries {
		if e.slot == slot && e.value == value {
			return e, true
		}
	}
	return entry{}, false
}

func (k *keys) isFree(slot int) bool {
	return !slices.ContainsFunc(k.entries, func(e entry) bool { return e.slot == slot })
}

// reservedFor returns the ticket for which slot is reserved, or "" if there is none.
func (k *keys) reservedFor(slot int) string {
	for _, e := range k.entries {
		if ticket, ok := strings.CutPrefix(e.value, transport.ReservedPrefix); ok && e.slot == slot {
			return ticket
		}
	}
	return ""
}

// checkKeys checks that a quorum of masters will keep the lock for its remaining validity. Searches
// with a rejoin delay are exempt, because their masters lose data.
func (h *hold) checkKeys(remaining time.Duration) {
	keepers := 0
	for master := range masterCount {
		k := h.watch.peek(master, h.Name())
		e, ok := k.find(h.Slot(), h.grant.Value)
		if ok && e.life >= remaining && (!h.reads() || e.token == h.Token()) {
			keepers++
		}
	}
	if losesData := h.watch.trial.search.rejoin; keepers < majority && !losesData {
		h.watch.trial.violated(exclusion, "%s has %v left, but only %d masters keep its lock that long",
			h.call.owner, remaining, keepers)
	}
}

// checkLeftovers schedules a check that a finished call left nothing on the masters except the lock
// it holds. It does nothing in a search with faults, unless that search's cleanup rule is noKey.
func (c *waiter) checkLeftovers(ended *call) {
	t := c.trial
	if !t.search.faultFree && t.search.tidy != noKey {
		return
	}
	delay := tidyAfter
	calls := c.calls
	if t.search.faultFree {
		delay = moment
	}
	if t.search.joint {
		c.checkEntries(delay)
	}
	c.env.Clock.AfterFunc(delay, func() {
		held := slices.IndexFunc(t.holds, func(h *hold) bool { return h.call == ended })
		if held < 0 && c.now()-ended.released < delay {
			return // the release may be in flight, and schedules its own check
		}
		idle := t.search.faultFree && t.search.callers == 0 && c.calls == calls && held < 0
		for master := range masterCount {
			k := c.peek(master, t.lock)
			for _, e := range k.entries {
				holds := held >= 0 && (t.holds[held].Slot() == e.slot || !t.search.faultFree)
				if keyspace.OwnerOf(e.value) == ended.owner && !holds || idle && c.isTicket(e.value) {
					t.violated(tidiness, "master %c keeps %q in slot %d after %s",
						'A'+master, e.value, e.slot, ended.owner)
				}
			}
			if idle && slices.ContainsFunc(k.tickets, c.isTicket) {
				t.violated(tidiness, "master %c keeps the ticket of %s", 'A'+master, ended.owner)
			}
		}
	})
}

// isTicket reports whether text contains one of this client's tickets.
func (w *watch) isTicket(text string) bool {
	return w.channel != "" && strings.Contains(text, w.channel)
}
