package vote

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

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
		'h': clientValue(digit), 'k': clientValue(digit) + transport.KeptSuffix, 'v': clientValue(digit) + transport.RevokedSuffix,
		'f': "foreign " + digit, 'w': transport.ReservedPrefix + digit, 'r': transport.SharedHolder,
	}
	if holder, held := holders[word[0]]; held {
		r.Status, r.Holder, r.Quiet = transport.Held, holder, time.Duration(r.Token)*time.Second
	}
	switch word[0] {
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
	}
	return r
}

// countReplies counts the replies of five masters, one for each word. The word ".." is the timeout.
func countReplies(request transport.Request, choice Choice, words string) *Ballot {
	b := NewBallot(&request, 3, make([]Vote, 5))
	for master, word := range strings.Fields(words) {
		if word == ".." {
			b.TimedOut = true
		} else {
			choice.Count(&b, parseReply(request, master, word))
		}
	}
	return &b
}

func plainBallot(op transport.Op, words string) *Ballot {
	return countReplies(transport.Request{Op: op, Value: clientValue("5"), Token: 5}, NoChoice{}, words)
}

func check[T comparable](t *testing.T, decide func(words string) T, table map[string]T) {
	t.Helper()
	for words, want := range table {
		if got := decide(words); got != want {
			t.Errorf("%s: got %+v, want %+v", words, got, want)
		}
	}
}

func TestChooseTokenAcceptsOnlyEqualCounters(t *testing.T) {
	check(t, func(w string) Step { return ChooseToken(plainBallot(transport.OpAcquire, w)) }, map[string]Step{
		"d5 d5 d5 d9":    {Accept, 5, false},
		"d5 d7 d5":       {Confirm, 7, false},
		"d7 d7 d5":       {Confirm, 7, false},
		"t5 t9 t5":       {Confirm, 5, true},
		"d0 d0 d0":       {Confirm, 1, false},
		"t7 t9 t9":       {Confirm, 9, false},
		"t9 t9 t9":       {Accept, 9, false},
		"d6 d7 t9":       {Confirm, 7, true},
		"d1 d1 d1":       {Accept, 1, false},
		"d5 d5 y5 e0 h1": {Action: Fail},
	})
}

func TestChooseTokenOfANewClientAvoidsAClockThatIsFarAhead(t *testing.T) {
	b := NewBallot(&transport.Request{Token: 1}, 3, make([]Vote, 5))
	for master, shown := range []int64{5e6, 9e12, 6e6} {
		NoChoice{}.Count(&b, Reply{Master: master, Reply: transport.Reply{Token: shown, Time: shown}})
	}
	if got, want := ChooseToken(&b), (Step{Confirm, 7e6, true}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestChooseTokenComparesACounterWithTheTimeOfItsOwnMaster(t *testing.T) {
	const proposal = 100
	type shown struct{ counter, time int64 }
	for name, c := range map[string]struct {
		replies []shown
		want    Step
	}{
		"all have added 1":                   {[]shown{{201, 300}, {201, 310}, {201, 320}}, Step{Confirm, 300, false}},
		"one has answered before that":       {[]shown{{100, 110}, {201, 310}, {201, 300}}, Step{Confirm, 300, false}},
		"the old reply has arrived last":     {[]shown{{201, 300}, {201, 310}, {100, 110}}, Step{Confirm, 300, false}},
		"the counter is ahead of its master": {[]shown{{100, 300}, {201, 150}, {201, 310}}, Step{Confirm, 201, false}},
	} {
		b := NewBallot(&transport.Request{Token: proposal}, 3, make([]Vote, 5))
		for master, r := range c.replies {
			NoChoice{}.Count(&b, Reply{Master: master, Reply: transport.Reply{Token: r.counter, Time: r.time}})
		}
		if got := ChooseToken(&b); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestAfterConfirmNeedsAQuorum(t *testing.T) {
	check(t, func(w string) Step { return AfterConfirm(plainBallot(transport.OpConfirm, w)) }, map[string]Step{
		"a9 d5 d5 d5":    {Accept, 5, false},
		"d5 d5 a8 a7 e0": {Confirm, 8, false},
		"d5 d5 g0 h9 y9": {Action: Fail},
		"d5 d5 e0 e0 e0": {Action: Fail},
	})
}

func TestTokenChoiceConfirmsDifferentTokens(t *testing.T) {
	check(t, func(w string) Step {
		var c TokenChoice
		return c.ChooseToken(countReplies(transport.Request{}, &c, w), 8)
	}, map[string]Step{
		"d5 d6 d5 d5 d6": {Accept, 5, false},
		"d5 d6 d5 d9":    {Confirm, 6, true},
		"d5 d5 d9":       {Confirm, 9, true},
		"d5 d6 y5":       {Action: Fail},
		"d5 d6 d7 d7 d8": {Confirm, 7, true},
		"d5 d5 h5 g5 e5": {Action: Fail},
		"d5 d5 d5 d6 d6": {Accept, 5, false},
	})
}

func TestSlotChoiceCountsOneSlot(t *testing.T) {
	type result struct {
		slot         int16
		grants, keys int
	}
	check(t, func(w string) result {
		var c SlotChoice
		b := countReplies(transport.Request{AnySlot: true, Kind: transport.Kind{Slots: 3}}, &c, w)
		return result{c.Slot, b.Yes(), len(b.Masters(Vote.HasKey))}
	}, map[string]result{"s0 s1 s1 s2 s1": {1, 3, 5}, "s0 s2 s2": {2, 2, 3}, "d1 d1 d1": {}})
}

func TestExtensionEndsTheLeaseIfAQuorumLacksTheKey(t *testing.T) {
	type result struct {
		outcome Outcome
		ends    bool
	}
	check(t, func(w string) (r result) {
		r.outcome, r.ends = Extension(plainBallot(transport.OpExtend, w))
		return r
	}, map[string]result{
		"g0 h1 d5 d5 d5": {Success, false},
		"h1 h1 h2":       {Lost, true},
		"d5 d5 g0 g0 h1": {Expired, true},
		"d5 d5 y5 g0 e0": {NoQuorum, false},
		"d5 d5 d5 v5":    {Lost, true},
		"d5 d5 d5 v1 k5": {Success, false},
	})
}

func TestReleaseCountsMissingKeysOnlyIfRepeated(t *testing.T) {
	check(t, func(w string) [2]Outcome {
		b := plainBallot(transport.OpRelease, w)
		return [2]Outcome{Release(b, false), Release(b, true)}
	}, map[string][2]Outcome{
		"d0 d0 e0 g0 g0": {Success, Success},
		"d0 d0 g0 g0 g0": {Expired, Success},
		"h1 h1 h1":       {Lost, Success},
		"d0 d0 e0 e0 e0": {NoQuorum, NoQuorum},
		"d0 d0 d0":       {Success, Success},
		"d0 g0 h1 e0 e0": {Success, Success},
		"d0 g0 g0 h1 e0": {Expired, Success},
		"d0 g0 h1 ..":    {Success, Success},
		"g0 h1 h1 h1 e0": {Lost, Success},
		"d0 d0 ..":       {NoQuorum, NoQuorum},
	})
}

func TestSingleMasterDecidesEachOutcomeAlone(t *testing.T) {
	type result struct {
		extension Outcome
		ends      bool
		release   Outcome
	}
	check(t, func(word string) (r result) {
		alone := func(request transport.Request) *Ballot {
			b := NewBallot(&request, 1, make([]Vote, 1))
			NoChoice{}.Count(&b, parseReply(request, 0, word))
			return &b
		}
		r.extension, r.ends = Extension(alone(transport.Request{Op: transport.OpExtend}))
		r.release = Release(alone(transport.Request{Op: transport.OpRelease}), false)
		return r
	}, map[string]result{
		"d5": {Success, false, Success},
		"g0": {Expired, true, Expired},
		"h1": {Lost, true, Lost},
		"e0": {NoQuorum, false, NoQuorum},
	})
}

func TestRefusalBlamesARivalOnlyIfAQuorumHasAnswered(t *testing.T) {
	check(t, func(w string) Outcome { return Refusal(plainBallot(transport.OpConfirm, w)) },
		map[string]Outcome{
			"d5 g0 h1": Busy, "d5 g0 g0": Expired, "d5 d5 a7": NoQuorum,
			"h1 e0 e0 y5": NoQuorum, "h1 h1": NoQuorum, "d5 g0": NoQuorum,
		})
}

type stayingRival string

func (s stayingRival) Stays(value string) bool { return value == string(s) }

func TestNextMoveLetsTheSmallestValueLead(t *testing.T) {
	check(t, func(w string) Move {
		return NextMove(plainBallot(transport.OpAcquire, w), Standing{Value: clientValue("5"), Rivals: stayingRival(clientValue("9"))})
	}, map[string]Move{
		"d5 d5 h6 h6 h7": Lead,
		"d5 d5 h6 h6 h4": MakeWay,
		"h6 h6 h7 h7 h8": MakeWay,
		"d5 d5 h6 h6 h6": Finish,
		"d5 h6 h9 h9 e0": Finish,
		"d5 d5 h6 h9 h9": Lead,
		"d5 d5 h9 h9":    Finish,
		"d5 d5 g0 g0 g0": Finish,
		"d5 h6 f1 f2 k7": Finish,
		"d5 h6 h9 f1 e0": Finish,
		"d5 d5 h6 f1 k4": Lead,
		"d5 d5 f1 f2 g0": MakeWay,
		"d5 d5 h5 h6 h6": Lead,
		"d5 d5 r0 f1 e0": MakeWay,
		"d5 r0 e0 e0 h6": Finish,
		"d5 r0 r0 e0":    Finish,
		"d5 r0 e0 e0":    MakeWay,
	})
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
		standing.Value, standing.Rivals = clientValue("5"), stayingRival("")
		if got := NextMove(plainBallot(transport.OpAcquire, "d5 d5 h6 h6 h7"), standing); got != want {
			t.Errorf("%+v: got %v, want %v", standing, got, want)
		}
	}
}

func TestNextReaderMoveEndsTheContestOnceAQuorumIsFree(t *testing.T) {
	check(t, func(w string) Move {
		return NextReaderMove(countReplies(transport.Request{}, new(TokenChoice), w), Standing{Value: clientValue("5"), Rivals: stayingRival("")})
	}, map[string]Move{"d5 d6 d7 h6 h6": Finish, "d5 d6 h6 h6 h7": Lead})
}

func TestTokenChoiceKeepsItsTokenOnceSettled(t *testing.T) {
	var c TokenChoice
	b := countReplies(transport.Request{}, &c, "d5 g5")
	c.Settle()
	for master := 2; master < 5; master++ {
		c.Count(b, parseReply(transport.Request{}, master, "d6"))
	}
	strays := b.Masters(func(v Vote) bool { return v.Stray })
	if b.Yes() != 1 || b.Votes[1].Answer != Elsewhere || !slices.Equal(strays, []int{2, 3, 4}) {
		t.Errorf("the votes are %+v, want one grant, and stray keys on the last three masters", b.Votes)
	}
}

func TestWorthRetryNeedsAMinorityWithoutAVote(t *testing.T) {
	check(t, func(w string) bool { return WorthRetry(plainBallot(transport.OpConfirm, w)) }, map[string]bool{
		"d5 d5 g0 g0 e0": true,
		"d5 d5 g0 g0":    true,
		"d5 d5 g0 g0 g0": false,
		"d5 d5 e0 e0 e0": false,
		"h1 h1 h1 e0":    false,
	})
}

func TestRollbackWakesUnlessAnotherClientWillDoSo(t *testing.T) {
	check(t, func(w string) [2]bool {
		b := plainBallot(transport.OpAcquire, w)
		return [2]bool{RollbackWakes(b, false), RollbackWakes(b, true)}
	}, map[string][2]bool{
		"d5 h1 h1 h2":    {false, false},
		"d5 d5 h1":       {false, true},
		"d5 d5 h1 ..":    {true, true},
		"d5 d5 h1 h1 e0": {true, true},
		"d5 d5 d5 h1":    {true, true},
		"d5 d5 g0":       {true, true},
	})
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
		if got := (result{v.Refused(), v.Lacks(), v.HasKey(), v.MayHaveKey()}); got != want {
			t.Errorf("%+v: got %+v, want %+v", v, got, want)
		}
	}
}

func TestBacksLeaseNamesTheOperationsThatNeedAQuorum(t *testing.T) {
	want := []transport.Op{transport.OpAcquire, transport.OpConfirm, transport.OpExtend, transport.OpSkip}
	for op := range transport.OpLook + 1 {
		if got := BacksLease(op); got != slices.Contains(want, op) {
			t.Errorf("%v: got %t", op, got)
		}
	}
}

func TestRejoinsInRoundsTheDelayUpAndAddsASecond(t *testing.T) {
	const second = time.Second
	for _, c := range []struct{ delay, uptime, want time.Duration }{
		{10 * second, 0, 11 * second},
		{10 * second, 10 * second, second},
		{10 * second, 11 * second, 0},
		{10 * second, time.Hour, 0},
		{10*second + 1, 11 * second, second},
	} {
		if got := RejoinsIn(c.delay, c.uptime); got != c.want {
			t.Errorf("a delay of %v and an uptime of %v give %v, want %v", c.delay, c.uptime, got, c.want)
		}
	}
}
