package round_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/internal/queue"
	"github.com/quorumlock/quorumlock/redlock/internal/round"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
)

// Masters 0 to 3 reply after 10 ms, and two of them refuse. So only master 4 can decide the round.
func TestWaitLastsAsLongAsThePolicyAllows(t *testing.T) {
	within := round.Policy{Decided: (*vote.Ballot).Explained, Within: 70 * ms}
	shortened := round.Policy{Decided: (*vote.Ballot).Explained, ShortenIf: (*vote.Ballot).Contested}
	tests := map[string]struct {
		policy                    round.Policy
		usual, delay              time.Duration // master 4's previous and current round trips
		want                      time.Duration
		wantDecided, wantTimedOut bool
	}{
		"until the deciding reply": {policy: untilExplained, delay: 200 * ms, want: 200 * ms, wantDecided: true},
		"until a quorum replies": {
			policy: round.Policy{Decided: (*vote.Ballot).Quorate}, delay: never, want: 10 * ms, wantDecided: true,
		},
		"until the timeout": {
			policy: round.Policy{Decided: (*vote.Ballot).Won}, delay: never, want: timeout, wantTimedOut: true,
		},
		"within a limit": {policy: within, delay: never, want: 70 * ms},

		"shortened":                   {policy: shortened, delay: never, want: (10 + 3*10) * ms},
		"shortened for a slow master": {policy: shortened, usual: 50 * ms, delay: never, want: (10 + 3*50) * ms},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				c.put("rival", 0, 1)
				c.delays = [5]time.Duration{10 * ms, 10 * ms, 10 * ms, 10 * ms, test.usual}
				c.run(t, acquire.Release(false)) // measures the round trips
				c.delays[4] = test.delay
				r, _ := c.send(acquire)

				decided := r.Wait(t.Context(), test.policy)

				assert.Equal(t, test.want, c.link.Since(r.Start))
				assert.Equal(t, test.wantDecided, decided, "decided")
				assert.Equal(t, test.wantTimedOut, r.Snapshot().TimedOut, "timed out")
			})
		})
	}
}

func TestWaitReturnsWithItsContextWhileTheRoundContinues(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.delays[4] = 100 * ms
		ctx, cancel := context.WithTimeout(t.Context(), 30*ms)
		defer cancel()
		r, _ := c.send(acquire)

		assert.False(t, r.Wait(ctx, untilAllReply))

		assert.Equal(t, 30*ms, c.link.Since(r.Start))
		assert.False(t, r.Snapshot().TimedOut)
		synctest.Sleep(timeout)
		assert.Equal(t, 5, r.Decide((*vote.Ballot).Yes))
	})
}

func TestWaitDecidesAgainWhenAMessageArrives(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.delays[4] = never
		queues := queue.NewSet(t.Context(), nil, clock.Runtime(), rules.Quorum)
		q, _ := queues.EnterIfFree("lock", c.link.Clock.Now(), true)
		inbox := &q.Inbox
		inbox.Reset()
		time.AfterFunc(30*ms, func() { inbox.Post(0, false) })
		r, _ := c.send(acquire)

		r.Wait(t.Context(), round.Policy{Inbox: inbox, Decided: func(*vote.Ballot) bool { return inbox.HasMessage() }})

		assert.Equal(t, 30*ms, c.link.Since(r.Start))
	})
}

func TestAllowForEarlierRequestDoublesTheTimeoutIfAMasterNeedsOverAThirdOfIt(t *testing.T) {
	for roundTrip, want := range map[time.Duration]time.Duration{timeout / 3: timeout, timeout/3 + ms: 2 * timeout} {
		inCluster(t, func(t *testing.T, c *cluster) {
			c.delays[4] = roundTrip
			c.run(t, acquire)
			r, _ := c.prepare(acquire)

			r.AllowForEarlierRequest()

			assert.Equal(t, want, r.Timeout, "with a round trip of %v", roundTrip)
		})
	}
}
