//go:build long && !race

package model

import (
	"fmt"
	"testing"

	"github.com/quorumlock/quorumlock/redlock/internal/vote"
)

// This file models how clients get fencing tokens from three masters. A master that grants the lock
// increments its counter and replies with it. From the replies of a majority, the client either
// accepts a token at once, or first confirms it, by asking the masters to raise their counters to it.
// A client that has booked callers for a relay also uses that many spare tokens below its own.
//
// The search tries the steps of newTokens in every order, and calls violation on each state. A method
// that is a step changes the state, and reports whether the step is possible. Throughout, c is a
// client, and i and j are masters.

// Two grants have different tokens, and if one was returned before the other was requested, its
// token is smaller. This holds although keys vanish at any time, and without any clock. The model
// assumes that no master loses its counter.
func TestTokensAreUniqueAndOrdered(t *testing.T) {
	requireSafe(t, newTokens(tokenBounds{clients: 2, maxCounter: 3, maxSpare: 1}, noTokenDefect))
}

// The search finds equal or falling tokens as soon as one rule is missing.
func TestTokensNeedEachRule(t *testing.T) {
	tests := []struct {
		name   string
		defect tokenDefect
	}{
		{name: "a confirmation does not check that the key has the client's value", defect: confirmIgnoresValue},
		{name: "a confirmation lowers a counter that is above the token", defect: confirmLowersCounter},
		{name: "an acquire does not increment the counter", defect: acquireDoesNotCount},
		{name: "the largest counter is the token, without a confirmation", defect: noConfirmation},
		{name: "a client repairs before it has its token", defect: repairBeforeToken},
		{name: "a master does not count the spare tokens", defect: acquireIgnoresSpare},
		{name: "the spare tokens lie above the counter", defect: spareAboveCounter},
		{name: "a later round asks for more spare tokens than the first", defect: spareGrows},
		{name: "a caller that arrives after the attempt has begun gets a spare token", defect: latecomerJoins},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			requireCounterexample(t, newTokens(tokenBounds{clients: 2, maxCounter: 3, maxSpare: 1}, tt.defect))
		})
	}
}

// tokenDefect is an incorrect variant of the protocol.
type tokenDefect int

const (
	noTokenDefect tokenDefect = iota
	confirmIgnoresValue
	confirmLowersCounter
	acquireDoesNotCount
	noConfirmation
	repairBeforeToken
	acquireIgnoresSpare
	spareAboveCounter
	spareGrows
	latecomerJoins
)

// noSpare is the number of spare tokens of a client that has booked no caller.
const noSpare = 0

// tokenBounds limits the size of the model.
type tokenBounds struct {
	clients    int // up to maxClients
	maxCounter int // the search leaves out states in which a master counts beyond this; up to 7
	maxSpare   int // the most callers that a client books for a relay
}

// tokens is one state of the model. As in the model of the lease, each client acquires the lock
// once, and each master may run each request that was ever sent, at any time and any number of
// times.
type tokens struct {
	masters [masterCount]tokenMaster
	clients [maxClients]tokenClient
}

// A tokenMaster has the lock's key and its counter.
type tokenMaster struct {
	holder  uint8 // 1 + the client whose value the key has; 0 = there is no key
	counter uint8
	replies [maxClients]uint8 // the counter that each client has received in its current round, or 0
}

// A tokenClient is one client, with the requests that it has sent.
type tokenClient struct {
	phase     tokenPhase
	proposal  uint8 // its acquire raises a counter to at least this value
	spare     uint8 // its acquire adds this much more to a counter
	token     uint8 // granted, or to be confirmed
	confirmed uint8 // bit n: the client has sent a confirmation of n
	before    uint8 // bit c: client c had its lock before this client asked
}

// A tokenPhase is how far a client has come in getting its token.
type tokenPhase uint8

const (
	waiting    tokenPhase = iota // the client has not asked yet
	asking                       // it has sent an acquire
	confirming                   // it has sent a confirmation of its token
	granted
)

// newTokens returns the model of clients that each acquire the lock and choose a token.
func newTokens(b tokenBounds, defect tokenDefect) *machine[tokens] {
	m := &machine[tokens]{canonical: tokens.canonical}
	m.violation = func(s tokens) string { return s.violation(defect) }
	for i := range masterCount {
		m.add(func(s *tokens) bool { return s.vanish(i) }, "the key vanishes from %s", masterName(i))
	}

	for c := range b.clients {
		name := clientName(c)
		for _, proposal := range []uint8{1, 2} {
			for spare := range uint8(b.maxSpare + 1) {
				m.add(func(s *tokens) bool { return s.ask(c, proposal, spare) },
					"%s sends an acquire that proposes %d, with %d spare tokens", name, proposal, spare)
			}
		}
		switch defect {
		case spareGrows:
			m.add(func(s *tokens) bool { return s.bookAgain(c) }, "%s books a caller, and asks again", name)
		case latecomerJoins:
			m.add(func(s *tokens) bool { return s.admitLatecomer(c) }, "a new caller of %s replaces a booked one", name)
		}
		for i := range masterCount {
			addTokenRequests(m, c, i, uint8(b.maxCounter), defect)
			addTokenDecisions(m, c, i, defect)
		}
	}
	return m
}

// addTokenRequests adds the steps in which a request of client c reaches master i.
func addTokenRequests(m *machine[tokens], c, i int, maxCounter uint8, defect tokenDefect) {
	name, at := clientName(c), masterName(i)
	for _, replyLost := range []bool{false, true} {
		fate := ""
		if replyLost {
			fate = ", but the reply is lost"
		}
		m.add(func(s *tokens) bool { return s.acquire(c, i, replyLost, defect) && s.masters[i].counter <= maxCounter },
			"%s's acquire reaches %s%s", name, at, fate)
		for n := uint8(1); n <= maxCounter; n++ {
			m.add(func(s *tokens) bool { return s.confirm(c, i, n, replyLost, defect) },
				"%s's confirmation of %d reaches %s%s", name, n, at, fate)
		}
	}
	m.add(func(s *tokens) bool { return s.repair(c, i, defect) }, "%s's repair reaches %s", name, at)
}

// addTokenDecisions adds the steps in which client c acts on the replies of master i and the next
// master. With three masters, these pairs are all the bare majorities.
func addTokenDecisions(m *machine[tokens], c, i int, defect tokenDefect) {
	const rightClock, wrongClock = false, true
	name := clientName(c)
	j := (i + 1) % masterCount
	for _, pair := range [][2]int{{i, j}, {j, i}} {
		first, second := masterName(pair[0]), masterName(pair[1])
		m.add(func(s *tokens) bool { return s.choose(c, pair, rightClock, defect) },
			"%s decides on the replies of %s and %s", name, first, second)
		m.add(func(s *tokens) bool { return s.choose(c, pair, wrongClock, defect) },
			"%s decides on the replies of %s, whose clock is wrong, and %s", name, first, second)
	}

	m.add(func(s *tokens) bool { return s.chooseSmaller(c, i, j) },
		"%s sends a confirmation of the smaller counter of %s and %s", name, masterName(i), masterName(j))
	m.add(func(s *tokens) bool { return s.retry(c, i) },
		"%s sends a confirmation of the larger counter of %s", name, masterName(i))
}

// vanish stands for a release, an expiry and an eviction.
func (s *tokens) vanish(i int) bool {
	hadKey := !s.masters[i].free()
	s.masters[i].holder = 0
	return hadKey
}

// ask makes client c send its acquire, and records which clients were granted the lock before.
func (s *tokens) ask(c int, proposal, spare uint8) bool {
	client := &s.clients[c]
	if client.phase != waiting {
		return false
	}

	client.phase, client.proposal, client.spare = asking, proposal, spare
	s.noteEarlierGrants(c)
	return true
}

// noteEarlierGrants records which other clients have their locks when a caller of client c asks.
func (s *tokens) noteEarlierGrants(c int) {
	for other := range s.clients {
		if other != c && s.clients[other].phase == granted {
			s.clients[c].before |= 1 << other
		}
	}
}

// bookAgain is the step of the defect spareGrows.
func (s *tokens) bookAgain(c int) bool {
	client := &s.clients[c]
	if client.phase != asking || client.spare > 0 {
		return false
	}

	client.spare++
	s.endRound(c)
	return true
}

// admitLatecomer is the step of the defect latecomerJoins.
func (s *tokens) admitLatecomer(c int) bool {
	s.noteEarlierGrants(c)
	return s.clients[c].spare > 0
}

// acquire runs the client's acquire on a master.
func (s *tokens) acquire(c, i int, replyLost bool, defect tokenDefect) bool {
	client, m := &s.clients[c], &s.masters[i]
	if client.phase == waiting || m.refuses(c) {
		return false
	}

	if m.free() {
		m.set(c)
		if defect != acquireDoesNotCount {
			m.counter++
		}
		if defect != acquireIgnoresSpare {
			m.counter += client.spare
		}
		m.counter = max(m.counter, client.proposal)
	}
	return m.reply(c, client.phase == asking, replyLost)
}

// confirm runs the client's confirmation of n on a master.
func (s *tokens) confirm(c, i int, n uint8, replyLost bool, defect tokenDefect) bool {
	client, m := &s.clients[c], &s.masters[i]
	sent := hasBit(client.confirmed, n)
	accepted := m.has(c) || defect == confirmIgnoresValue
	if !sent || !accepted {
		return false
	}

	if m.counter <= n || defect == confirmLowersCounter {
		m.counter = n
	}
	return m.reply(c, client.phase == confirming && client.token == n, replyLost)
}

// repair runs a repair by a client that has its token. On a master that has the client's key it
// does what an extension does.
func (s *tokens) repair(c, i int, defect tokenDefect) bool {
	client, m := &s.clients[c], &s.masters[i]
	mayRepair := client.phase == granted || (client.phase == confirming && defect == repairBeforeToken)
	if !mayRepair || m.refuses(c) {
		return false
	}

	m.set(c)
	m.counter = max(m.counter, client.token)
	return true
}

// choose makes client c accept or confirm a token, based on the replies of a pair of masters.
func (s *tokens) choose(c int, pair [2]int, wrongClock bool, defect tokenDefect) bool {
	client := &s.clients[c]
	a, b := s.masters[pair[0]].replies[c], s.masters[pair[1]].replies[c]
	if a == 0 || b == 0 { // a reply is still missing
		return false
	}

	// The real package vote makes the decision.
	step := tokenStep(counterPair{counters: [2]uint8{a, b}, confirms: client.token, wrongClock: wrongClock})
	if defect == noConfirmation {
		step = vote.Step{Action: vote.Accept, Token: int64(max(a, b))}
	}

	if step.Action == vote.Accept {
		client.phase, client.token = granted, uint8(step.Token)
		s.endRound(c)
		return true
	}
	return step.Action == vote.Confirm && s.beginConfirm(c, uint8(step.Token))
}

// chooseSmaller confirms the smaller counter, whatever package vote decides. The proof allows it.
func (s *tokens) chooseSmaller(c, i, j int) bool {
	n := min(s.masters[i].replies[c], s.masters[j].replies[c])
	return s.clients[c].phase == asking && n > 0 && s.beginConfirm(c, n)
}

// retry confirms master i's counter, if it is above the token that client c tried to confirm.
func (s *tokens) retry(c, i int) bool {
	client, n := &s.clients[c], s.masters[i].replies[c]
	return client.phase == confirming && n > client.token && s.beginConfirm(c, n)
}

// beginConfirm opens a round in which client c confirms a token.
func (s *tokens) beginConfirm(c int, token uint8) bool {
	client := &s.clients[c]
	client.phase, client.token = confirming, token
	client.confirmed |= 1 << token
	s.endRound(c)
	return true
}

// endRound discards the replies to client c's current round.
func (s *tokens) endRound(c int) {
	for i := range s.masters {
		s.masters[i].replies[c] = 0
	}
}

func (m *tokenMaster) free() bool         { return m.holder == 0 }
func (m *tokenMaster) has(c int) bool     { return m.holder == uint8(1+c) }
func (m *tokenMaster) refuses(c int) bool { return !m.free() && !m.has(c) }
func (m *tokenMaster) set(c int)          { m.holder = uint8(1 + c) }

// reply sends the counter to the client, which counts the first reply of each master to its current
// round. A lost reply is a step of its own only where the client would have counted it.
func (m *tokenMaster) reply(c int, currentRound, replyLost bool) bool {
	counts := currentRound && m.replies[c] == 0
	if counts && !replyLost {
		m.replies[c] = m.counter
	}
	return counts || !replyLost
}

// violation describes two tokens that are equal or out of order, or returns "" if there are none.
func (s tokens) violation(defect tokenDefect) string {
	for b, second := range s.clients {
		for a, first := range s.clients {
			if a == b || first.phase != granted || second.phase != granted {
				continue
			}
			leastOfA, mostOfA := first.tokenRange(defect)
			leastOfB, mostOfB := second.tokenRange(defect)
			switch shared := max(leastOfA, leastOfB); {
			case shared <= min(mostOfA, mostOfB):
				return fmt.Sprintf("%s and %s both have token %d", clientName(b), clientName(a), shared)
			case hasBit(second.before, a) && mostOfA > leastOfB:
				return fmt.Sprintf("%s has token %d, and %s, which asked later, has token %d",
					clientName(a), mostOfA, clientName(b), leastOfB)
			}
		}
	}
	return ""
}

// tokenRange returns the tokens of the client's first and last caller.
func (c tokenClient) tokenRange(defect tokenDefect) (least, most int) {
	token, spare := int(c.token), int(c.spare)
	if defect == spareAboveCounter {
		return token, token + spare
	}
	return token - spare, token
}

// canonical sorts the masters, so that the search skips states that differ only in their order.
func (s tokens) canonical() tokens {
	s.masters = sorted(s.masters, func(m tokenMaster) uint64 {
		key := uint64(m.holder)<<8 | uint64(m.counter)
		for _, reply := range m.replies {
			key = key<<8 | uint64(reply)
		}
		return key
	})
	return s
}
