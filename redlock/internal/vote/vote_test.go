package vote

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

func value(digit string) string { return strings.Repeat(digit, 40) + " owner" }

// ballot counts replies of five masters. A word is a letter and a digit: d7 grants with counter 7, t7 with its own time, y7 while it
// rejoins, s1 grants slot 1, a7 is ahead, h7 is held by client 7, g0 has no key, and e0 fails.
func ballot(request transport.Request, choice Choice, words string) *Ballot {
	b := NewBallot(&request, 3, make([]Vote, 5))
	for master, word := range strings.Fields(words) {
		r := Reply{Master: master, Reply: transport.Reply{Token: int64(word[1] - '0')}}
		switch word[0] {
		case 't':
			r.Time = r.Token
		case 'y':
			r.RejoinsIn = time.Second
		case 's':
			r.Survey = &transport.Survey{Offered: int16(r.Token), Holders: make([]string, request.Slots)}
		case 'a':
			r.Status = transport.Ahead
		case 'h':
			r.Status, r.Holder = transport.Held, value(word[1:])
		case 'g':
			r.Status = transport.Gone
		case 'e':
			r.Err = errors.New("down")
		}
		choice.Count(&b, r)
	}
	return &b
}

func plain(op transport.Op, words string) *Ballot {
	return ballot(transport.Request{Op: op, Token: 5}, NoChoice{}, words)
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
	check(t, func(w string) Step { return ChooseToken(plain(transport.OpAcquire, w)) }, map[string]Step{
		"d5 d5 d5 d9":    {Accept, 5, false},
		"d5 d7 d5":       {Confirm, 7, false},
		"d7 d7 d5":       {Confirm, 7, false},
		"t5 t9 t5":       {Confirm, 5, true},
		"d0 d0 d0":       {Confirm, 1, false},
		"d5 d5 y5 e0 h1": {Action: Fail},
	})
}

func TestAfterConfirmNeedsAQuorum(t *testing.T) {
	check(t, func(w string) Step { return AfterConfirm(plain(transport.OpConfirm, w)) }, map[string]Step{
		"a9 d5 d5 d5":    {Accept, 5, false},
		"d5 d5 a8 a7 e0": {Confirm, 8, false},
		"d5 d5 g0 h9 y9": {Action: Fail},
	})
}

func TestTokenChoiceConfirmsDifferentTokens(t *testing.T) {
	check(t, func(w string) Step {
		var c TokenChoice
		return c.ChooseToken(ballot(transport.Request{}, &c, w), 8)
	}, map[string]Step{
		"d5 d6 d5 d5 d6": {Accept, 5, false},
		"d5 d6 d5 d9":    {Confirm, 6, true},
		"d5 d5 d9":       {Confirm, 9, true},
		"d5 d6 y5":       {Action: Fail},
	})
}

func TestSlotChoiceCountsOneSlot(t *testing.T) {
	type result struct {
		slot         int16
		grants, keys int
	}
	check(t, func(w string) result {
		var c SlotChoice
		b := ballot(transport.Request{AnySlot: true, Kind: transport.Kind{Slots: 3}}, &c, w)
		return result{c.Slot, b.Yes(), len(b.Masters(Vote.HasKey))}
	}, map[string]result{"s0 s1 s1 s2 s1": {1, 3, 5}, "s0 s2 s2": {2, 2, 3}, "d1 d1 d1": {}})
}

func TestExtensionEndsTheLeaseIfAQuorumLacksTheKey(t *testing.T) {
	type result struct {
		outcome Outcome
		ends    bool
	}
	check(t, func(w string) (r result) {
		r.outcome, r.ends = Extension(plain(transport.OpExtend, w))
		return r
	}, map[string]result{
		"g0 h1 d5 d5 d5": {Success, false},
		"h1 h1 h2":       {Lost, true},
		"d5 d5 g0 g0 h1": {Expired, true},
		"d5 d5 y5 g0 e0": {NoQuorum, false},
	})
}

func TestReleaseCountsMissingKeysOnlyIfRepeated(t *testing.T) {
	check(t, func(w string) [2]Outcome {
		b := plain(transport.OpRelease, w)
		return [2]Outcome{Release(b, false), Release(b, true)}
	}, map[string][2]Outcome{
		"d0 d0 e0 g0 g0": {Success, Success},
		"d0 d0 g0 g0 g0": {Expired, Success},
		"h1 h1 h1":       {Lost, Success},
		"d0 d0 e0 e0 e0": {NoQuorum, NoQuorum},
	})
}

func TestRefusalBlamesARivalOnlyIfAQuorumHasAnswered(t *testing.T) {
	check(t, func(w string) Outcome { return Refusal(plain(transport.OpConfirm, w)) },
		map[string]Outcome{"d5 g0 h1": Busy, "d5 g0 g0": Expired, "h1 e0 e0 y5": NoQuorum, "h1 h1": NoQuorum, "d5 g0": NoQuorum})
}

type stopped string

func (s stopped) Stays(value string) bool { return value == string(s) }

func TestNextMoveLetsTheSmallestValueLead(t *testing.T) {
	check(t, func(w string) Move {
		return NextMove(plain(transport.OpAcquire, w), Standing{Value: value("5"), Rivals: stopped(value("9"))})
	}, map[string]Move{
		"d5 d5 h6 h6 h7": Lead,
		"d5 d5 h6 h6 h4": MakeWay,
		"h6 h6 h7 h7 h8": MakeWay,
		"d5 d5 h6 h6 h6": Finish,
		"d5 h6 h9 h9 e0": Finish,
	})
}
