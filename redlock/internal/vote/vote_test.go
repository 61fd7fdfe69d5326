package vote

import (
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// Unless a test says otherwise, a ballot has five masters and a quorum of three, and a master without
// a reply is still pending. A rival is another client that has the key on some master. A contest is
// the series of attempts that a client makes while the masters are split between it and its rivals.
//
// The functions that build replies are at the end of the file. In grant(n), n is the master's counter.
// In heldBy(n) and revoked(n), it identifies a client, and the client under test is number 5.

// Only the grants of the selected slot count, but a grant of any slot leaves a key on its master.
func TestSlotChoiceCountsOneSlot(t *testing.T) {
	request := transport.Request{AnySlot: true, Kind: transport.Kind{Slots: 3}}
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
			replies: []Reply{{Reply: transport.Reply{Survey: &transport.Survey{Holders: []string{""}}}}},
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

// A stayingRival is the value of the only client that does not back off. It implements Rivals.
type stayingRival string

const noRivalStays stayingRival = ""

func (s stayingRival) Stays(value string) bool { return value == string(s) }

// After a split vote, the client with the smallest value keeps its grants and retries (Lead), while
// the others release theirs and try again later (MakeWay). A client gives up (Finish) if it could not
// win even after its rivals have backed off. Other libraries and minimum holds do not compete, which
// means that they never back off for a rival.
func TestNextMoveLetsTheSmallestValueLead(t *testing.T) {
	// We are client 5, and client 9 never backs off.
	standing := Standing{Value: ourValue, Rivals: stayingRival(clientValue(9))}
	tests := map[string]struct {
		replies []Reply
		want    Move
	}{
		"our value is the smallest": {
			replies: []Reply{grant(5), grant(5), heldBy(6), heldBy(6), heldBy(7)},
			want:    Lead,
		},
		"a rival has a smaller value": {
			replies: []Reply{grant(5), grant(5), heldBy(6), heldBy(6), heldBy(4)},
			want:    MakeWay,
		},
		"we have no grant": {
			replies: []Reply{heldBy(6), heldBy(6), heldBy(7), heldBy(7), heldBy(8)},
			want:    MakeWay,
		},
		"a rival has a quorum": {
			replies: []Reply{grant(5), grant(5), heldBy(6), heldBy(6), heldBy(6)},
			want:    Finish,
		},
		"a staying rival and a failure leave no quorum": {
			replies: []Reply{grant(5), heldBy(6), heldBy(9), heldBy(9), failure},
			want:    Finish,
		},
		"one rival stays, but another may back off": {
			replies: []Reply{grant(5), grant(5), heldBy(6), heldBy(9), heldBy(9)},
			want:    Lead,
		},
		"a rival's key on a rejoining master counts only as a missing vote": {
			replies: []Reply{grant(5), grant(5), heldBy(6), failure, {Reply: heldBy(9).Reply, RejoinsIn: time.Second}},
			want:    Lead,
		},
		"the only rival stays": {
			replies: []Reply{grant(5), grant(5), heldBy(9), heldBy(9)},
			want:    Finish,
		},
		"there is no rival": {
			replies: []Reply{grant(5), grant(5), noKey, noKey, noKey},
			want:    Finish,
		},
		"a majority of the keys do not compete": {
			replies: []Reply{grant(5), heldBy(6), otherLibrary(1), otherLibrary(2), minHoldOf(7)},
			want:    Finish,
		},
		"a staying rival, another library and a failure leave no quorum": {
			replies: []Reply{grant(5), heldBy(6), heldBy(9), otherLibrary(1), failure},
			want:    Finish,
		},
		"a minimum hold with a smaller value does not compete": {
			replies: []Reply{grant(5), grant(5), heldBy(6), otherLibrary(1), minHoldOf(4)},
			want:    Lead,
		},
		"only other libraries have keys": {
			replies: []Reply{grant(5), grant(5), otherLibrary(1), otherLibrary(2), noKey},
			want:    MakeWay,
		},
		"an equal value is not smaller": {
			replies: []Reply{grant(5), grant(5), heldBy(5), heldBy(6), heldBy(6)},
			want:    Lead,
		},

		// Readers may mistake a writer that has more masters for the holder, and give up. Such a
		// writer must try again, or neither would get the lock.
		"we outnumber the readers": {
			replies: []Reply{grant(5), grant(5), heldByReaders, otherLibrary(1), failure},
			want:    MakeWay,
		},
		"we only tie with the readers": {
			replies: []Reply{grant(5), heldByReaders, failure, failure, heldBy(6)},
			want:    Finish,
		},
		"the last master could only tie us with the readers": {
			replies: []Reply{grant(5), heldByReaders, heldByReaders, failure},
			want:    Finish,
		},
		"the last master may let us outnumber the readers": {
			replies: []Reply{grant(5), heldByReaders, failure, failure},
			want:    MakeWay,
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			b := plainBallot(transport.OpAcquire, tt.replies...)

			assert.Equal(t, tt.want, NextMove(b, standing))
		})
	}
}

func TestNextMoveLetsOnlyAWriterOutnumberTheReaders(t *testing.T) {
	reader := transport.Request{Kind: transport.Kind{Shared: true}}
	b := countReplies(reader, NoChoice{}, grant(5), grant(5), heldByReaders, otherLibrary(1), failure)

	assert.Equal(t, Finish, NextMove(b, Standing{Value: ourValue, Rivals: noRivalStays}))
}

// We have the smallest value in this split vote, so we lead until a limit is reached. Slow means that
// the attempt has used up too much of its lease, and Overdue that the caller's maximum wait has
// elapsed.
func TestNextMoveBoundsTheRounds(t *testing.T) {
	tests := map[string]struct {
		standing Standing
		want     Move
	}{
		"the attempt has a round left": {
			standing: Standing{AttemptRounds: maxLeadRounds - 1},
			want:     Lead,
		},
		"the attempt has no round left": {
			standing: Standing{AttemptRounds: maxLeadRounds},
			want:     MakeWay,
		},
		"the attempt is slow": {
			standing: Standing{Slow: true},
			want:     MakeWay,
		},
		"the contest has a round left": {
			standing: Standing{ContestRounds: MaxContestRounds - 1},
			want:     Lead,
		},
		"the contest has no round left": {
			standing: Standing{ContestRounds: MaxContestRounds},
			want:     Finish,
		},
		"an overdue contest has a round left": {
			standing: Standing{Overdue: true, ContestRounds: 2 * maxLeadRounds},
			want:     Lead,
		},
		"an overdue contest has no round left": {
			standing: Standing{Overdue: true, ContestRounds: 2*maxLeadRounds + 1},
			want:     Finish,
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			standing := tt.standing
			standing.Value, standing.Rivals = ourValue, noRivalStays
			splitVote := plainBallot(transport.OpAcquire, grant(5), grant(5), heldBy(6), heldBy(6), heldBy(7))

			assert.Equal(t, tt.want, NextMove(splitVote, standing))
		})
	}
}

// The grants have different tokens, so neither ballot is won. With three free masters, however, the
// reader has no writer left to compete with, and only needs to confirm a token.
func TestNextReaderMoveEndsTheContestOnceAQuorumIsFree(t *testing.T) {
	standing := Standing{Value: ourValue, Rivals: noRivalStays}
	threeFree := countReplies(transport.Request{}, new(TokenChoice), grant(5), grant(6), grant(7), heldBy(6), heldBy(6))
	twoFree := countReplies(transport.Request{}, new(TokenChoice), grant(5), grant(6), heldBy(6), heldBy(6), heldBy(7))

	assert.Equal(t, Finish, NextReaderMove(threeFree, standing))
	assert.Equal(t, Lead, NextReaderMove(twoFree, standing))
}

// A waiter may have seen the failed attempt's keys on a quorum, and gone to sleep.
func TestRollbackWakesUnlessAnotherClientWillDoSo(t *testing.T) {
	tests := map[string]struct {
		replies                      []Reply
		timedOut                     bool
		wantNormally, wantIfCanceled bool
	}{
		"we cannot have had a quorum": {
			replies:        []Reply{grant(5), heldBy(1), heldBy(1), heldBy(2)},
			wantNormally:   false,
			wantIfCanceled: false,
		},
		"we are still competing": {
			replies:        []Reply{grant(5), grant(5), heldBy(1)},
			wantNormally:   false,
			wantIfCanceled: true,
		},
		"the round has timed out": {
			replies:        []Reply{grant(5), grant(5), heldBy(1)},
			timedOut:       true,
			wantNormally:   true,
			wantIfCanceled: true,
		},
		"a failed master may have completed our quorum": {
			replies:        []Reply{grant(5), grant(5), heldBy(1), heldBy(1), failure},
			wantNormally:   true,
			wantIfCanceled: true,
		},
		"we had a quorum": {
			replies:        []Reply{grant(5), grant(5), grant(5), heldBy(1)},
			wantNormally:   true,
			wantIfCanceled: true,
		},
		"there is no rival": {
			replies:        []Reply{grant(5), grant(5), noKey},
			wantNormally:   true,
			wantIfCanceled: true,
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			b := plainBallot(transport.OpAcquire, tt.replies...)
			b.TimedOut = tt.timedOut
			const notCanceled, canceled = false, true

			assert.Equal(t, tt.wantNormally, RollbackWakes(b, notCanceled), "not canceled")
			assert.Equal(t, tt.wantIfCanceled, RollbackWakes(b, canceled), "canceled")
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

// Redis reports its uptime in whole seconds, and may overstate it by up to a second.
func TestRejoinsInRoundsTheDelayUpAndAddsASecond(t *testing.T) {
	const second = time.Second
	tests := map[string]struct{ delay, uptime, want time.Duration }{
		"just restarted":       {delay: 10 * second, uptime: 0, want: 11 * second},
		"up for the delay":     {delay: 10 * second, uptime: 10 * second, want: second},
		"up for a second more": {delay: 10 * second, uptime: 11 * second, want: 0},
		"up for a long time":   {delay: 10 * second, uptime: time.Hour, want: 0},
		"a fractional delay":   {delay: 10*second + time.Nanosecond, uptime: 11 * second, want: second},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			assert.Equal(t, tt.want, RejoinsIn(tt.delay, tt.uptime))
		})
	}
}

// ourValue belongs to the client under test, which is client 5.
var ourValue = clientValue(5)

// clientValue returns the value that a client stores in the key. Values sort like the client numbers.
func clientValue(client int) string { return strings.Repeat(strconv.Itoa(client), 40) + " owner" }

// Replies that need no argument.
var (
	noKey         = Reply{Reply: transport.Reply{Status: transport.Gone}}
	failure       = Reply{Reply: transport.Reply{Err: errors.New("down")}}
	deleted       = Reply{Reply: transport.Reply{Status: transport.Done}} // the reply to a release
	heldByReaders = heldByReadersFor(0)
)

// withCounter returns r with the given token counter.
func withCounter(r Reply, counter transport.Token) Reply {
	r.Token = counter
	return r
}

// grant is the reply of a master that carried out the request.
func grant(counter transport.Token) Reply { return Reply{Reply: transport.Reply{Token: counter}} }

// grantOwnTime is a grant whose counter is the master's own time.
func grantOwnTime(now int64) Reply { return Reply{Reply: transport.Reply{Token: now, Time: now}} }

// rejoining is a grant that does not count, because the master is still in its rejoin delay.
func rejoining(counter transport.Token) Reply {
	return Reply{Reply: transport.Reply{Token: counter}, RejoinsIn: time.Second}
}

// counterAhead refuses a confirmation because the master's counter is above the token.
func counterAhead(counter transport.Token) Reply {
	return Reply{Reply: transport.Reply{Status: transport.Ahead, Token: counter}}
}

// held is the reply of a master whose key has the given value for another n seconds. Its counter is
// also n.
func held(value string, n int) Reply {
	return Reply{Reply: transport.Reply{
		Status: transport.Held,
		Holder: value,
		Token:  transport.Token(n),
		Quiet:  time.Duration(n) * time.Second,
	}}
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
