package vote

import (
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/rejoin"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// Unless a test says otherwise, a ballot has five masters and a quorum of three, and a master without
// a reply is still pending. A rival is another client that has the key on some master. A contest is
// the series of attempts that a client makes while the masters are split between it and its rivals.
//
// The functions that build replies are at the end of the file. In grant(n), n is the master's counter.
// In heldBy(n) and revoked(n), it identifies a client, and the client under test is number 5.

// Only the grants of the selected slot count, but a grant of any slot leaves a key on its master.
func TestSlotChoiceCountsOneSlot(t *testing.T) {
	request := transport.Request{AnySlot: true, Slots: 3}
	grantSlot := func(slot int16) Reply {
		r := grant(transport.Token(slot))
		r.Survey = &transport.Survey{Offered: slot, Holders: make([]string, request.Slots)}
		return r
	}

	tests := map[string]struct {
		replies              []Reply
		wantSlot             int16
		wantGrants, wantKeys int
	}{
		"one slot has a quorum": {
			replies:    []Reply{grantSlot(0), grantSlot(1), grantSlot(1), grantSlot(2), grantSlot(1)},
			wantSlot:   1,
			wantGrants: 3,
			wantKeys:   5,
		},
		"no slot has a quorum": {
			replies:    []Reply{grantSlot(0), grantSlot(2), grantSlot(2)},
			wantSlot:   2,
			wantGrants: 2,
			wantKeys:   3,
		},
		"a survey lacks some slots": {
			replies: []Reply{{
				Status: transport.Done,
				Survey: &transport.Survey{Holders: []string{""}},
			}},
		},
		// A reply without a survey of the slots counts as a failure.
		"the masters do not support slots": {
			replies: []Reply{grant(1), grant(1), grant(1)},
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			var choice SlotChoice
			b := countReplies(request, &choice, tt.replies...)

			assert.Equal(t, tt.wantSlot, choice.Slot, "slot")
			assert.Equal(t, tt.wantGrants, b.Yes(), "grants")
			assert.Len(t, b.Masters(Vote.HasKey), tt.wantKeys, "masters with a key")
		})
	}
}

func TestExtensionEndsTheLeaseIfAQuorumLacksTheKey(t *testing.T) {
	tests := map[string]struct {
		replies     []Reply
		wantOutcome Outcome
		wantEnds    bool
	}{
		"a quorum extends": {
			replies:     []Reply{noKey, heldBy(1), grant(5), grant(5), grant(5)},
			wantOutcome: Success,
		},
		"other clients hold a quorum": {
			replies:     []Reply{heldBy(1), heldBy(1), heldBy(2)},
			wantOutcome: Lost,
			wantEnds:    true,
		},
		"a quorum lacks our key": {
			replies:     []Reply{grant(5), grant(5), noKey, noKey, heldBy(1)},
			wantOutcome: Expired,
			wantEnds:    true,
		},
		"too few valid votes": {
			replies:     []Reply{grant(5), grant(5), rejoining(5), noKey, failure},
			wantOutcome: NoQuorum,
		},
		"one revocation of our lock outweighs a quorum": {
			replies:     []Reply{grant(5), grant(5), grant(5), revoked(5)},
			wantOutcome: Lost,
			wantEnds:    true,
		},
		"another client was revoked": {
			replies:     []Reply{grant(5), grant(5), grant(5), revoked(1), minHoldOf(5)},
			wantOutcome: Success,
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			outcome, ends := Extension(plainBallot(transport.OpExtend, tt.replies...))

			assert.Equal(t, tt.wantOutcome, outcome)
			assert.Equal(t, tt.wantEnds, ends, "whether the lease ends")
		})
	}
}

// With a quorum of four, two missing keys prevent an extension, but cannot let another client in.
func TestExtensionKeepsALeaseThatNoQuorumCanExtendOrTake(t *testing.T) {
	b := NewBallot(&transport.Request{Op: transport.OpExtend}, 4, make([]Vote, 5))
	for master := range 2 {
		NoChoice{}.Count(&b, Reply{Master: master, Reply: noKey.Reply})
	}

	outcome, ends := Extension(&b)

	assert.Equal(t, Expired, outcome)
	assert.False(t, ends, "whether the lease ends")
}

// The first release may have deleted a key even though its reply was lost.
// A release also succeeds if a minority without a reply could complete the quorum, because the client
// retries on those masters.
func TestReleaseCountsMissingKeysOnlyIfRepeated(t *testing.T) {
	tests := map[string]struct {
		replies                 []Reply
		timedOut                bool
		wantFirst, wantRepeated Outcome
	}{
		"a failed master could complete the quorum": {
			replies:      []Reply{deleted, deleted, failure, noKey, noKey},
			wantFirst:    Success,
			wantRepeated: Success,
		},
		"a quorum has no key": {
			replies:      []Reply{deleted, deleted, noKey, noKey, noKey},
			wantFirst:    Expired,
			wantRepeated: Success,
		},
		"another client holds a quorum": {
			replies:      []Reply{heldBy(1), heldBy(1), heldBy(1)},
			wantFirst:    Lost,
			wantRepeated: Success,
		},
		"a majority fails": {
			replies:      []Reply{deleted, deleted, failure, failure, failure},
			wantFirst:    NoQuorum,
			wantRepeated: NoQuorum,
		},
		"a quorum deletes the key": {
			replies:      []Reply{deleted, deleted, deleted},
			wantFirst:    Success,
			wantRepeated: Success,
		},
		"two failed masters could complete the quorum": {
			replies:      []Reply{deleted, noKey, heldBy(1), failure, failure},
			wantFirst:    Success,
			wantRepeated: Success,
		},
		"a failed master cannot complete the quorum": {
			replies:      []Reply{deleted, noKey, noKey, heldBy(1), failure},
			wantFirst:    Expired,
			wantRepeated: Success,
		},
		"two silent masters could complete the quorum": {
			replies:      []Reply{deleted, noKey, heldBy(1)},
			timedOut:     true,
			wantFirst:    Success,
			wantRepeated: Success,
		},
		"another client holds a quorum, and a master fails": {
			replies:      []Reply{noKey, heldBy(1), heldBy(1), heldBy(1), failure},
			wantFirst:    Lost,
			wantRepeated: Success,
		},
		"a majority is silent": {
			replies:      []Reply{deleted, deleted},
			timedOut:     true,
			wantFirst:    NoQuorum,
			wantRepeated: NoQuorum,
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			b := plainBallot(transport.OpRelease, tt.replies...)
			b.TimedOut = tt.timedOut
			const first, repeated = false, true

			assert.Equal(t, tt.wantFirst, Release(b, first), "first release")
			assert.Equal(t, tt.wantRepeated, Release(b, repeated), "repeated release")
		})
	}
}

func TestSingleMasterDecidesEachOutcomeAlone(t *testing.T) {
	ballotOfOne := func(op transport.Op, reply Reply) *Ballot {
		request := transport.Request{Op: op}
		b := NewBallot(&request, 1, make([]Vote, 1))
		NoChoice{}.Count(&b, reply)
		return &b
	}

	tests := map[string]struct {
		reply         Reply
		wantExtension Outcome
		wantEnds      bool
		wantRelease   Outcome
	}{
		"grant":   {reply: grant(5), wantExtension: Success, wantRelease: Success},
		"no key":  {reply: noKey, wantExtension: Expired, wantEnds: true, wantRelease: Expired},
		"held":    {reply: heldBy(1), wantExtension: Lost, wantEnds: true, wantRelease: Lost},
		"failure": {reply: failure, wantExtension: NoQuorum, wantRelease: NoQuorum},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			const repeated = false
			extension, ends := Extension(ballotOfOne(transport.OpExtend, tt.reply))
			release := Release(ballotOfOne(transport.OpRelease, tt.reply), repeated)

			assert.Equal(t, tt.wantExtension, extension, "extension")
			assert.Equal(t, tt.wantEnds, ends, "whether the lease ends")
			assert.Equal(t, tt.wantRelease, release, "release")
		})
	}
}

func TestRefusalBlamesARivalOnlyIfAQuorumHasAnswered(t *testing.T) {
	tests := map[string]struct {
		replies []Reply
		want    Outcome
	}{
		"a rival":                  {replies: []Reply{grant(5), noKey, heldBy(1)}, want: Busy},
		"missing keys":             {replies: []Reply{grant(5), noKey, noKey}, want: Expired},
		"a counter is ahead":       {replies: []Reply{grant(5), grant(5), counterAhead(7)}, want: NoQuorum},
		"a rival, one valid vote":  {replies: []Reply{heldBy(1), failure, failure, rejoining(5)}, want: NoQuorum},
		"a rival, two votes":       {replies: []Reply{heldBy(1), heldBy(1)}, want: NoQuorum},
		"a missing key, two votes": {replies: []Reply{grant(5), noKey}, want: NoQuorum},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			b := plainBallot(transport.OpConfirm, tt.replies...)

			assert.Equal(t, tt.want, Refusal(b))
		})
	}
}

// A stray key is one that the master has set for a slot or token other than the selected one. Only a
// refusal without a stray key rules out that the master has our key.
func TestVoteReportsWhetherTheMasterMayHaveOurKey(t *testing.T) {
	type result struct{ refused, lacks, hasKey, mayHaveKey bool }
	tests := map[string]struct {
		vote Vote
		want result
	}{
		"no reply yet": {
			vote: Vote{Answer: Pending},
			want: result{mayHaveKey: true},
		},
		"a failure": {
			vote: Vote{Answer: Failed},
			want: result{mayHaveKey: true},
		},
		"a grant": {
			vote: Vote{Answer: Granted},
			want: result{hasKey: true, mayHaveKey: true},
		},
		"a refusal": {
			vote: Vote{Answer: Held},
			want: result{refused: true},
		},
		"a refusal with a stray key": {
			vote: Vote{Answer: Held, Stray: true},
			want: result{refused: true, hasKey: true, mayHaveKey: true},
		},
		"no key": {
			vote: Vote{Answer: Gone},
			want: result{lacks: true, mayHaveKey: true},
		},
		"the counter is ahead": {
			vote: Vote{Answer: Ahead},
			want: result{lacks: true, mayHaveKey: true},
		},
		"only a stray key": {
			vote: Vote{Answer: Elsewhere, Stray: true},
			want: result{lacks: true, hasKey: true, mayHaveKey: true},
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			v := tt.vote

			got := result{refused: v.Refused(), lacks: v.Lacks(), hasKey: v.HasKey(), mayHaveKey: v.MayHaveKey()}

			assert.Equal(t, tt.want, got)
		})
	}
}

func TestBacksLeaseNamesTheOperationsThatNeedAQuorum(t *testing.T) {
	want := []transport.Op{transport.OpAcquire, transport.OpConfirm, transport.OpExtend, transport.OpSkip}
	const lastOp = transport.OpLook

	var got []transport.Op
	for op := range lastOp + 1 {
		if BacksLease(op) {
			got = append(got, op)
		}
	}

	assert.ElementsMatch(t, want, got)
}

// ourValue belongs to the client under test, which is client 5.
var ourValue = clientValue(5)

// clientValue returns the value that a client stores in the key. Values sort like the client numbers.
func clientValue(client int) string { return strings.Repeat(strconv.Itoa(client), 40) + " owner" }

// Replies that need no argument.
var (
	noKey         = Reply{Status: transport.Gone}
	failure       = Reply{Err: errors.New("down")}
	deleted       = Reply{Status: transport.Done} // the reply to a release
	heldByReaders = heldByReadersFor(0)
)

// withCounter returns r with the given token counter.
func withCounter(r Reply, counter transport.Token) Reply {
	r.Token = counter
	return r
}

// grant is the reply of a master that carried out the request.
func grant(counter transport.Token) Reply { return grantAt(counter, 0) }

// grantAt is a grant from a master whose clock shows now.
func grantAt(counter transport.Token, now int64) Reply {
	return Reply{Status: transport.Done, Token: counter, Time: now}
}

// grantOwnTime is a grant whose counter is the master's own time.
func grantOwnTime(now int64) Reply { return grantAt(now, now) }

// rejoining is a grant that does not count, because the master is still in its rejoin delay.
func rejoining(counter transport.Token) Reply {
	return Reply{Reply: grant(counter).Reply, Delay: rejoin.Delay{Left: time.Second}}
}

// counterAhead refuses a confirmation because the master's counter is above the token.
func counterAhead(counter transport.Token) Reply {
	return Reply{Status: transport.Ahead, Token: counter}
}

// held is the reply of a master whose key has the given value for another n seconds. Its counter is
// also n.
func held(value string, n int) Reply {
	return Reply{
		Status: transport.Held,
		Holder: value,
		Token:  transport.Token(n),
		Quiet:  time.Duration(n) * time.Second}
}

// These functions return a refusal for each kind of holder.

func heldBy(client int) Reply       { return held(clientValue(client), client) }
func minHoldOf(client int) Reply    { return held(clientValue(client)+transport.KeptSuffix, client) }
func revoked(client int) Reply      { return held(clientValue(client)+transport.RevokedSuffix, client) }
func otherLibrary(client int) Reply { return held("foreign "+strconv.Itoa(client), client) }
func reservedFor(waiter int) Reply {
	return held(transport.ReservedPrefix+strconv.Itoa(waiter), waiter)
}
func heldByReadersFor(seconds int) Reply { return held(transport.SharedHolder, seconds) }

// newBallotOfFive returns an empty ballot for five masters with a quorum of three.
func newBallotOfFive(request transport.Request) *Ballot {
	b := NewBallot(&request, 3, make([]Vote, 5))
	return &b
}

// countReplies counts the replies of the first masters. The rest of the five have not answered yet.
func countReplies(request transport.Request, choice Choice, replies ...Reply) *Ballot {
	b := newBallotOfFive(request)
	for master, r := range replies {
		r.Master = master
		choice.Count(b, r)
	}
	return b
}

// plainBallot counts the replies to our request for an ordinary lock, with the token 5.
func plainBallot(op transport.Op, replies ...Reply) *Ballot {
	return countReplies(transport.Request{Op: op, Value: ourValue, Token: 5}, NoChoice{}, replies...)
}
