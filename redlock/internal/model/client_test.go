//go:build long && !race

package model

import (
	"errors"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/internal/rejoin"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/quorum"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
)

// The models' clients decide with package vote, as the real client does. A state records only the
// grants that a client has received. The functions in this file try those grants in every order,
// combined with every other reply that the masters may have sent.

// cached memoizes f, because a search asks the same questions millions of times.
func cached[K comparable, V any](f func(K) V) func(K) V {
	known := map[K]V{}
	return func(key K) V {
		v, ok := known[key]
		if !ok {
			v = f(key)
			known[key] = v
		}
		return v
	}
}

// offers lists the grants that each master may have sent.
type offers [masterCount][]transport.Reply

// anyArrival reports whether accepts is true for any sequence of replies that starts with before.
// It recursively appends each possible reply of each master that has not replied yet, so it covers
// every order, including sequences in which some masters never reply.
func (o *offers) anyArrival(accepts func([]vote.Reply) bool, before ...vote.Reply) bool {
	for master, offered := range o {
		if slices.ContainsFunc(before, func(r vote.Reply) bool { return r.Master == master }) {
			continue
		}

		// Any master may also refuse, have no key, be down, or be rejoining.
		replies := []vote.Reply{
			{Status: transport.Held, Holder: "rival"},
			{Status: transport.Gone},
			{Err: errors.New("down")},
			{Status: transport.Done, Token: 1, Delay: rejoin.Delay{Left: time.Second}},
		}
		for _, r := range offered {
			replies = append(replies, vote.Reply{Reply: r})
		}

		for _, r := range replies {
			r.Master = master
			if o.anyArrival(accepts, append(before, r)...) {
				return true
			}
		}
	}
	return accepts(before)
}

// count returns the ballot of a request after the given replies.
func count(request transport.Request, choice vote.Choice, replies []vote.Reply) *vote.Ballot {
	b := vote.NewBallot(&request, quorum.Majority(masterCount), make([]vote.Vote, masterCount))
	for _, r := range replies {
		choice.Count(&b, r)
	}
	return &b
}

// A masterSet has bit i for master i.
type masterSet uint32

// mayWin returns a function that reports whether a client may win a round that only these masters
// have granted.
func mayWin(op transport.Op, wins func(*vote.Ballot) bool) func(masterSet) bool {
	// The result is computed in advance for every set of masters. All grants have the same token.
	var table [1 << masterCount]bool
	for granted := range table {
		var o offers
		for i := range o {
			if hasBit(uint8(granted), i) {
				o[i] = []transport.Reply{{Status: transport.Done, Token: 1}}
			}
		}
		table[granted] = o.anyArrival(func(replies []vote.Reply) bool {
			return wins(count(transport.Request{Op: op, Token: 1}, vote.NoChoice{}, replies))
		})
	}
	return func(granted masterSet) bool { return table[granted] }
}

// These functions report whether the grants of a set of masters may win each kind of round.
var (
	mayAcquire = mayWin(transport.OpAcquire, func(b *vote.Ballot) bool {
		return vote.ChooseToken(b).Action == vote.Accept
	})
	mayConfirm = mayWin(transport.OpConfirm, func(b *vote.Ballot) bool {
		return vote.AfterConfirm(b).Action == vote.Accept
	})
	mayReopen = mayWin(transport.OpSkip, func(b *vote.Ballot) bool {
		// Reopens returns the closed masters only if the skip has won, so any one master will do.
		return vote.Skip{Closed: []int{0}}.Reopens(b) != nil
	})
	mayExtend = mayWin(transport.OpExtend, func(b *vote.Ballot) bool {
		outcome, _ := vote.Extension(b)
		return outcome == vote.Success
	})
)

// A counterPair has the counters of two masters, in the order of their replies.
type counterPair struct {
	counters   [2]uint8
	confirms   uint8 // the token of the confirmation; 0 for an acquire
	wrongClock bool  // the first counter is the time of its master
}

// tokenStep returns what package vote decides after the replies of two masters, which are a quorum.
var tokenStep = cached(func(p counterPair) vote.Step {
	replies := make([]vote.Reply, len(p.counters))
	for i, n := range p.counters {
		replies[i].Master, replies[i].Status, replies[i].Token = i, transport.Done, transport.Token(n)
		if p.confirms > 0 && n > p.confirms {
			replies[i].Status = transport.Ahead
		}
	}

	if p.confirms > 0 {
		request := transport.Request{Op: transport.OpConfirm, Token: transport.Token(p.confirms)}
		return vote.AfterConfirm(count(request, vote.NoChoice{}, replies))
	}

	if p.wrongClock {
		replies[0].Time = replies[0].Token
	}
	return vote.ChooseToken(count(transport.Request{Op: transport.OpAcquire}, vote.NoChoice{}, replies))
})

// A pick is a slot or a token that a client may take.
type pick struct {
	granted [masterCount]uint8 // bit n: the master has granted slot or token n
	n       uint8              // the slot or token in question
}

// offers converts the granted slots or tokens to replies.
func (p pick) offers(grant func(n int) transport.Reply) *offers {
	var o offers
	for i, set := range p.granted {
		for n := range 8 { // the bits of set
			if hasBit(set, n) {
				o[i] = append(o[i], grant(n))
			}
		}
	}
	return &o
}

// mayTakeSlot reports whether package vote may accept slot p.n.
var mayTakeSlot = cached(func(p pick) bool {
	grantSlot := func(n int) transport.Reply {
		survey := &transport.Survey{Offered: int16(n), Holders: make([]string, slotCount)}
		return transport.Reply{Status: transport.Done, Token: 1, Survey: survey}
	}
	return p.offers(grantSlot).anyArrival(func(replies []vote.Reply) bool {
		var choice vote.SlotChoice
		b := count(transport.Request{AnySlot: true, Slots: slotCount}, &choice, replies)
		return vote.ChooseToken(b).Action == vote.Accept && choice.Slot == int16(p.n)
	})
})

// mayRead reports whether package vote may accept token p.n for a reader without a confirmation.
var mayRead = cached(func(p pick) bool {
	grantToken := func(n int) transport.Reply {
		return transport.Reply{Status: transport.Done, Token: transport.Token(n)}
	}
	return p.offers(grantToken).anyArrival(func(replies []vote.Reply) bool {
		var choice vote.TokenChoice
		limit := transport.Token(p.n) + 1 // tokens from here on are attributed to a faulty clock
		step := choice.ChooseToken(count(transport.Request{}, &choice, replies), limit)
		return step.Action == vote.Accept && step.Token == transport.Token(p.n)
	})
})
