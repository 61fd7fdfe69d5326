//go:build long && !race

package model

import (
	"fmt"
	"testing"
)

// A revocation marks the holder's key so that it can no longer be extended. It must not delete the
// key, because the holder may keep working until its lease expires. The exception is a key that only
// remains for a minimum hold, after its holder has released the lock.
//
// Each step changes a copy of the state and reports whether it was possible. The search discards the
// copy if it was not, so a step may check its precondition last.

// An operator may revoke client A at any time, on any masters, and repeatedly. Each letter of
// clients is one client, starting with A: R is a reader, and W is a writer or the holder of a slot.
func TestRevocationKeepsOneHolder(t *testing.T) {
	for _, clients := range []string{"WWW", "RRW", "WRR"} {
		t.Run(clients, func(t *testing.T) { requireSafe(t, newRevoking(clients, noRevokeDefect)) })
	}
}

// Each defect lets two conflicting clients work at once, or revokes the wrong client.
func TestRevocationNeedsEachRule(t *testing.T) {
	defects := []revokeDefect{revokeDeletes, revokeShortens, revokeHitsAnyone, revokeGuessesEnd, refusalDeletes}
	for _, defect := range defects {
		for _, clients := range []string{"WW", "RW"} {
			t.Run(fmt.Sprint(clients, ", ", defect), func(t *testing.T) {
				requireCounterexample(t, newRevoking(clients, defect))
			})
		}
	}

	// This defect needs a second reader in the list.
	t.Run(string(revokeSetsExpiry), func(t *testing.T) {
		requireCounterexample(t, newRevoking("RRW", revokeSetsExpiry))
	})
}

// A revokeDefect is an incorrect variant of the protocol.
type revokeDefect string

const (
	noRevokeDefect   revokeDefect = ""
	revokeDeletes    revokeDefect = "a revocation deletes the key"
	revokeShortens   revokeDefect = "a revocation shortens the expiry"
	revokeHitsAnyone revokeDefect = "a revocation does not compare the value"
	revokeGuessesEnd revokeDefect = "a revocation ends a minimum hold that no master has shown"
	refusalDeletes   revokeDefect = "a master deletes the key once it has told the holder"
	revokeSetsExpiry revokeDefect = "the list expires with the revoked entry"
)

// The TTLs that requests ask for, in ticks.
const (
	revokeTTL = 2 // for acquires and extensions
	repairTTL = 1
)

// The operator revokes clientA, and must not affect clientB.
const clientA, clientB = 0, 1

// revoking is one state. Any request of a client may arrive at any time, even after its release.
type revoking struct {
	masters    [masterCount]revokingMaster
	released   bool // A has stopped its work, and has sent its release
	sawMinHold bool // the operator has seen A's minimum hold on a master
}

// A revokingMaster has the entry of each client. A writer's entry is the key itself.
type revokingMaster [maxClients]struct {
	suffix suffix
	left   uint8 // ticks until the entry expires; 0 if there is none
	relied uint8 // ticks for which this master's last grant lets the client work, even if revoked
}

// A suffix is the mark that a master appends to a holder's value.
type suffix uint8

const (
	plainValue   suffix = iota
	revokedValue        // an operator has revoked the holder
	keptValue           // the holder has released the lock, and only its minimum hold remains
)

// newRevoking returns the model of an operator who revokes the first of the clients.
func newRevoking(clients string, defect revokeDefect) *machine[revoking] {
	m := &machine[revoking]{
		violation: func(s revoking) string { return s.violation(clients) },
		canonical: revoking.canonical,
	}

	m.add((*revoking).tick, "a tick passes")
	m.add((*revoking).stop, "A stops, and sends its release")

	for i := range masterCount {
		at := masterName(i)
		for c := range clients {
			name := clientName(c)
			m.add(func(s *revoking) bool { return s.masters[i].acquire(clients, c) },
				"%s's acquire reaches %s", name, at)
			m.add(func(s *revoking) bool { return s.masters[i].enter(clients, c, repairTTL) },
				"%s's repair reaches %s", name, at)
			m.add(func(s *revoking) bool { return s.masters[i].extend(c, defect) },
				"%s's extension reaches %s", name, at)
		}

		m.add(func(s *revoking) bool { return s.released && s.masters[i].release() }, "A's release reaches %s", at)
		m.add(func(s *revoking) bool {
			return s.released && clients[clientA] == writerRole && s.masters[i].releaseWithMinHold()
		}, "A's release with a minimum hold reaches %s", at)

		m.add(func(s *revoking) bool { return s.seeMinHold(i) }, "Status sees the minimum hold on %s", at)
		m.add(func(s *revoking) bool { return s.masters[i].revoke(defect) }, "the revocation of A reaches %s", at)
		m.add(func(s *revoking) bool { return s.revokeFinished(i, defect) },
			"the revocation of a finished A reaches %s", at)
	}
	return m
}

// tick advances all clocks.
func (s *revoking) tick() bool {
	for i := range s.masters {
		for c := range s.masters[i] {
			e := &s.masters[i][c]
			e.left = countDown(e.left)
			e.relied = countDown(e.relied)
			if e.left == 0 {
				e.suffix = plainValue
			}
		}
	}
	return true
}

// stop ends A's work, after which its release may arrive.
func (s *revoking) stop() bool {
	s.released = true
	return true
}

// seeMinHold shows the operator A's minimum hold on master i, which proves that A has finished.
func (s *revoking) seeMinHold(i int) bool {
	s.sawMinHold = true
	return s.masters[i][clientA].suffix == keptValue
}

// revokeFinished deletes A's key on master i. The operator must have seen a minimum hold on some master.
func (s *revoking) revokeFinished(i int, defect revokeDefect) bool {
	s.masters[i].remove(clientA)
	return s.sawMinHold || defect == revokeGuessesEnd
}

// remove deletes client c's entry.
func (m *revokingMaster) remove(c int) { m[c].left, m[c].suffix = 0, plainValue }

// conflict reports whether clients a and b exclude each other, because one of them is a writer.
func conflict(clients string, a, b int) bool {
	return clients[a] == writerRole || clients[b] == writerRole
}

// acquire runs client c's acquire. Unlike a repair, it counts as a grant.
func (m *revokingMaster) acquire(clients string, c int) bool {
	if !m.enter(clients, c, revokeTTL) {
		return false
	}
	m[c].relied = revokeTTL
	return true
}

// enter gives client c an entry for life ticks, unless it has one or conflicts with another entry.
func (m *revokingMaster) enter(clients string, c int, life uint8) bool {
	for other := range clients {
		if m[other].left > 0 && (other == c || conflict(clients, c, other)) {
			return false
		}
	}

	m[c].left = life
	return true
}

// extend renews client c's entry, unless it has a suffix.
func (m *revokingMaster) extend(c int, defect revokeDefect) bool {
	switch e := &m[c]; {
	case e.left > 0 && e.suffix == plainValue:
		e.left, e.relied = revokeTTL, revokeTTL
	case e.suffix == revokedValue && defect == refusalDeletes:
		m.remove(c)
	}
	return true
}

// release runs A's release, which leaves a minimum hold in place.
func (m *revokingMaster) release() bool {
	if m[clientA].suffix != keptValue {
		m.remove(clientA)
	}
	return true
}

// releaseWithMinHold runs A's release with a minimum hold. A revoked holder gets no hold.
func (m *revokingMaster) releaseWithMinHold() bool {
	if m[clientA].left == 0 || m[clientA].suffix != plainValue {
		return m.release()
	}
	m[clientA].suffix = keptValue
	return true
}

// revoke marks A's entry as revoked, or deletes it if only its minimum hold remains.
func (m *revokingMaster) revoke(defect revokeDefect) bool {
	c := clientA
	if defect == revokeHitsAnyone && m[clientA].left == 0 {
		c = clientB
	}
	if m[c].left == 0 {
		return false
	}

	if m[c].suffix == keptValue || defect == revokeDeletes {
		m.remove(c)
		return true
	}
	m[c].suffix = revokedValue
	switch defect {
	case revokeShortens:
		m[c].left = 1
	case revokeSetsExpiry:
		m[clientB].left = min(m[clientB].left, m[clientA].left)
	}
	return true
}

// works reports whether a client may still be in its critical section.
func (s *revoking) works(c int) bool {
	votes := 0
	for _, m := range s.masters {
		if m[c].relied > 0 {
			votes++
		}
	}
	stopped := c == clientA && s.released
	return votes >= majority && !stopped
}

// violation reports a suffix on a client other than A, or two conflicting clients that both work.
func (s revoking) violation(clients string) string {
	for b := 1; b < len(clients); b++ {
		for _, m := range s.masters {
			if m[b].suffix != plainValue {
				return clientName(b) + " is revoked in place of A"
			}
		}

		for a := range b {
			if conflict(clients, a, b) && s.works(a) && s.works(b) {
				return fmt.Sprintf("%s and %s both work", clientName(a), clientName(b))
			}
		}
	}
	return ""
}

func (s revoking) canonical() revoking {
	s.masters = sorted(s.masters, func(m revokingMaster) (key uint64) {
		for _, e := range m {
			key = key<<16 | packed(uint8(e.suffix)<<4|e.left, e.relied)
		}
		return key
	})
	return s
}
