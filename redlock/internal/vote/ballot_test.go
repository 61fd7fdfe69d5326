package vote

import (
	"errors"
	"testing"
	"time"
	"unique"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

func TestBallotClassifiesTheReplies(t *testing.T) {
	type result struct{ quorate, unreachable, explained, contested, free, taken bool }
	check(t, func(w string) result {
		b := plainBallot(transport.OpAcquire, w)
		return result{b.Quorate(), b.Unreachable(), b.Explained(), b.Contested(), b.Free(), b.Taken()}
	}, map[string]result{
		"d5 d5":          {},
		"d5 d5 ..":       {unreachable: true},
		"e0 y5 h1":       {},
		"e0 y5 e0":       {unreachable: true, explained: true},
		"d5 d5 d5":       {quorate: true, explained: true, free: true},
		"d5 g0 g0":       {quorate: true, free: true},
		"d5 d5 h1":       {quorate: true, contested: true},
		"h1 h1 h2":       {quorate: true, explained: true, contested: true},
		"h1 h1 h1":       {quorate: true, explained: true, contested: true, taken: true},
		"h1 w1 w2":       {quorate: true, explained: true, contested: true, taken: true},
		"h1 h2 w1 d5 d5": {quorate: true, explained: true, contested: true},
	})
}

func TestBallotCountsAnUnknownStatusAsAFailure(t *testing.T) {
	b := plainBallot(transport.OpAcquire, "d5 d5")
	NoChoice{}.Count(b, Reply{Master: 2, Reply: transport.Reply{Status: transport.Ahead + 1}})
	if v := b.Votes[2]; b.Won() || v.Answer != Failed || v.Err == nil {
		t.Errorf("the vote is %+v, want a failure", v)
	}
}

func TestBallotKeepsTheSecondsUntilAMasterRejoins(t *testing.T) {
	b := plainBallot(transport.OpAcquire, "d5 d5")
	NoChoice{}.Count(b, Reply{Master: 2, RejoinsIn: time.Minute})
	if v := b.Votes[2]; b.Won() || v.RejoinSeconds != 60 {
		t.Errorf("the vote is %+v, want one that counts in 60 s", v)
	}
}

func TestBallotRecordsWhetherAReleaseWokeAWaiter(t *testing.T) {
	type result struct{ handedOver, yielded bool }
	check(t, func(w string) result {
		b := plainBallot(transport.OpRelease, w)
		return result{b.HandedOver(), b.Yielded()}
	}, map[string]result{"d0 d0 d0": {}, "d1 d0 d0": {true, false}, "d2 d0 d0": {true, true}})
}

func TestVotedAsFindsAServerThatHasAlreadyVoted(t *testing.T) {
	first, second, failed := unique.Make("first"), unique.Make("second"), unique.Make("failed")
	b := plainBallot(transport.OpAcquire, "")
	for master, r := range []transport.Reply{
		{Server: first}, {Server: second, Status: transport.Held}, {Server: failed, Err: errors.New("down")}, {},
	} {
		NoChoice{}.Count(b, Reply{Master: master, Reply: r})
	}
	for name, c := range map[string]struct {
		server transport.Server
		voted  bool
		master int
	}{
		"a grant":           {first, true, 0},
		"a refusal":         {second, true, 1},
		"a failure":         {server: failed},
		"a new server":      {server: unique.Make("new")},
		"an unknown server": {},
	} {
		if master, voted := b.VotedAs(c.server); voted != c.voted || voted && master != c.master {
			t.Errorf("%s: got master %d and %t", name, master, voted)
		}
	}
}

func TestHolderIsTheClientWithMostMasters(t *testing.T) {
	type result struct {
		value   string
		masters int
	}
	check(t, func(w string) (r result) {
		r.value, r.masters = plainBallot(transport.OpAcquire, w).Holder()
		return r
	}, map[string]result{
		"d5 d5 g0":       {},
		"h1 h2 h2 d5":    {clientValue("2"), 2},
		"h1 h1 h2 h2":    {clientValue("1"), 2},
		"w1 w1 w1 h2 e0": {clientValue("2"), 1},
	})
}

func TestQuietForEndsWhenTheHoldersFirstKeyExpires(t *testing.T) {
	const limit = 8 * time.Second
	check(t, func(w string) time.Duration { return plainBallot(transport.OpWait, w).QuietFor(limit) }, map[string]time.Duration{
		"h4 h4 h4 h1 d0": 4 * time.Second,
		"h4 h4 w2":       2 * time.Second,
		"w3 w3 w3 d0":    3 * time.Second,
		"r6 r5 r7":       5 * time.Second,
		"h9 h9 h9":       limit,
		"f4 f4 f4":       0, // another library sends no message
	})
}
