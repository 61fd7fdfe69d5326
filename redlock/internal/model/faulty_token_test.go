//go:build long && !race

package model

import (
	"slices"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
)

// This model checks that two clients get different tokens, and the later client the larger one, even
// if some masters report arbitrary counters. Its tests are in faulty_test.go. In the methods, c is the
// index of a client and i that of a correct master.
//
// Each step changes a copy of the state and reports whether it was possible. The search discards the
// copy if it was not, so a step may check its precondition last.

// faultyTokens is the model of token_test.go for a [cluster]. A key vanishes right before the next
// request sets one, which saves states.
type faultyTokens struct {
	masters [maxCorrect]tokenMaster
	clients [maxClients]tokenClient
}

// roundReplies holds the counters that the correct masters have sent in a round, largest first.
type roundReplies struct {
	counters [maxCorrect]uint8 // 0 for no reply
	confirms uint8             // the token of a confirmation; 0 for an acquire
}

// newFaultyTokens returns a model in which a correct master counts up to bound. A faulty master
// reports any counter from 0 to bound+1.
func newFaultyTokens(c cluster, bound uint8) *machine[faultyTokens] {
	possibleDecisions := cached(func(r roundReplies) []vote.Step { return c.tokenSteps(r, bound+1) })
	m := &machine[faultyTokens]{violation: faultyTokens.violation, canonical: faultyTokens.canonical}

	for client := range 2 {
		name := clientName(client)
		m.add(func(s *faultyTokens) bool { return s.ask(client) }, "%s sends an acquire", name)

		for i := range c.correct() {
			addFaultyTokenRequests(m, c, client, i, bound)
		}

		for n := uint8(1); n <= bound+1; n++ {
			accept := vote.Step{Action: vote.Accept, Token: transport.Token(n)}
			confirm := vote.Step{Action: vote.Confirm, Token: transport.Token(n)}
			m.add(func(s *faultyTokens) bool { return s.decide(client, accept, possibleDecisions) },
				"%s accepts token %d, with the faulty masters", name, n)
			m.add(func(s *faultyTokens) bool { return s.decide(client, confirm, possibleDecisions) },
				"%s confirms token %d, with the faulty masters", name, n)
		}
	}
	return m
}

// addFaultyTokenRequests adds the steps in which a client's requests reach the correct master i.
func addFaultyTokenRequests(m *machine[faultyTokens], c cluster, client, i int, bound uint8) {
	name := clientName(client)
	m.add(func(s *faultyTokens) bool { return s.acquire(client, i) && s.masters[i].counter <= bound },
		"%s's acquire finds master %d free", name, i+1)
	m.add(func(s *faultyTokens) bool { return s.reply(client, i, c.quorum-c.faulty) },
		"master %d answers %s's round", i+1, name)
	m.add(func(s *faultyTokens) bool { return s.repair(client, i) },
		"%s's repair finds master %d free", name, i+1)
	for n := uint8(1); n <= bound+1; n++ {
		m.add(func(s *faultyTokens) bool { return s.confirm(client, i, n) },
			"%s's confirmation of %d reaches master %d", name, n, i+1)
	}
}

// tokenSteps returns what package vote may decide on these replies and those of the faulty masters.
func (c cluster) tokenSteps(r roundReplies, largest uint8) (steps []vote.Step) {
	request, decide := transport.Request{Op: transport.OpAcquire}, vote.ChooseToken
	if r.confirms > 0 {
		request = transport.Request{Op: transport.OpConfirm, Token: transport.Token(r.confirms)}
		decide = vote.AfterConfirm
	}

	var correct, arbitrary []transport.Reply
	for _, n := range r.counters {
		if n > 0 {
			correct = append(correct, r.withCounter(n))
		}
	}
	// A faulty master may report any counter, and may also claim that the counter is its own time.
	for n := range largest + 1 {
		wrongClock := r.withCounter(n)
		wrongClock.Time = wrongClock.Token
		arbitrary = append(arbitrary, r.withCounter(n), wrongClock)
	}

	c.anyBallot(request, correct, arbitrary, func(b *vote.Ballot) {
		step := decide(b)
		step.Hurry = false // the model has no time
		if !slices.Contains(steps, step) {
			steps = append(steps, step)
		}
	})
	return steps
}

// withCounter returns the reply to this round from a master whose counter is n.
func (r roundReplies) withCounter(n uint8) transport.Reply {
	if r.confirms > 0 && n > r.confirms {
		return transport.Reply{Status: transport.Ahead, Token: transport.Token(n)}
	}
	return transport.Reply{Status: transport.Done, Token: transport.Token(n)}
}

// ask makes client c send its acquire, by borrowing that step from the model of token_test.go.
func (s *faultyTokens) ask(c int) bool {
	const proposal = 1
	t := tokens{clients: s.clients}
	asked := t.ask(c, proposal, noSpare)
	s.clients = t.clients
	return asked
}

// acquire runs client c's acquire on master i, where it finds no key.
func (s *faultyTokens) acquire(c, i int) bool {
	s.masters[i].set(c)
	s.masters[i].counter++
	return s.clients[c].phase != waiting
}

// confirm runs client c's confirmation of token n on master i.
func (s *faultyTokens) confirm(c, i int, n uint8) bool {
	m := &s.masters[i]
	m.counter = max(m.counter, n)
	return m.has(c) && hasBit(s.clients[c].confirmed, n)
}

// repair runs client c's repair on master i, where it finds no key.
func (s *faultyTokens) repair(c, i int) bool {
	m := &s.masters[i]
	m.set(c)
	m.counter = max(m.counter, s.clients[c].token)
	return s.clients[c].phase == granted
}

// reply delivers master i's reply to client c's current round, which the master must have executed.
// The client stops at enough correct replies, because the faulty masters can send whatever further
// correct ones would.
func (s *faultyTokens) reply(c, i, enough int) bool {
	client, m := s.clients[c], &s.masters[i]
	executed := client.phase == asking || (client.phase == confirming && m.counter >= client.token)
	if !executed || !m.has(c) {
		return false
	}
	if m.replies[c] > 0 {
		return false // only a master's first reply counts
	}
	// The counters are sorted, with the zeros of the missing replies last.
	hasEnough := s.replies(c).counters[enough-1] > 0
	if hasEnough {
		return false
	}
	m.replies[c] = m.counter
	return true
}

// replies returns what client c has received in its current round.
func (s *faultyTokens) replies(c int) roundReplies {
	r := roundReplies{confirms: s.clients[c].token}
	for i, m := range s.masters {
		r.counters[i] = m.replies[c]
	}
	sortBy(r.counters[:], func(n uint8) uint64 { return uint64(n) })
	return r
}

// decide makes client c take a step, if package vote can reach that decision from its replies.
func (s *faultyTokens) decide(c int, step vote.Step, possibleDecisions func(roundReplies) []vote.Step) bool {
	return slices.Contains(possibleDecisions(s.replies(c)), step) && s.take(c, step)
}

// take ends client c's round by accepting the step's token, or by starting to confirm it.
func (s *faultyTokens) take(c int, step vote.Step) bool {
	client := &s.clients[c]
	if client.phase != asking && client.phase != confirming {
		return false
	}

	client.phase, client.token = granted, uint8(step.Token)
	if step.Action == vote.Confirm {
		client.phase = confirming
		client.confirmed |= 1 << client.token
	}
	for i := range s.masters {
		s.masters[i].replies[c] = 0
	}
	return true
}

func (s faultyTokens) violation() string { return tokens{clients: s.clients}.violation(noTokenDefect) }

func (s faultyTokens) canonical() faultyTokens {
	sortBy(s.masters[:], func(m tokenMaster) uint64 { return packed(m.holder, m.counter, m.replies[0], m.replies[1]) })
	return s
}
