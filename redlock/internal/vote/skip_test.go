package vote

import (
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

func TestRenewalSkipsOnlyForAnOldTokenAndAClosedMaster(t *testing.T) {
	const token = 1_000_000_000
	const now = token + int64(SkipAge/time.Microsecond)
	const bound = now + int64(maxSkipLead/time.Microsecond)
	readers := transport.Reply{Status: transport.Held, Holder: transport.SharedHolder}
	for name, c := range map[string]struct {
		reply             transport.Reply
		now, earlierBound int64
		closed            bool
		skipTo            transport.Token
	}{
		"the counter is the token":    {transport.Reply{Token: token}, now, 0, false, 0},
		"the counter is above it":     {transport.Reply{Token: token + 1}, now, 0, true, now},
		"it is ahead of the time":     {transport.Reply{Token: now + 5}, now, 0, true, now + 6},
		"its clock is a little ahead": {transport.Reply{Token: token + 1, Time: now + 200_000}, now, 0, true, now},
		"its clock is further ahead":  {transport.Reply{Token: token + 1, Time: now + 1_500_000}, now, 0, true, now + 500_000},
		"its clock is far ahead":      {transport.Reply{Token: token + 1, Time: 2 * bound}, now, 0, true, bound},
		"it is just below the bound":  {transport.Reply{Token: bound - 1}, now, 0, true, bound},
		"it has reached the bound":    {transport.Reply{Token: bound}, now, 0, false, 0},
		"the key is gone":             {transport.Reply{Status: transport.Gone, Token: token + 1}, now, 0, false, 0},
		"a writer has the key":        {transport.Reply{Status: transport.Held, Holder: clientValue("1")}, now, 0, false, 0},
		"other readers have the key":  {readers, now, 0, true, now},
		"the token is young":          {readers, now - 1, 0, true, 0},
		"the request follows a skip":  {readers, now, bound, true, 0},
	} {
		renewal := NewRenewal(token, c.now)
		b := NewBallot(&transport.Request{Op: transport.OpExtend, Bound: c.earlierBound}, 3, make([]Vote, 5))
		renewal.Count(&b, Reply{Master: 2, Reply: c.reply})
		if slices.Equal(renewal.Closed, []int{2}) != c.closed || renewal.SkipTo(&b, c.now) != c.skipTo {
			t.Errorf("%s: the masters %v are closed, and the skip goes to %d", name, renewal.Closed, renewal.SkipTo(&b, c.now))
		}
	}
}

func TestSkipReopensMastersOnlyAfterAQuorum(t *testing.T) {
	check(t, func(w string) int {
		skip := Skip{Closed: []int{3, 4}}
		return len(skip.Reopens(countReplies(transport.Request{Op: transport.OpSkip}, skip, w)))
	}, map[string]int{"d5 d5 d5": 2, "d5 d5 y5 r0 r0": 0})
}
