//go:build !race

package model

import (
	"fmt"
	"slices"
	"testing"

	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A cluster has faulty masters, which may give any answer at any time. So the states have only the sound ones.
type cluster struct{ masters, quorum, faulty int }

const maxCorrect = 5

func (c cluster) correct() int { return c.masters - c.faulty }

func (c cluster) String() string {
	return fmt.Sprintf("%d of %d masters with %d faulty", c.quorum, c.masters, c.faulty)
}

// With 2q - n - 1 faulty masters, the guarantees hold. With one more, they break.
var (
	tolerated = []cluster{{2, 2, 1}, {4, 3, 1}, {5, 4, 2}, {6, 4, 1}, {7, 5, 2}}
	tooMany   = []cluster{{3, 2, 1}, {4, 3, 2}, {5, 3, 1}, {5, 4, 3}, {6, 4, 2}}
)

func TestLeaseHasOneHolderDespiteFaultyMasters(t *testing.T) {
	for _, c := range tolerated {
		t.Run(c.String(), func(t *testing.T) { requireSafe(t, newFaultyLease(c)) })
	}
}

func TestTokensStayOrderedDespiteFaultyMasters(t *testing.T) {
	for _, c := range tolerated[:4] {
		t.Run(c.String(), func(t *testing.T) { requireSafe(t, newFaultyTokens(c, 2)) })
	}
}

func TestOneMoreFaultyMasterBreaksBothGuarantees(t *testing.T) {
	for _, c := range tooMany {
		t.Run(c.String(), func(t *testing.T) {
			requireCounterexample(t, newFaultyLease(c))
			requireCounterexample(t, newFaultyTokens(c, 2))
		})
	}
}

// anyBallot calls visit with the ballot after each sequence of replies. A sound master sends one of sound, each at most once, or else
// that it has no key. A faulty one sends any of lies.
func (c cluster) anyBallot(request transport.Request, correct, arbitrary []transport.Reply, visit func(*vote.Ballot)) {
	var extend func(replies, correct []transport.Reply, faulty int)
	extend = func(replies, correct []transport.Reply, faulty int) {
		b := vote.NewBallot(&request, c.quorum, make([]vote.Vote, c.masters))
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
		for i, r := range correct {
			if slices.Index(correct, r) == i {
				extend(append(replies, r), slices.Delete(slices.Clone(correct), i, i+1), faulty)
			}
		}
		if faulty > 0 {
			for _, r := range arbitrary {
				extend(append(replies, r), correct, faulty-1)
			}
		}
	}
	extend(nil, correct, c.faulty)
}

// faultyLease is a state of the model of exclusion. It has no time: a sound master keeps a key while a lease or an open round rests on it,
// which lease_test.go checks.
type faultyLease struct {
	masters [maxCorrect]correctMaster
	phases  [2]tokenPhase
	ended   [2]bool
}

type correctMaster struct {
	holder          uint8 // 1 + the client; 0 = there is no key
	answered, backs bool  // it has granted the holder's open round, and the round of its lease
}

func newFaultyLease(c cluster) *machine[faultyLease] {
	done := transport.Reply{Token: 1}
	wins := cached(func(round [2]int) (won bool) {
		op, grants := transport.Op(round[0]), round[1]
		c.anyBallot(transport.Request{Op: op}, slices.Repeat([]transport.Reply{done}, grants), []transport.Reply{done}, func(b *vote.Ballot) {
			extended, _ := vote.Extension(b)
			won = won || op == transport.OpAcquire && vote.ChooseToken(b).Action != vote.Fail || op == transport.OpExtend && extended == vote.Success
		})
		return won
	})
	m := &machine[faultyLease]{violation: faultyLease.violation, canonical: faultyLease.canonical}
	for i := range c.correct() {
		m.add(func(s *faultyLease) bool { return s.masters[i].expire() }, "the key expires on master %d", i+1)
	}
	for client := range 2 {
		name := clientName(client)
		for i := range c.correct() {
			m.add(func(s *faultyLease) bool { return s.masters[i].set(client) }, "%s's acquire or repair reaches master %d", name, i+1)
			m.add(func(s *faultyLease) bool { return s.masters[i].answer(client) }, "master %d grants %s's round", i+1, name)
		}
		m.add(func(s *faultyLease) bool { return s.decide(client, wins) }, "%s wins its round, with the faulty masters", name)
		m.add(func(s *faultyLease) bool { return s.endRound(client, false) }, "%s's round times out", name)
		m.add(func(s *faultyLease) bool { return s.end(client) }, "%s's lease ends", name)
	}
	return m
}

func (k *correctMaster) has(client int) bool { return k.holder == uint8(1+client) }

func (k *correctMaster) expire() bool {
	needed := k.answered || k.backs
	*k = correctMaster{}
	return !needed
}

func (k *correctMaster) set(client int) bool {
	free := k.holder == 0
	k.holder = uint8(1 + client)
	return free
}

func (k *correctMaster) answer(client int) bool {
	k.answered = true
	return k.has(client)
}

// decide ends an acquire, or an extension if the client has the lock.
func (s *faultyLease) decide(client int, wins func([2]int) bool) bool {
	op, grants := transport.OpAcquire, 0
	if s.phases[client] == granted {
		op = transport.OpExtend
	}
	for _, k := range s.masters {
		if k.has(client) && k.answered {
			grants++
		}
	}
	s.phases[client] = granted
	return !s.ended[client] && wins([2]int{int(op), grants}) && s.endRound(client, true)
}

func (s *faultyLease) endRound(client int, newLease bool) bool {
	for i := range s.masters {
		if k := &s.masters[i]; k.has(client) {
			if newLease {
				k.backs = k.answered
			}
			k.answered = false
		}
	}
	return true
}

func (s *faultyLease) end(client int) bool {
	s.ended[client], s.phases[client] = true, waiting
	return s.endRound(client, false) && s.endRound(client, true)
}

func (s faultyLease) violation() string {
	if s.phases == [2]tokenPhase{granted, granted} {
		return "A and B both consider the lock valid"
	}
	return ""
}

func (s faultyLease) canonical() faultyLease {
	bit := map[bool]uint8{true: 1}
	sortBy(s.masters[:], func(k correctMaster) uint64 { return packed(k.holder, bit[k.answered], bit[k.backs]) })
	return s
}

func sortBy[M any](masters []M, key func(M) uint64) {
	slices.SortFunc(masters, func(a, b M) int { return int(key(b)) - int(key(a)) })
}
