package vote

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// ourValue belongs to the client under test, which is client 5.
var ourValue = clientValue("5")

// clientValue returns the value that a client stores in the key. Values sort like their digits.
func clientValue(digit string) string { return strings.Repeat(digit, 40) + " owner" }

// parseReply returns the reply that a word stands for. A word is a letter and a digit:
//
//	d7  grants with counter 7        h7  is held by client 7
//	t7  grants with its own time     k7  is kept for the minimum hold of client 7
//	y7  grants while it rejoins      v7  is held by client 7, which an operator has revoked
//	s1  grants slot 1                f7  is held by client 7 of another library
//	a7  is ahead, with counter 7     w7  is reserved for waiter 7
//	g0  has no key                   r0  is held by readers
//	e0  fails
//
// A master that is held reports its digit as the seconds for which it stays quiet.
func parseReply(request transport.Request, master int, word string) Reply {
	digit := word[1:]
	r := Reply{Master: master, Reply: transport.Reply{Token: int64(word[1] - '0')}}
	holders := map[byte]string{
		'h': clientValue(digit),
		'k': clientValue(digit) + transport.KeptSuffix,
		'v': clientValue(digit) + transport.RevokedSuffix,
		'f': "foreign " + digit,
		'w': transport.ReservedPrefix + digit,
		'r': transport.SharedHolder,
	}
	if holder, held := holders[word[0]]; held {
		r.Status, r.Holder, r.Quiet = transport.Held, holder, time.Duration(r.Token)*time.Second
		return r
	}

	switch word[0] {
	case 'd': // a reply is a grant by default
	case 't':
		r.Time = r.Token
	case 'y':
		r.RejoinsIn = time.Second
	case 's':
		r.Survey = &transport.Survey{Offered: int16(r.Token), Holders: make([]string, request.Slots)}
	case 'a':
		r.Status = transport.Ahead
	case 'g':
		r.Status = transport.Gone
	case 'e':
		r.Err = errors.New("down")
	default:
		panic("unknown reply " + word)
	}
	return r
}

// newBallotOfFive returns an empty ballot for five masters with a quorum of three.
func newBallotOfFive(request transport.Request) *Ballot {
	b := NewBallot(&request, 3, make([]Vote, 5))
	return &b
}

// countReplies counts one reply for each word. The rest of the five masters have not answered yet,
// and the word ".." means that they have timed out.
func countReplies(request transport.Request, choice Choice, words string) *Ballot {
	b := newBallotOfFive(request)
	for master, word := range strings.Fields(words) {
		if word == ".." {
			b.TimedOut = true
		} else {
			choice.Count(b, parseReply(request, master, word))
		}
	}
	return b
}

// plainBallot counts the replies to our request for an ordinary lock, with the token 5.
func plainBallot(op transport.Op, words string) *Ballot {
	return countReplies(transport.Request{Op: op, Value: ourValue, Token: 5}, NoChoice{}, words)
}

func TestChooseTokenAcceptsOnlyEqualCounters(t *testing.T) {
	for replies, want := range map[string]Step{
		"d5 d5 d5 d9":    {Action: Accept, Token: 5}, // the last reply arrives after the quorum
		"d5 d7 d5":       {Action: Confirm, Token: 7},
		"d7 d7 d5":       {Action: Confirm, Token: 7},
		"t5 t9 t5":       {Action: Confirm, Token: 5, Hurry: true}, // 9 comes from a faulty clock
		"d0 d0 d0":       {Action: Confirm, Token: 1},              // the masters have lost their counters
		"t7 t9 t9":       {Action: Confirm, Token: 9},
		"t9 t9 t9":       {Action: Accept, Token: 9},
		"d6 d7 t9":       {Action: Confirm, Token: 7, Hurry: true},
		"d1 d1 d1":       {Action: Accept, Token: 1},
		"d5 d5 y5 e0 h1": {Action: Fail},
	} {
		assert.Equal(t, want, ChooseToken(plainBallot(transport.OpAcquire, replies)), replies)
	}
}

func TestChooseTokenForANewClientAvoidsAClockThatIsFarAhead(t *testing.T) {
	b := newBallotOfFive(transport.Request{Token: 1})
	for master, micros := range []int64{5e6, 9e12, 6e6} {
		NoChoice{}.Count(b, Reply{Master: master, Reply: transport.Reply{Token: micros, Time: micros}})
	}

	// The token is the earliest time plus transport.Tolerance.
	assert.Equal(t, Step{Action: Confirm, Token: 7e6, Hurry: true}, ChooseToken(b))
}

func TestChooseTokenComparesACounterWithItsOwnMastersTime(t *testing.T) {
	const proposal = 100
	for name, test := range map[string]struct {
		replies []transport.Reply
		want    transport.Token
	}{
		"all have added 1": {
			replies: []transport.Reply{{Token: 201, Time: 300}, {Token: 201, Time: 310}, {Token: 201, Time: 320}},
			want:    300,
		},
		"an older reply arrives first": {
			replies: []transport.Reply{{Token: 100, Time: 110}, {Token: 201, Time: 310}, {Token: 201, Time: 300}},
			want:    300,
		},
		"an older reply arrives last": {
			replies: []transport.Reply{{Token: 201, Time: 300}, {Token: 201, Time: 310}, {Token: 100, Time: 110}},
			want:    300,
		},
		"the counter is ahead of its master": {
			replies: []transport.Reply{{Token: 100, Time: 300}, {Token: 201, Time: 150}, {Token: 201, Time: 310}},
			want:    201,
		},
	} {
		b := newBallotOfFive(transport.Request{Token: proposal})
		for master, reply := range test.replies {
			NoChoice{}.Count(b, Reply{Master: master, Reply: reply})
		}

		assert.Equal(t, Step{Action: Confirm, Token: test.want}, ChooseToken(b), name)
	}
}

func TestAfterConfirmNeedsAQuorum(t *testing.T) {
	for replies, want := range map[string]Step{
		"a9 d5 d5 d5":    {Action: Accept, Token: 5},
		"d5 d5 a8 a7 e0": {Action: Confirm, Token: 8},
		"d5 d5 g0 h9 y9": {Action: Fail},
		"d5 d5 e0 e0 e0": {Action: Fail},
	} {
		assert.Equal(t, want, AfterConfirm(plainBallot(transport.OpConfirm, replies)), replies)
	}
}

func TestTokenChoiceConfirmsDifferentTokens(t *testing.T) {
	const limit = 8 // tokens from here on come from a faulty clock
	for replies, want := range map[string]Step{
		"d5 d6 d5 d5 d6": {Action: Accept, Token: 5},
		"d5 d6 d5 d9":    {Action: Confirm, Token: 6, Hurry: true},
		"d5 d5 d9":       {Action: Confirm, Token: 9, Hurry: true},
		"d5 d6 y5":       {Action: Fail},
		"d5 d6 d7 d7 d8": {Action: Confirm, Token: 7, Hurry: true},
		"d5 d5 h5 g5 e5": {Action: Fail},
		"d5 d5 d5 d6 d6": {Action: Accept, Token: 5},
	} {
		var choice TokenChoice
		b := countReplies(transport.Request{}, &choice, replies)

		assert.Equal(t, want, choice.ChooseToken(b, limit), replies)
	}
}

func TestSlotChoiceCountsOneSlot(t *testing.T) {
	for replies, want := range map[string]struct {
		slot         int16
		grants, keys int
	}{
		"s0 s1 s1 s2 s1": {slot: 1, grants: 3, keys: 5},
		"s0 s2 s2":       {slot: 2, grants: 2, keys: 3},
		"d1 d1 d1":       {}, // these masters do not support slots
	} {
		var choice SlotChoice
		b := countReplies(transport.Request{AnySlot: true, Kind: transport.Kind{Slots: 3}}, &choice, replies)

		assert.Equal(t, want.slot, choice.Slot, replies)
		assert.Equal(t, want.grants, b.Yes(), replies)
		assert.Len(t, b.Masters(Vote.HasKey), want.keys, replies)
	}
}

func TestExtensionEndsTheLeaseIfAQuorumLacksTheKey(t *testing.T) {
	for replies, want := range map[string]struct {
		outcome Outcome
		ends    bool
	}{
		"g0 h1 d5 d5 d5": {outcome: Success},
		"h1 h1 h2":       {outcome: Lost, ends: true},
		"d5 d5 g0 g0 h1": {outcome: Expired, ends: true},
		"d5 d5 y5 g0 e0": {outcome: NoQuorum},
		"d5 d5 d5 v5":    {outcome: Lost, ends: true}, // one revocation outweighs a quorum
		"d5 d5 d5 v1 k5": {outcome: Success},          // another client was revoked
	} {
		outcome, ends := Extension(plainBallot(transport.OpExtend, replies))

		assert.Equal(t, want.outcome, outcome, replies)
		assert.Equal(t, want.ends, ends, replies)
	}
}

func TestReleaseCountsMissingKeysOnlyIfRepeated(t *testing.T) {
	for replies, want := range map[string]struct{ first, repeated Outcome }{
		"d0 d0 e0 g0 g0": {first: Success, repeated: Success},
		"d0 d0 g0 g0 g0": {first: Expired, repeated: Success},
		"h1 h1 h1":       {first: Lost, repeated: Success},
		"d0 d0 e0 e0 e0": {first: NoQuorum, repeated: NoQuorum},
		"d0 d0 d0":       {first: Success, repeated: Success},
		"d0 g0 h1 e0 e0": {first: Success, repeated: Success},
		"d0 g0 g0 h1 e0": {first: Expired, repeated: Success},
		"d0 g0 h1 ..":    {first: Success, repeated: Success},
		"g0 h1 h1 h1 e0": {first: Lost, repeated: Success},
		"d0 d0 ..":       {first: NoQuorum, repeated: NoQuorum},
	} {
		b := plainBallot(transport.OpRelease, replies)

		assert.Equal(t, want.first, Release(b, false), "first release: %s", replies)
		assert.Equal(t, want.repeated, Release(b, true), "repeated release: %s", replies)
	}
}

func TestSingleMasterDecidesEachOutcomeAlone(t *testing.T) {
	ballotOfOne := func(op transport.Op, reply string) *Ballot {
		request := transport.Request{Op: op}
		b := NewBallot(&request, 1, make([]Vote, 1))
		NoChoice{}.Count(&b, parseReply(request, 0, reply))
		return &b
	}

	for reply, want := range map[string]struct {
		extension Outcome
		ends      bool
		release   Outcome
	}{
		"d5": {extension: Success, release: Success},
		"g0": {extension: Expired, ends: true, release: Expired},
		"h1": {extension: Lost, ends: true, release: Lost},
		"e0": {extension: NoQuorum, release: NoQuorum},
	} {
		extension, ends := Extension(ballotOfOne(transport.OpExtend, reply))
		release := Release(ballotOfOne(transport.OpRelease, reply), false)

		assert.Equal(t, want.extension, extension, reply)
		assert.Equal(t, want.ends, ends, reply)
		assert.Equal(t, want.release, release, reply)
	}
}

func TestRefusalBlamesARivalOnlyIfAQuorumHasAnswered(t *testing.T) {
	for replies, want := range map[string]Outcome{
		"d5 g0 h1":    Busy,
		"d5 g0 g0":    Expired,
		"d5 d5 a7":    NoQuorum,
		"h1 e0 e0 y5": NoQuorum,
		"h1 h1":       NoQuorum,
		"d5 g0":       NoQuorum,
	} {
		assert.Equal(t, want, Refusal(plainBallot(transport.OpConfirm, replies)), replies)
	}
}

// A stayingRival is the value of the only client that does not back off. It implements Rivals.
type stayingRival string

const noRivalStays stayingRival = ""

func (s stayingRival) Stays(value string) bool { return value == string(s) }

func TestNextMoveLetsTheSmallestValueLead(t *testing.T) {
	standing := Standing{Value: ourValue, Rivals: stayingRival(clientValue("9"))}
	for replies, want := range map[string]Move{
		"d5 d5 h6 h6 h7": Lead,    // our value is the smallest
		"d5 d5 h6 h6 h4": MakeWay, // client 4 has a smaller one
		"h6 h6 h7 h7 h8": MakeWay, // we have no grant
		"d5 d5 h6 h6 h6": Finish,  // client 6 has a quorum
		"d5 h6 h9 h9 e0": Finish,  // client 9 and the failure leave no quorum
		"d5 d5 h6 h9 h9": Lead,    // client 6 may still back off
		"d5 d5 h9 h9":    Finish,  // the only rival stays
		"d5 d5 g0 g0 g0": Finish,  // there is no rival
		"d5 h6 f1 f2 k7": Finish,  // three keys belong to clients that do not compete
		"d5 h6 h9 f1 e0": Finish,
		"d5 d5 h6 f1 k4": Lead, // a minimum hold does not compete
		"d5 d5 f1 f2 g0": MakeWay,
		"d5 d5 h5 h6 h6": Lead,
		"d5 d5 r0 f1 e0": MakeWay, // we outnumber the readers
		"d5 r0 e0 e0 h6": Finish,  // we cannot outnumber the readers
		"d5 r0 r0 e0":    Finish,
		"d5 r0 e0 e0":    MakeWay, // the last master may let us outnumber them
	} {
		assert.Equal(t, want, NextMove(plainBallot(transport.OpAcquire, replies), standing), replies)
	}
}

func TestNextMoveBoundsTheRounds(t *testing.T) {
	for standing, want := range map[Standing]Move{
		{AttemptRounds: maxLeadRounds - 1}:                  Lead,
		{AttemptRounds: maxLeadRounds}:                      MakeWay,
		{Slow: true}:                                        MakeWay,
		{ContestRounds: MaxContestRounds - 1}:               Lead,
		{ContestRounds: MaxContestRounds}:                   Finish,
		{Overdue: true, ContestRounds: 2 * maxLeadRounds}:   Lead,
		{Overdue: true, ContestRounds: 2*maxLeadRounds + 1}: Finish,
	} {
		standing.Value, standing.Rivals = ourValue, noRivalStays
		splitVote := plainBallot(transport.OpAcquire, "d5 d5 h6 h6 h7")

		assert.Equal(t, want, NextMove(splitVote, standing), "%+v", standing)
	}
}

func TestNextReaderMoveEndsTheContestOnceAQuorumIsFree(t *testing.T) {
	standing := Standing{Value: ourValue, Rivals: noRivalStays}
	threeFree := countReplies(transport.Request{}, new(TokenChoice), "d5 d6 d7 h6 h6")
	twoFree := countReplies(transport.Request{}, new(TokenChoice), "d5 d6 h6 h6 h7")

	assert.Equal(t, Finish, NextReaderMove(threeFree, standing))
	assert.Equal(t, Lead, NextReaderMove(twoFree, standing))
}

func TestTokenChoiceKeepsItsTokenOnceSettled(t *testing.T) {
	var c TokenChoice
	b := countReplies(transport.Request{}, &c, "d5 g5")

	c.Settle()
	for master := 2; master < 5; master++ {
		c.Count(b, parseReply(transport.Request{}, master, "d6"))
	}

	assert.Equal(t, 1, b.Yes(), "grants among %+v", b.Votes)
	assert.Equal(t, Elsewhere, b.Votes[1].Answer)
	assert.Equal(t, []int{2, 3, 4}, b.Masters(func(v Vote) bool { return v.Stray }), "masters with stray keys")
}

func TestWorthRetryNeedsAMinorityWithoutAVote(t *testing.T) {
	for replies, want := range map[string]bool{
		"d5 d5 g0 g0 e0": true,
		"d5 d5 g0 g0":    true,
		"d5 d5 g0 g0 g0": false,
		"d5 d5 e0 e0 e0": false,
		"h1 h1 h1 e0":    false,
	} {
		assert.Equal(t, want, WorthRetry(plainBallot(transport.OpConfirm, replies)), replies)
	}
}

func TestRollbackWakesUnlessAnotherClientWillDoSo(t *testing.T) {
	for replies, want := range map[string]struct{ normally, ifCanceled bool }{
		"d5 h1 h1 h2":    {normally: false, ifCanceled: false}, // we cannot have had a quorum
		"d5 d5 h1":       {normally: false, ifCanceled: true},  // we are still competing
		"d5 d5 h1 ..":    {normally: true, ifCanceled: true},
		"d5 d5 h1 h1 e0": {normally: true, ifCanceled: true},
		"d5 d5 d5 h1":    {normally: true, ifCanceled: true},
		"d5 d5 g0":       {normally: true, ifCanceled: true},
	} {
		b := plainBallot(transport.OpAcquire, replies)

		assert.Equal(t, want.normally, RollbackWakes(b, false), replies)
		assert.Equal(t, want.ifCanceled, RollbackWakes(b, true), "canceled: %s", replies)
	}
}

func TestVoteReportsWhetherTheMasterMayHaveOurKey(t *testing.T) {
	type result struct{ refused, lacks, hasKey, mayHaveKey bool }
	for v, want := range map[Vote]result{
		{Answer: Pending}:                {mayHaveKey: true},
		{Answer: Failed}:                 {mayHaveKey: true},
		{Answer: Granted}:                {hasKey: true, mayHaveKey: true},
		{Answer: Held}:                   {refused: true},
		{Answer: Held, Stray: true}:      {refused: true, hasKey: true, mayHaveKey: true},
		{Answer: Gone}:                   {lacks: true, mayHaveKey: true},
		{Answer: Ahead}:                  {lacks: true, mayHaveKey: true},
		{Answer: Elsewhere, Stray: true}: {lacks: true, hasKey: true, mayHaveKey: true},
	} {
		got := result{refused: v.Refused(), lacks: v.Lacks(), hasKey: v.HasKey(), mayHaveKey: v.MayHaveKey()}

		assert.Equal(t, want, got, "%+v", v)
	}
}

func TestBacksLeaseNamesTheOperationsThatNeedAQuorum(t *testing.T) {
	want := []transport.Op{transport.OpAcquire, transport.OpConfirm, transport.OpExtend, transport.OpSkip}
	for op := range transport.OpLook + 1 {
		assert.Equal(t, slices.Contains(want, op), BacksLease(op), "operation %v", op)
	}
}

func TestRejoinsInRoundsTheDelayUpAndAddsASecond(t *testing.T) {
	const second = time.Second
	for _, c := range []struct{ delay, uptime, want time.Duration }{
		{delay: 10 * second, uptime: 0, want: 11 * second},
		{delay: 10 * second, uptime: 10 * second, want: second},
		{delay: 10 * second, uptime: 11 * second, want: 0},
		{delay: 10 * second, uptime: time.Hour, want: 0},
		{delay: 10*second + 1, uptime: 11 * second, want: second},
	} {
		assert.Equal(t, c.want, RejoinsIn(c.delay, c.uptime), "delay %v, uptime %v", c.delay, c.uptime)
	}
}
