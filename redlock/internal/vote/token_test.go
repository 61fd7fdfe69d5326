package vote

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// These ballots have five masters and a quorum of three. A master without a reply is still pending.
// The client proposes the token 5, unless a test builds its own request.
//
// grant(n) reports the counter n. grantOwnTime(n) also reports n as the master's time, like a master
// that has replaced the proposal with its own clock. A step has Hurry set if some masters are
// likely to refuse the confirmation, so that the client should not wait long for the last replies.

func TestChooseTokenAcceptsOnlyEqualCounters(t *testing.T) {
	tests := map[string]struct {
		replies []Reply
		want    Step
	}{
		"a larger counter arrives after the quorum": {
			replies: []Reply{grant(5), grant(5), grant(5), grant(9)},
			want:    Step{Action: Accept, Token: 5},
		},
		"one counter is larger": {
			replies: []Reply{grant(5), grant(7), grant(5)},
			want:    Step{Action: Confirm, Token: 7},
		},
		"one counter is smaller": {
			replies: []Reply{grant(7), grant(7), grant(5)},
			want:    Step{Action: Confirm, Token: 7},
		},
		"two masters take the proposal and one clock is ahead": {
			replies: []Reply{grantOwnTime(5), grantOwnTime(9), grantOwnTime(5)},
			want:    Step{Action: Confirm, Token: 5, Hurry: true},
		},
		"the masters have lost their counters": {
			replies: []Reply{grant(0), grant(0), grant(0)},
			want:    Step{Action: Confirm, Token: 1},
		},
		// The clocks are only 2 microseconds apart, so neither is treated as faulty.
		"all masters use their own time, and differ": {
			replies: []Reply{grantOwnTime(7), grantOwnTime(9), grantOwnTime(9)},
			want:    Step{Action: Confirm, Token: 9},
		},
		"all masters use their own time, and agree": {
			replies: []Reply{grantOwnTime(9), grantOwnTime(9), grantOwnTime(9)},
			want:    Step{Action: Accept, Token: 9},
		},
		"different counters and a clock that is ahead": {
			replies: []Reply{grant(6), grant(7), grantOwnTime(9)},
			want:    Step{Action: Confirm, Token: 7, Hurry: true},
		},
		"the smallest possible token": {
			replies: []Reply{grant(1), grant(1), grant(1)},
			want:    Step{Action: Accept, Token: 1},
		},
		"no quorum": {
			replies: []Reply{grant(5), grant(5), rejoining(5), failure, heldBy(1)},
			want:    Step{Action: Fail},
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			b := plainBallot(transport.OpAcquire, tt.replies...)

			assert.Equal(t, tt.want, ChooseToken(b))
		})
	}
}

func TestChooseTokenForANewClientAvoidsAClockThatIsFarAhead(t *testing.T) {
	const second = 1_000_000 // tokens are in microseconds
	b := countReplies(transport.Request{Token: 1}, NoChoice{},
		grantOwnTime(9_000_000*second), grantOwnTime(5*second), grantOwnTime(6*second))

	// The token is the earliest time plus transport.Tolerance, which is 2 s.
	assert.Equal(t, Step{Action: Confirm, Token: 7 * second, Hurry: true}, ChooseToken(b))
}

// A counter between the proposal and its master's time was only incremented. A master that lost its
// data could count to the same number again, so the client confirms that master's time instead.
func TestChooseTokenComparesACounterWithItsOwnMastersTime(t *testing.T) {
	const proposal = 100
	tests := map[string]struct {
		replies []Reply
		want    transport.Token
	}{
		"all have added 1": {
			replies: []Reply{grantAt(201, 300), grantAt(201, 310), grantAt(201, 320)},
			want:    300,
		},
		"an older reply arrives first": {
			replies: []Reply{grantAt(100, 110), grantAt(201, 310), grantAt(201, 300)},
			want:    300,
		},
		"an older reply arrives last": {
			replies: []Reply{grantAt(201, 300), grantAt(201, 310), grantAt(100, 110)},
			want:    300,
		},
		// Of the replies with the largest counter, the earliest decides, and 201 is ahead of its 150.
		"the counter is ahead of its master": {
			replies: []Reply{grantAt(100, 300), grantAt(201, 150), grantAt(201, 310)},
			want:    201,
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			b := newBallotOfFive(transport.Request{Token: proposal})
			for master, reply := range tt.replies {
				NoChoice{}.Count(b, Reply{Master: master, Reply: reply.Reply})
			}

			assert.Equal(t, Step{Action: Confirm, Token: tt.want}, ChooseToken(b))
		})
	}
}

func TestChooseTokenAcceptsACounterThatIsMeantToBeBehindTheClocks(t *testing.T) {
	reply := grantAt(200, 300)
	requests := map[string]transport.Request{
		"the masters took the proposal":     {Token: 200},
		"the masters count without a clock": {Token: 0},
		"readers share an old token":        {Token: 100, Kind: transport.Kind{Shared: true}},
	}
	for name, request := range requests {
		b := countReplies(request, NoChoice{}, reply, reply, reply)

		assert.Equal(t, Step{Action: Accept, Token: 200}, ChooseToken(b), name)
	}
}

func TestBallotListsAMasterWhoseCounterIsAheadAsLackingTheToken(t *testing.T) {
	b := plainBallot(transport.OpConfirm, grant(5), counterAhead(9))

	assert.Equal(t, []int{1}, b.Masters(Vote.Lacks))
}

func TestTokenChoiceFollowsTheQuorumRatherThanTheFirstReply(t *testing.T) {
	b := countReplies(transport.Request{}, new(TokenChoice), grant(9), grant(5), grant(5), grant(5))

	assert.Equal(t, Step{Action: Accept, Token: 5}, ChooseToken(b))
}

func TestAfterConfirmNeedsAQuorum(t *testing.T) {
	tests := map[string]struct {
		replies []Reply
		want    Step
	}{
		"a quorum confirms": {
			replies: []Reply{counterAhead(9), grant(5), grant(5), grant(5)},
			want:    Step{Action: Accept, Token: 5},
		},
		"no quorum, and two counters are ahead": {
			replies: []Reply{grant(5), grant(5), counterAhead(8), counterAhead(7), failure},
			want:    Step{Action: Confirm, Token: 8},
		},
		"no quorum, and no counter that counts is ahead": {
			replies: []Reply{grant(5), grant(5), noKey, heldBy(9), rejoining(9)},
			want:    Step{Action: Fail},
		},
		"a majority fails": {
			replies: []Reply{grant(5), grant(5), failure, failure, failure},
			want:    Step{Action: Fail},
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			b := plainBallot(transport.OpConfirm, tt.replies...)

			assert.Equal(t, tt.want, AfterConfirm(b))
		})
	}
}

// A reader needs the same token from a quorum. Otherwise it confirms the largest token, but leaves out
// those from a faulty clock as long as three grants remain.
func TestTokenChoiceConfirmsDifferentTokens(t *testing.T) {
	const limit = 8 // tokens from here on come from a faulty clock
	tests := map[string]struct {
		replies []Reply
		want    Step
	}{
		"a quorum agrees after a different token": {
			replies: []Reply{grant(5), grant(6), grant(5), grant(5), grant(6)},
			want:    Step{Action: Accept, Token: 5},
		},
		"more than a quorum is below the limit": {
			replies: []Reply{grant(5), grant(7), grant(5), grant(6)},
			want:    Step{Action: Confirm, Token: 7, Hurry: true},
		},
		"a token above the limit is ignored": {
			replies: []Reply{grant(5), grant(6), grant(5), grant(9)},
			want:    Step{Action: Confirm, Token: 6, Hurry: true},
		},
		"a token above the limit is needed for the quorum": {
			replies: []Reply{grant(5), grant(5), grant(9)},
			want:    Step{Action: Confirm, Token: 9, Hurry: true},
		},
		"a rejoining master does not count": {
			replies: []Reply{grant(5), grant(6), rejoining(5)},
			want:    Step{Action: Fail},
		},
		"a token at the limit is ignored": {
			replies: []Reply{grant(5), grant(6), grant(7), grant(7), grant(8)},
			want:    Step{Action: Confirm, Token: 7, Hurry: true},
		},
		"refusals with the same counter do not count": {
			replies: []Reply{grant(5), grant(5), heldBy(5), withCounter(noKey, 5), withCounter(failure, 5)},
			want:    Step{Action: Fail},
		},
		"a quorum agrees before a different token": {
			replies: []Reply{grant(5), grant(5), grant(5), grant(6), grant(6)},
			want:    Step{Action: Accept, Token: 5},
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			var choice TokenChoice
			b := countReplies(transport.Request{}, &choice, tt.replies...)

			assert.Equal(t, tt.want, choice.ChooseToken(b, limit))
		})
	}
}

// The choice settles on token 5, which only master 0 has granted. Later grants of token 6 do not
// count, but they leave stray keys that the client must release.
func TestTokenChoiceKeepsItsTokenOnceSettled(t *testing.T) {
	var choice TokenChoice
	b := countReplies(transport.Request{}, &choice, grant(5), withCounter(noKey, 5))

	choice.Settle()
	for master := 2; master < 5; master++ { // a quorum grants another token, but too late
		choice.Count(b, Reply{Master: master, Status: transport.Done, Token: 6})
	}

	assert.Equal(t, 1, b.Yes(), "grants among %+v", b.Votes)
	assert.Equal(t, Elsewhere, b.Votes[1].Answer, "master 1 is free, but has not granted token 5")
	strays := b.Masters(func(v Vote) bool { return v.Stray })
	assert.Equal(t, []int{2, 3, 4}, strays, "masters with stray keys")
}

// After a failed confirmation, a new attempt can only do better if a missing vote may arrive next
// time.
func TestWorthRetryNeedsAMinorityWithoutAVote(t *testing.T) {
	tests := map[string]struct {
		replies []Reply
		want    bool
	}{
		"one master fails":       {replies: []Reply{grant(5), grant(5), noKey, noKey, failure}, want: true},
		"one master is slow":     {replies: []Reply{grant(5), grant(5), noKey, noKey}, want: true},
		"all masters have voted": {replies: []Reply{grant(5), grant(5), noKey, noKey, noKey}, want: false},
		"a majority fails":       {replies: []Reply{grant(5), grant(5), failure, failure, failure}, want: false},
		"a rival has a quorum":   {replies: []Reply{heldBy(1), heldBy(1), heldBy(1), failure}, want: false},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			b := plainBallot(transport.OpConfirm, tt.replies...)

			assert.Equal(t, tt.want, WorthRetry(b))
		})
	}
}
