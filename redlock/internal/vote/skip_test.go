package vote

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

func TestRenewalSkipsOnlyForAnOldTokenAndAClosedMaster(t *testing.T) {
	// Tokens and times are in microseconds.
	const (
		token = 1_000_000_000
		now   = token + int64(SkipAge/time.Microsecond)   // the token is just old enough
		bound = now + int64(maxSkipLead/time.Microsecond) // no skip goes further
	)
	readers := transport.Reply{Status: transport.Held, Holder: transport.SharedHolder}

	for name, test := range map[string]struct {
		reply        transport.Reply // from master 2
		early        int64           // how long before now the renewal happens
		earlierBound int64
		closed       bool
		skipTo       transport.Token // 0 for no skip
	}{
		"counter equals the token":     {reply: transport.Reply{Token: token}},
		"counter above the token":      {reply: transport.Reply{Token: token + 1}, closed: true, skipTo: now},
		"counter ahead of the time":    {reply: transport.Reply{Token: now + 5}, closed: true, skipTo: now + 6},
		"counter just below the bound": {reply: transport.Reply{Token: bound - 1}, closed: true, skipTo: bound},
		"counter at the bound":         {reply: transport.Reply{Token: bound}},

		"clock ahead by less than skipSlack": {
			reply: transport.Reply{Token: token + 1, Time: now + 200_000}, closed: true, skipTo: now,
		},
		"clock ahead by more than skipSlack": {
			reply: transport.Reply{Token: token + 1, Time: now + 1_500_000}, closed: true, skipTo: now + 500_000,
		},
		"clock far beyond the bound": {
			reply: transport.Reply{Token: token + 1, Time: 2 * bound}, closed: true, skipTo: bound,
		},

		"the key is gone":            {reply: transport.Reply{Status: transport.Gone, Token: token + 1}},
		"a writer has the key":       {reply: transport.Reply{Status: transport.Held, Holder: clientValue("1")}},
		"other readers have the key": {reply: readers, closed: true, skipTo: now},
		"the token is young":         {reply: readers, early: 1, closed: true},
		"the request follows a skip": {reply: readers, earlierBound: bound, closed: true},
	} {
		t.Run(name, func(t *testing.T) {
			renewal := NewRenewal(token, now-test.early)
			b := newBallotOfFive(transport.Request{Op: transport.OpExtend, Bound: test.earlierBound})

			renewal.Count(b, Reply{Master: 2, Reply: test.reply})

			if test.closed {
				assert.Equal(t, []int{2}, renewal.Closed)
			} else {
				assert.Empty(t, renewal.Closed)
			}
			assert.Equal(t, test.skipTo, renewal.SkipTo(b, now-test.early))
		})
	}
}

func TestSkipReopensMastersOnlyAfterAQuorum(t *testing.T) {
	skip := Skip{Closed: []int{3, 4}}
	request := transport.Request{Op: transport.OpSkip}

	won := countReplies(request, skip, "d5 d5 d5")        // three grants
	lost := countReplies(request, skip, "d5 d5 y5 r0 r0") // the third grant is from a rejoining master

	assert.Equal(t, []int{3, 4}, skip.Reopens(won))
	assert.Empty(t, skip.Reopens(lost))
}
