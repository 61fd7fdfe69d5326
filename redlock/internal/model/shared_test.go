//go:build long && !race

package model

import (
	"fmt"
	"testing"
)

// On each master, the lock key holds either one writer or a list of readers that share a token. A list
// is open, which means that new readers may join it, while its token equals the master's counter. A
// reader that enters an open list marks its entry, and the mark keeps the list open even if the
// counter rises. A repair is the request with which a holder sets its key on a master that lacks it.
//
// Each step changes a copy of the state and reports whether it was possible. The search discards the
// copy if it was not, so a step may check its precondition last. Throughout, c is the index of a
// client. Branches that test r.defect are the deliberate bugs, and can be skipped on a first reading.

// A list of clients has one letter per client, so "RW" is a reader and a writer.
const (
	readerRole    = 'R'
	writerRole    = 'W'
	oldReaderRole = 'O' // a reader that does not mark its entry
)

var roleNames = map[rune]string{readerRole: "reader", writerRole: "writer", oldReaderRole: "old reader"}

// No other client considers its lock valid while a writer does, and overlapping readers have the
// same token.
func TestSharedLockKeepsWritersApart(t *testing.T) {
	for _, clients := range []string{"RR", "RW"} {
		t.Run(clients, func(t *testing.T) {
			requireSafe(t, newSharing(sharingRules{clients: clients, maxCounter: 2, leases: true}))
		})
	}
}

// A writer's token is unique, and a later grant never has a smaller token, even if keys vanish at
// any time.
func TestSharedTokensAreOrdered(t *testing.T) {
	for _, clients := range []string{"RR", "RW"} {
		t.Run(clients, func(t *testing.T) {
			requireSafe(t, newSharing(sharingRules{clients: clients, maxCounter: 2}))
		})
	}
}

// The search finds a violation as soon as one rule is missing. The cases with leases use the model of
// the first test above, and the others that of the second.
func TestSharedLockNeedsEachRule(t *testing.T) {
	tests := []sharingRules{
		{defect: releaseDeletesList, clients: "RR", maxCounter: 2, leases: true},
		{defect: everyReaderCounts, clients: "RR", maxCounter: 2, leases: true},
		{defect: confirmIgnoresReaders, clients: "RR", maxCounter: 2, leases: true},
		{defect: extendIgnoresToken, clients: "RR", maxCounter: 2, leases: true},
		{defect: firstReaderDoesNotCount, clients: "RW", maxCounter: 2},
		{defect: joinIgnoresCounter, clients: "RRW", maxCounter: 2},
	}
	for _, rules := range tests {
		t.Run(string(rules.defect), func(t *testing.T) { requireCounterexample(t, newSharing(rules)) })
	}
}

// A sharingDefect is an incorrect variant of the protocol.
type sharingDefect string

const (
	releaseDeletesList      sharingDefect = "the end of one reader deletes the list"
	everyReaderCounts       sharingDefect = "every reader counts a token"
	confirmIgnoresReaders   sharingDefect = "a confirmation raises the token of a list with other readers"
	extendIgnoresToken      sharingDefect = "an extension counts in a list with another token"
	firstReaderDoesNotCount sharingDefect = "the first reader takes the token of the last writer"
	joinIgnoresCounter      sharingDefect = "a reader takes a token that is below the counter"
)

// sharingRules selects the clients, the bounds and the variant of the model.
type sharingRules struct {
	clients    string // the role of each client
	maxCounter uint8  // the search leaves out states in which a master counts beyond this
	defect     sharingDefect

	// If leases is set, a client stops counting a master's grant before its entry there expires, as
	// lease_test.go shows. Otherwise entries vanish at any time, and only the tokens are checked.
	leases bool
}

// sharing is one state. Each master may run each request that was ever sent, at any time and any
// number of times.
type sharing struct {
	masters [masterCount]sharingMaster
	clients [maxClients]tokenClient
	skipped bool // reader A has won its skip: see skip_test.go
}

// A sharingMaster holds the lock key, which is a writer's value or a list of readers, and the counter.
type sharingMaster struct {
	readers, writer uint8 // bit c: the key has the value of client c
	marks           uint8 // bit c: reader c's entry has a mark, which keeps the list open
	skips           uint8 // 1: reader A may count an answer "done" to its skip
	token           uint8 // the token of the current or the last list; 0 if there is none
	counter         uint8
	done            [maxClients]uint8 // bit n: the client may count an answer "done" with token n
}

// open reports whether the master admits further readers with the list's token.
func (m *sharingMaster) open() bool { return (m.token > 0 && m.token == m.counter) || m.marks != 0 }

// A masterStep is a step that happens on one master.
type masterStep func(*sharing, *sharingMaster) bool

// addOnEachMaster adds a step once for each master. The master's name is the last argument of the
// step's name.
func (r sharingRules) addOnEachMaster(model *machine[sharing], do masterStep, name string, args ...any) {
	for i := range masterCount {
		model.add(func(s *sharing) bool {
			return do(s, &s.masters[i]) && s.masters[i].counter <= r.maxCounter
		}, name, append(args, masterName(i))...)
	}
}

// newSharing returns the model of readers and writers that share one lock.
func newSharing(r sharingRules) *machine[sharing] {
	model := &machine[sharing]{violation: r.violation, canonical: sharing.canonical}
	r.addOnEachMaster(model, (*sharing).failAttempt, "a failed attempt counts on %s")
	r.addOnEachMaster(model, (*sharing).expireToken, "the last shared token expires on %s")
	for c, role := range r.clients {
		r.addClientSteps(model, c, roleNames[role]+" "+clientName(c))
	}
	return model
}

// addClientSteps adds the requests and decisions of client c.
func (r sharingRules) addClientSteps(model *machine[sharing], c int, name string) {
	onAcquire := func(s *sharing, m *sharingMaster) bool { return r.acquire(s, m, c) }
	onRepair := func(s *sharing, m *sharingMaster) bool { return r.repair(s, m, c, s.clients[c].token) }
	onExtend := func(s *sharing, m *sharingMaster) bool { return hasBit(m.readers, c) && r.renew(s, m, c) }
	onVanish := func(_ *sharing, m *sharingMaster) bool { return r.vanish(m, c) }

	model.add(func(s *sharing) bool { return s.ask(c) }, "%s sends an acquire", name)
	r.addOnEachMaster(model, onAcquire, "the acquire of %s reaches %s", name)
	r.addOnEachMaster(model, onRepair, "%s repairs and extends on %s", name)
	r.addOnEachMaster(model, onExtend, "%s extends on %s", name)
	r.addOnEachMaster(model, onVanish, "%s vanishes from %s", name)

	for n := uint8(1); n <= r.maxCounter; n++ {
		onConfirm := func(s *sharing, m *sharingMaster) bool { return r.confirm(s, m, c, n) }

		model.add(func(s *sharing) bool { return s.beginConfirm(c, n) }, "%s sends a confirmation of %d", name, n)
		model.add(func(s *sharing) bool { return r.grant(s, c, n) }, "%s gets the lock with token %d", name, n)
		r.addOnEachMaster(model, onConfirm, "%s confirms %d on %s", name, n)
	}
}

// failAttempt runs an acquire that is rolled back, and so only raises a free master's counter.
func (*sharing) failAttempt(m *sharingMaster) bool {
	m.counter++
	return m.readers == 0 && m.writer == 0
}

// expireToken deletes the token of a list that no longer exists.
func (*sharing) expireToken(m *sharingMaster) bool {
	m.token = 0
	return m.readers == 0
}

// ask makes client c send its acquire.
func (s *sharing) ask(c int) bool {
	const noProposal = 0
	plain := tokens{clients: s.clients}
	ok := plain.ask(c, noProposal, noSpare)
	s.clients = plain.clients
	return ok
}

// beginConfirm lets a client confirm any rising numbers. It has no reason to confirm 1, which no
// counter is below.
func (s *sharing) beginConfirm(c int, n uint8) bool {
	client := &s.clients[c]
	ok := client.phase == asking && n > max(client.token, 1)
	client.token = n
	client.confirmed |= 1 << n
	return ok
}

// hasMajority reports whether a client may count a majority of answers with this token.
func (s *sharing) hasMajority(c int, token uint8) bool {
	var votes uint8
	for _, m := range s.masters {
		votes += m.done[c] >> token & 1
	}
	return votes >= majority
}

// mayAccept reports whether the answers that a client counts may give it the token n.
func (r sharingRules) mayAccept(s *sharing, c int, n uint8) bool {
	p := pick{n: n}
	var agreeing masterSet
	for i, m := range s.masters {
		p.granted[i] = m.done[c]
		agreeing |= masterSet(m.done[c]>>n&1) << i
	}

	// A client that is still asking has a token only if it has sent a confirmation.
	switch confirms := s.clients[c].token; {
	case confirms != 0:
		return confirms == n && mayConfirm(agreeing)
	case r.clients[c] != writerRole:
		return mayRead(p)
	}
	return mayAcquire(agreeing)
}

// grant gives client c the lock with token n. Only the replies with that token back its lease.
func (r sharingRules) grant(s *sharing, c int, n uint8) bool {
	client := &s.clients[c]
	if client.phase != asking || !r.mayAccept(s, c, n) {
		return false
	}

	client.phase, client.token = granted, n
	for i := range s.masters {
		s.masters[i].done[c] &= 1 << n
		if !r.leases {
			s.masters[i].done[c] = 0
		}
	}
	return true
}

// acquire runs client c's acquire on master m.
func (r sharingRules) acquire(s *sharing, m *sharingMaster, c int) bool {
	switch {
	case s.clients[c].phase == waiting || m.writer != 0:
		return false
	case r.clients[c] == writerRole:
		m.counter++
		return r.enter(m, c, m.counter) && s.answer(m, c, m.counter)
	case r.defect == everyReaderCounts:
		m.counter++
		m.token = m.counter
	case m.token > 0 && (m.token == m.counter || r.defect == joinIgnoresCounter):
		// The reader reuses the last readers' token, because no later token has been counted.
	case m.marks != 0 && r.clients[c] == readerRole:
		// A mark keeps the list open, except for readers that ignore marks.
	case m.readers != 0:
		return false // the list is closed
	case r.defect == firstReaderDoesNotCount && m.counter > 0:
		m.token = m.counter
	default:
		m.counter++
		m.token = m.counter
	}
	return r.enter(m, c, m.token) && s.answer(m, c, m.token)
}

// answer lets client c count a grant with the given token, if it is still asking.
func (s *sharing) answer(m *sharingMaster, c int, token uint8) bool {
	if s.clients[c].phase == asking {
		m.done[c] |= 1 << token
	}
	return true
}

// enter puts a client with this token into the key, if it fits. A reader leaves a list in which
// other readers have another token.
func (r sharingRules) enter(m *sharingMaster, c int, token uint8) bool {
	staysOpen := m.marks != 0 && (m.token == token || r.defect == marksStay)
	m.readers &^= 1 << c
	m.marks &^= 1 << c

	blockedByWriter := m.writer&^(1<<c) != 0
	blockedByReaders := m.readers != 0 && (r.clients[c] == writerRole || m.token != token)
	switch {
	case blockedByWriter || blockedByReaders:
		return false
	case r.clients[c] == writerRole:
		m.writer = 1 << c
	default:
		m.readers |= 1 << c
		m.token = token
	}

	m.counter = max(m.counter, token)
	if r.clients[c] == readerRole && (staysOpen || m.open()) {
		m.marks |= 1 << c
	}
	return true
}

// confirm runs client c's confirmation of token n on master m.
func (r sharingRules) confirm(s *sharing, m *sharingMaster, c int, n uint8) bool {
	sent := hasBit(s.clients[c].confirmed, n)
	hasKey := hasBit(m.readers|m.writer, c)
	admitted := r.clients[c] == readerRole && m.token == n && m.open()
	counterIsAhead := m.counter > n && !admitted
	if !sent || !hasKey || counterIsAhead {
		return false
	}

	if r.defect == confirmIgnoresReaders {
		m.token = n
	}
	if r.enter(m, c, n) {
		s.answer(m, c, n)
	}
	return true
}

// repair runs client c's repair on master m. A reader takes over a list whose token is below bound.
func (r sharingRules) repair(s *sharing, m *sharingMaster, c int, bound uint8) bool {
	token := s.clients[c].token
	takesOver := m.token < bound || r.defect == repairTakesAnyList
	hasOtherList := m.readers != 0 && m.token != token
	if r.clients[c] == readerRole && hasOtherList && takesOver {
		m.token = token
		if r.defect != marksStay {
			m.marks = 0
		}
	}
	return r.renew(s, m, c)
}

// renew enters a client whose token is final. The answer counts only while the lock is valid.
func (r sharingRules) renew(s *sharing, m *sharingMaster, c int) bool {
	token := s.clients[c].token
	entered := r.defect == extendIgnoresToken && hasBit(m.readers, c)
	if !entered {
		entered = r.enter(m, c, token)
	}
	if entered && s.hasMajority(c, token) {
		m.done[c] |= 1 << token
	}
	return s.clients[c].phase == granted
}

// vanish stands for a release and an expiry. Without leases, it also stands for an eviction.
func (r sharingRules) vanish(m *sharingMaster, c int) bool {
	if r.defect == releaseDeletesList && hasBit(m.readers, c) {
		m.readers = 0
	}
	m.readers &^= 1 << c
	m.writer &^= 1 << c
	m.marks &= m.readers
	if r.leases {
		m.done[c] = 0
	}
	return true
}

// violation checks each pair of clients that have had the lock. Only readers with the same token may
// overlap, a writer shares its token with no other client, and a later client has no smaller token.
func (r sharingRules) violation(s sharing) string {
	for b, second := range s.clients {
		for a, first := range s.clients {
			if a == b || first.phase != granted || second.phase != granted {
				continue
			}

			eitherWrites := conflict(r.clients, a, b)
			bothValid := s.hasMajority(a, first.token) && s.hasMajority(b, second.token)
			var how string
			switch {
			case bothValid && (eitherWrites || first.token != second.token):
				how = "both consider the lock valid"
			case eitherWrites && first.token == second.token:
				how = "one of them writes"
			case hasBit(second.before, a) && first.token > second.token:
				how = clientName(b) + " asked later"
			default:
				continue
			}
			return fmt.Sprintf("%s has token %d, %s has token %d, and %s",
				clientName(a), first.token, clientName(b), second.token, how)
		}
	}
	return ""
}

func (s sharing) canonical() sharing {
	s.masters = sorted(s.masters, func(m sharingMaster) uint64 {
		return packed(m.readers, m.writer, m.token, m.counter, m.done[0], m.done[1], m.done[2], m.marks<<1|m.skips)
	})
	return s
}
