package vote

import (
	"errors"
	"testing"
	"time"
	"unique"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// Most tests give the replies of five masters as words such as "d5" (granted) and "h1" (held by
// client 1). See parseReply for the notation.

func TestBallotClassifiesTheReplies(t *testing.T) {
	type result struct{ quorate, unreachable, explained, contested, free, taken bool }
	for replies, want := range map[string]result{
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
	} {
		b := plainBallot(transport.OpAcquire, replies)

		got := result{
			quorate: b.Quorate(), unreachable: b.Unreachable(), explained: b.Explained(),
			contested: b.Contested(), free: b.Free(), taken: b.Taken(),
		}
		assert.Equal(t, want, got, replies)
	}
}

func TestBallotCountsAnUnknownStatusAsAFailure(t *testing.T) {
	b := plainBallot(transport.OpAcquire, "d5 d5")
	const unknownStatus = transport.Ahead + 1

	NoChoice{}.Count(b, Reply{Master: 2, Reply: transport.Reply{Status: unknownStatus}})

	assert.False(t, b.Won())
	assert.Equal(t, Failed, b.Votes[2].Answer)
	assert.Error(t, b.Votes[2].Err)
}

func TestBallotKeepsTheSecondsUntilAMasterRejoins(t *testing.T) {
	b := plainBallot(transport.OpAcquire, "d5 d5")

	NoChoice{}.Count(b, Reply{Master: 2, RejoinsIn: time.Minute})

	assert.False(t, b.Won())
	assert.Equal(t, int32(60), b.Votes[2].RejoinSeconds)
}

func TestBallotRecordsWhetherAReleaseWokeAWaiter(t *testing.T) {
	// In the reply to a release, the counter is a code for what the master did with the lock.
	for replies, want := range map[string]struct{ handedOver, yielded bool }{
		"d0 d0 d0": {},
		"d1 d0 d0": {handedOver: true},
		"d2 d0 d0": {handedOver: true, yielded: true},
	} {
		b := plainBallot(transport.OpRelease, replies)

		assert.Equal(t, want.handedOver, b.HandedOver(), replies)
		assert.Equal(t, want.yielded, b.Yielded(), replies)
	}
}

func TestVotedAsFindsAServerThatHasAlreadyVoted(t *testing.T) {
	first, second, failed := unique.Make("first"), unique.Make("second"), unique.Make("failed")
	b := plainBallot(transport.OpAcquire, "")
	for master, r := range []transport.Reply{
		{Server: first},
		{Server: second, Status: transport.Held},
		{Server: failed, Err: errors.New("down")},
		{}, // a server that does not identify itself
	} {
		NoChoice{}.Count(b, Reply{Master: master, Reply: r})
	}

	for name, c := range map[string]struct {
		server transport.Server
		voted  bool
		master int
	}{
		"a grant":           {server: first, voted: true, master: 0},
		"a refusal":         {server: second, voted: true, master: 1},
		"a failure":         {server: failed},
		"a new server":      {server: unique.Make("new")},
		"an unknown server": {},
	} {
		master, voted := b.VotedAs(c.server)

		assert.Equal(t, c.voted, voted, name)
		if c.voted {
			assert.Equal(t, c.master, master, name)
		}
	}
}

func TestHolderIsTheClientWithMostMasters(t *testing.T) {
	for replies, want := range map[string]struct {
		value   string
		masters int
	}{
		"d5 d5 g0":       {},
		"h1 h2 h2 d5":    {value: clientValue("2"), masters: 2},
		"h1 h1 h2 h2":    {value: clientValue("1"), masters: 2},
		"w1 w1 w1 h2 e0": {value: clientValue("2"), masters: 1},
	} {
		value, masters := plainBallot(transport.OpAcquire, replies).Holder()

		assert.Equal(t, want.value, value, replies)
		assert.Equal(t, want.masters, masters, replies)
	}
}

func TestQuietForEndsWhenTheHoldersFirstKeyExpires(t *testing.T) {
	const limit = 8 * time.Second
	for replies, want := range map[string]time.Duration{
		"h4 h4 h4 h1 d0": 4 * time.Second,
		"h4 h4 w2":       2 * time.Second,
		"w3 w3 w3 d0":    3 * time.Second,
		"r6 r5 r7":       5 * time.Second,
		"h9 h9 h9":       limit,
		"f4 f4 f4":       0, // another library sends no message
	} {
		assert.Equal(t, want, plainBallot(transport.OpWait, replies).QuietFor(limit), replies)
	}
}
