//go:build long && !race

package model

import (
	"fmt"
	"slices"
	"testing"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
)

// A cluster includes faulty masters, which may give any reply at any time. The states therefore
// contain only the correct masters.
type cluster struct{ masters, quorum, faulty int }

// maxCorrect is the largest number of correct masters in a cluster.
const maxCorrect = 5

func (c cluster) correct() int { return c.masters - c.faulty }

func (c cluster) String() string {
	return fmt.Sprintf("%d of %d masters with %d faulty", c.quorum, c.masters, c.faulty)
}

// With n masters and a quorum of q, the guarantees survive 2q - n - 1 faulty masters, but not one more.
// Two quorums share at least 2q - n masters, and one of those must be correct.
var (
	tolerated = []cluster{
		{masters: 2, quorum: 2, faulty: 1},
		{masters: 4, quorum: 3, faulty: 1},
		{masters: 5, quorum: 4, faulty: 2},
		{masters: 6, quorum: 4, faulty: 1},
		{masters: 7, quorum: 5, faulty: 2},
	}
	tooMany = []cluster{
		{masters: 3, quorum: 2, faulty: 1},
		{masters: 4, quorum: 3, faulty: 2},
		{masters: 5, quorum: 3, faulty: 1},
		{masters: 5, quorum: 4, faulty: 3},
		{masters: 6, quorum: 4, faulty: 2},
	}
)

// quickCounterBound is the largest counter of a correct master, except in the full tests.
const quickCounterBound = 2

func TestLeaseHasOneHolderDespiteFaultyMasters(t *testing.T) {
	for _, c := range tolerated {
		t.Run(c.String(), func(t *testing.T) { requireSafe(t, newFaultyLease(c)) })
	}
}

func TestTokensStayOrderedDespiteFaultyMasters(t *testing.T) {
	for _, c := range tolerated[:len(tolerated)-1] { // the largest cluster is left to the full tests
		t.Run(c.String(), func(t *testing.T) { requireSafe(t, newFaultyTokens(c, quickCounterBound)) })
	}
}

func TestOneMoreFaultyMasterBreaksBothGuarantees(t *testing.T) {
	for _, c := range tooMany {
		t.Run(c.String(), func(t *testing.T) {
			requireCounterexample(t, newFaultyLease(c))
			requireCounterexample(t, newFaultyTokens(c, quickCounterBound))
		})
	}
}

// faultyLease is one state of the mutual exclusion model. It has no clock: a correct master keeps a
// key while a lease or an open round relies on it, as lease_test.go shows.
type faultyLease struct {
	masters [maxCorrect]correctMaster
	phases  [2]tokenPhase // for each client: granted while it considers the lock valid, or else waiting
	ended   [2]bool       // the client's only lease is over
}

// A correctMaster is the state of a master that follows the protocol.
type correctMaster struct {
	holder   uint8 // 1 + the client; 0 = there is no key
	answered bool  // it has granted the holder's open round
	backs    bool  // it has granted the round that began the holder's lease
}

// newFaultyLease returns the model of two clients that compete for the lock on cluster c.
// Each step changes a copy of the state and reports whether it was possible. The search discards the
// copy if it was not, so a step may check its precondition last.
func newFaultyLease(c cluster) *machine[faultyLease] {
	wins := cached(c.mayWin)
	m := &machine[faultyLease]{violation: faultyLease.violation, canonical: faultyLease.canonical}
	for i := range c.correct() {
		m.add(func(s *faultyLease) bool { return s.masters[i].expire() }, "the key expires on master %d", i+1)
	}

	for client := range 2 {
		name := clientName(client)
		for i := range c.correct() {
			m.add(func(s *faultyLease) bool { return s.masters[i].set(client) },
				"%s's acquire or repair reaches master %d", name, i+1)
			m.add(func(s *faultyLease) bool { return s.masters[i].answer(client) },
				"master %d grants %s's round", i+1, name)
		}
		m.add(func(s *faultyLease) bool { return s.decide(client, wins) },
			"%s wins its round, with the faulty masters", name)
		m.add(func(s *faultyLease) bool { return s.endRound(client) }, "%s's round times out", name)
		m.add(func(s *faultyLease) bool { return s.end(client) }, "%s's lease ends", name)
	}
	return m
}

func (m *correctMaster) has(client int) bool { return m.holder == uint8(1+client) }

// expire deletes the key, unless its holder still relies on it.
func (m *correctMaster) expire() bool {
	needed := m.answered || m.backs
	*m = correctMaster{}
	return !needed
}

// set gives a free key to a client.
func (m *correctMaster) set(client int) bool {
	free := m.holder == 0
	m.holder = uint8(1 + client)
	return free
}

// answer grants the open round of the client that has the key.
func (m *correctMaster) answer(client int) bool {
	m.answered = true
	return m.has(client)
}

// decide ends an acquire, or an extension if the client has the lock.
func (s *faultyLease) decide(client int, wins func(tally) bool) bool {
	op, grants := transport.OpAcquire, 0
	if s.phases[client] == granted {
		op = transport.OpExtend
	}
	for _, master := range s.masters {
		if master.has(client) && master.answered {
			grants++
		}
	}

	if s.ended[client] || !wins(tally{op: op, grants: grants}) {
		return false
	}
	s.phases[client] = granted
	for i := range s.masters {
		if master := &s.masters[i]; master.has(client) {
			master.backs = master.answered // the new lease relies on this round's grants
		}
	}
	return s.endRound(client)
}

// endRound closes a client's round.
func (s *faultyLease) endRound(client int) bool {
	for i := range s.masters {
		if master := &s.masters[i]; master.has(client) {
			master.answered = false
		}
	}
	return true
}

// end finishes a client's lease, after which it relies on no master.
func (s *faultyLease) end(client int) bool {
	s.ended[client] = true
	s.phases[client] = waiting
	for i := range s.masters {
		if master := &s.masters[i]; master.has(client) {
			master.answered, master.backs = false, false
		}
	}
	return true
}

func (s faultyLease) violation() string {
	if s.phases == [2]tokenPhase{granted, granted} {
		return "A and B both consider the lock valid"
	}
	return ""
}

func (s faultyLease) canonical() faultyLease {
	bit := map[bool]uint8{true: 1}
	sortBy(s.masters[:], func(master correctMaster) uint64 {
		return packed(master.holder, bit[master.answered], bit[master.backs])
	})
	return s
}

// sortBy sorts masters by descending key, so that the unused elements of an array stay at its end.
func sortBy[M any](masters []M, key func(M) uint64) {
	slices.SortFunc(masters, func(a, b M) int { return int(key(b)) - int(key(a)) })
}

// A tally is the number of correct masters that have granted a round.
type tally struct {
	op     transport.Op
	grants int
}

// mayWin reports whether a client may win a round with the help of the faulty masters.
// A faulty master helps most by granting, so that is the only arbitrary reply to try.
func (c cluster) mayWin(round tally) (won bool) {
	grant := []transport.Reply{{Status: transport.Done, Token: 1}}
	correct, arbitrary := slices.Repeat(grant, round.grants), grant
	c.anyBallot(transport.Request{Op: round.op}, correct, arbitrary, func(b *vote.Ballot) {
		if round.op == transport.OpAcquire {
			won = won || vote.ChooseToken(b).Action != vote.Fail
		} else {
			outcome, _ := vote.Extension(b)
			won = won || outcome == vote.Success
		}
	})
	return won
}

// anyBallot calls visit with the ballot after each possible sequence of replies. The correct
// masters send each reply in correct at most once, or else reply that they have no key. A faulty
// master sends any reply in arbitrary.
func (c cluster) anyBallot(request transport.Request, correct, arbitrary []transport.Reply, visit func(*vote.Ballot)) {
	var explore func(arrived, unsent []transport.Reply, faultyLeft int)
	explore = func(arrived, unsent []transport.Reply, faultyLeft int) {
		c.visitBallots(&request, arrived, visit)

		for i, r := range unsent {
			if slices.Index(unsent, r) == i { // equal replies lead to the same sequences
				others := slices.Delete(slices.Clone(unsent), i, i+1)
				explore(append(arrived, r), others, faultyLeft)
			}
		}
		if faultyLeft > 0 {
			for _, r := range arbitrary {
				explore(append(arrived, r), unsent, faultyLeft-1)
			}
		}
	}
	explore(nil, correct, c.faulty)
}

// visitBallots visits the ballot after the given replies, and again after all other masters have
// replied that they have no key.
func (c cluster) visitBallots(request *transport.Request, replies []transport.Reply, visit func(*vote.Ballot)) {
	b := vote.NewBallot(request, c.quorum, make([]vote.Vote, c.masters))
	for master := range c.masters {
		r := transport.Reply{Status: transport.Gone}
		if master == len(replies) {
			visit(&b)
		} else if master < len(replies) {
			r = replies[master]
		}
		vote.NoChoice{}.Count(&b, vote.Reply{Reply: r, Master: master})
	}
	visit(&b)
}
