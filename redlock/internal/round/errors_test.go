package round_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
)

// everyReply returns replies with each status and each combination of the optional fields.
func everyReply() []transport.Reply {
	replies := []transport.Reply{
		{Status: transport.Done}, {Status: transport.Held}, {Status: transport.Gone}, {Status: transport.Ahead},
	}
	for _, set := range []func(*transport.Reply){
		func(r *transport.Reply) { r.Token = 7 },
		func(r *transport.Reply) { r.Holder, r.Quiet = "rival", time.Second },
		func(r *transport.Reply) { r.Survey = &transport.Survey{Holders: []string{"", ""}} },
		func(r *transport.Reply) { r.Time, r.Uptime = 7, time.Hour },
	} {
		for _, reply := range replies {
			set(&reply)
			replies = append(replies, reply)
		}
	}
	return replies
}

func TestRoundNeverCountsAnErrorAsAVote(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		for _, reply := range everyReply() {
			reply.Err = errors.New("the master failed")
			for master := range c.masters {
				c.replies[master] = reply
			}

			for op := range transport.OpLook + 1 {
				choices := []vote.Choice{
					vote.NoChoice{}, &vote.SlotChoice{}, &vote.TokenChoice{}, &vote.Renewal{}, vote.Skip{},
				}
				for _, choice := range choices {
					r, _ := c.prepare(transport.Request{Op: op, Name: "lock", Slots: 2})
					r.Choice = choice

					r.Send()
					r.Wait(t.Context(), untilAllReply)

					ballot := r.Snapshot()
					about := fmt.Sprintf("%v with %T, reply %+v", op, choice, reply)
					require.Zero(t, ballot.Yes(), about)
					require.Equal(t, vote.Failed, ballot.Votes[0].Answer, about)
					require.ErrorIs(t, ballot.Votes[0].Err, reply.Err, about)
				}
			}
		}
	})
}
