package vote

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A master is closed if it admits no new readers under the current readers' token. A skip raises
// the counters to a bound, so that the reader can reopen such a master.
func TestRenewalSkipsOnlyForAnOldTokenAndAClosedMaster(t *testing.T) {
	const master = 2 // the only one that replies

	// Tokens and times are in microseconds.
	const (
		token = 1_000_000_000
		now   = token + int64(SkipAge/time.Microsecond)   // the token is just old enough
		bound = now + int64(maxSkipLead/time.Microsecond) // no skip goes further
	)
	readers := transport.Reply{Status: transport.Held, Holder: transport.SharedHolder}

	for name, test := range map[string]struct {
		reply        transport.Reply
		early        int64 // how long before now the renewal happens
		earlierBound int64
		closed       []int           // the masters that the renewal must find closed
		skipTo       transport.Token // 0 for no skip
	}{
		"counter equals the token": {
			reply: transport.Reply{Token: token},
		},
		"counter above the token": {
			reply:  transport.Reply{Token: token + 1},
			closed: []int{master},
			skipTo: now,
		},
		"counter ahead of the time": {
			reply:  transport.Reply{Token: now + 5},
			closed: []int{master},
			skipTo: now + 6,
		},
		"counter just below the bound": {
			reply:  transport.Reply{Token: bound - 1},
			closed: []int{master},
			skipTo: bound,
		},
		"counter at the bound": {
			reply: transport.Reply{Token: bound},
		},

		// A skip may lag behind the master's clock by skipSlack, which is 1_000_000.
		"clock ahead by less than skipSlack": {
			reply:  transport.Reply{Token: token + 1, Time: now + 200_000},
			closed: []int{master},
			skipTo: now,
		},
		"clock ahead by more than skipSlack": {
			reply:  transport.Reply{Token: token + 1, Time: now + 1_500_000},
			closed: []int{master},
			skipTo: now + 500_000,
		},
		"clock far beyond the bound": {
			reply:  transport.Reply{Token: token + 1, Time: 2 * bound},
			closed: []int{master},
			skipTo: bound,
		},

		"the key is gone": {
			reply: transport.Reply{Status: transport.Gone, Token: token + 1},
		},
		"a writer has the key": {
			reply: transport.Reply{Status: transport.Held, Holder: clientValue(1)},
		},
		"other readers have the key": {
			reply:  readers,
			closed: []int{master},
			skipTo: now,
		},
		"the token is young": {
			reply:  readers,
			early:  1,
			closed: []int{master},
		},
		"the request follows a skip": {
			reply:        readers,
			earlierBound: bound,
			closed:       []int{master},
		},
	} {
		t.Run(name, func(t *testing.T) {
			renewal := NewRenewal(token, now-test.early)
			b := newBallotOfFive(transport.Request{Op: transport.OpExtend, Bound: test.earlierBound})

			renewal.Count(b, Reply{Master: master, Reply: test.reply})

			assert.Equal(t, test.closed, renewal.Closed)
			assert.Equal(t, test.skipTo, renewal.SkipTo(b, now-test.early))
		})
	}
}

// Without a quorum for the skip, a writer could hold a token below the bound.
func TestSkipReopensMastersOnlyAfterAQuorum(t *testing.T) {
	skip := Skip{Closed: []int{3, 4}}
	request := transport.Request{Op: transport.OpSkip}

	won := countReplies(request, skip, grant(5), grant(5), grant(5))
	lost := countReplies(request, skip, grant(5), grant(5), rejoining(5), heldByReaders, heldByReaders)

	assert.Equal(t, []int{3, 4}, skip.Reopens(won))
	assert.Empty(t, skip.Reopens(lost))
}
