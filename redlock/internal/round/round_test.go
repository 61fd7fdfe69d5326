package round_test

import (
	"testing"
	"testing/synctest"
	"time"
	"unique"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/internal/rejoin"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock/internal/round"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
)

// What counts as a vote. There are five masters, and three are a quorum.

func TestRoundCountsOneVoteForAServerWithTwoAddresses(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		grant := transport.Reply{Status: transport.Done, Server: unique.Make("one run ID")}
		c.replies[0], c.replies[1] = grant, grant

		acquired := c.run(t, acquire)
		released := c.run(t, acquire.Release(false))

		assert.Equal(t, 4, acquired.Yes())
		assert.ErrorContains(t, acquired.Votes[1].Err, "is the same server as master 0")
		assert.Equal(t, 5, released.Yes(), "no lease depends on a release")
	})
}

func TestRoundCountsNoVoteOfAMasterThatMayHaveLostALock(t *testing.T) {
	withUptime := acquire
	withUptime.Uptime = true
	tests := map[rejoin.Cause]struct {
		request transport.Request
		fault   func(*fake.Master)
	}{
		rejoin.Restarted: {acquire, (*fake.Master).RestartEmpty},
		rejoin.Evicted:   {acquire, (*fake.Master).Evict},
		rejoin.Started:   {withUptime, func(m *fake.Master) { m.Stop(); m.Start() }},
	}
	for cause, test := range tests {
		inCluster(t, func(t *testing.T, c *cluster) {
			c.run(t, test.request)
			test.fault(c.masters[4])

			during := c.run(t, test.request)
			synctest.Sleep(ttl + time.Second)
			after := c.run(t, test.request)

			assert.Equal(t, 4, during.Yes(), "cause %d", cause)
			assert.Equal(t, cause, during.Votes[4].Delay().Cause)
			assert.Equal(t, 5, after.Yes(), "cause %d, after the delay", cause)
		})
	}
}

func TestSendKeepsAReaderOffAMasterWithoutAVote(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.restartEmpty(4)
		c.run(t, acquire)
		read := acquire
		read.Name, read.Shared = "shared", true

		c.run(t, read)

		assert.Len(t, c.masters[3].Holders("shared"), 1)
		assert.Empty(t, c.masters[4].Holders("shared"))
	})
}

// The key on a master without a vote may belong to an attempt that is about to fail.
func TestRoundCountsARestartedMastersRefusalOnlyTheSecondTime(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.restartEmpty(2, 3, 4)
		c.put("rival", 2, 3, 4)

		first, _ := c.send(acquire)
		second, _ := c.prepare(acquire)
		second.SeenHolders = first.UnconfirmedHolders()
		second.Send()

		assert.False(t, first.Decide((*vote.Ballot).Contested))
		assert.True(t, second.Decide((*vote.Ballot).Contested))
		assert.Empty(t, second.UnconfirmedHolders())
	})
}

func TestSendToCountsTheOtherMastersAsWithoutTheKey(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		r, o := c.prepare(acquire)

		r.SendTo([]int{1, 3})

		b := r.Snapshot()
		assert.Equal(t, []int{1, 3}, b.Masters(vote.Vote.HasKey))
		assert.Equal(t, []int{0, 2, 4}, b.Masters(vote.Vote.Lacks))
		assert.Equal(t, []string{"ended"}, o.take())
	})
}

// The review. Masters that have restarted without their data look like new ones, until an older master replies.

// grantByYoungMasters returns a round that masters 0 to 2 have won right after an empty restart. The two older
// masters refuse it after the given time.
func (c *cluster) grantByYoungMasters(t *testing.T, olderReplyAfter time.Duration) (*round.Round, *observer) {
	c.put("rival", 0, 1, 2, 3, 4)
	c.restartEmpty(0, 1, 2)
	c.delays[3], c.delays[4] = olderReplyAfter, olderReplyAfter+ms
	r, o := c.send(acquire)
	require.True(t, r.Decide((*vote.Ballot).Won))
	return r, o
}

func TestReviewOverrulesYoungMastersOnceAnOlderOneReplies(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		r, _ := c.grantByYoungMasters(t, 20*ms)

		overruled := r.Review(t.Context(), false)

		require.NotNil(t, overruled)
		assert.Zero(t, overruled.Yes())
	})
}

func TestReviewAcceptsNewMastersAtOnce(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.restartEmpty(0, 1, 2, 3, 4)
		r, _ := c.send(acquire)

		assert.Nil(t, r.Review(t.Context(), false))
		assert.True(t, r.Decide((*vote.Ballot).Won))
		assert.Zero(t, c.link.Since(r.Start))
	})
}

func TestReviewWaitsForUnknownMastersOnlyOnce(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.restartEmpty(0, 1, 2)
		c.delays[3], c.delays[4] = never, never

		for _, wantWait := range []time.Duration{50 * ms, 0} {
			r, _ := c.send(acquire)

			assert.Nil(t, r.Review(t.Context(), false))
			assert.Equal(t, wantWait, c.link.Since(r.Start))
		}
	})
}

func TestKeepReviewingReportsOnceThatALateReplyOverrulesTheGrant(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		r, o := c.grantByYoungMasters(t, 100*ms)
		require.Nil(t, r.Review(t.Context(), false))

		r.KeepReviewing()
		assert.Empty(t, o.take())
		synctest.Sleep(timeout)

		assert.Equal(t, []string{"overruled with 0 grants", "refused by [3]", "ended"}, o.take())
	})
}

func TestKeepReviewingReportsAVetoThatArrivedBeforeOrAfterIt(t *testing.T) {
	for _, delay := range []time.Duration{0, 100 * ms} {
		inCluster(t, func(t *testing.T, c *cluster) {
			c.put("misfit", 4)
			c.delays[4] = delay
			r, o := c.send(acquire)

			r.KeepReviewing()
			synctest.Sleep(timeout)

			assert.ElementsMatch(t, []string{"overruled with 4 grants", "ended"}, o.take(), "veto after %v", delay)
		})
	}
}

// The observer and the tracer.

func TestRoundEndsOnlyWhenEveryMasterHasRepliedOrTimedOut(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.delays[4] = never
		_, o := c.send(acquire)

		synctest.Sleep(timeout - ms)
		assert.Empty(t, o.take())
		assert.Equal(t, int64(1), c.link.Work(), "work that Close must wait for")

		synctest.Sleep(ms)
		assert.Equal(t, []string{"ended"}, o.take())
		assert.Zero(t, c.link.Work())
	})
}

func TestRoundReportsRefusalsBetweenTheGrantAndTheLastReply(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.put("rival", 0)
		c.delays[3], c.delays[4] = 10*ms, 20*ms

		_, o := c.send(acquire)
		assert.Empty(t, o.take(), "calls before the grant")
		synctest.Sleep(10 * ms)
		assert.Equal(t, []string{"refused by [0]"}, o.take())
		synctest.Sleep(10 * ms)
		assert.Equal(t, []string{"ended"}, o.take())
	})
}

func TestDecideOrRemindRemindsAfterEachReplyWhileItIsTooEarly(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.delays = [5]time.Duration{0, 10 * ms, 20 * ms, 30 * ms, 40 * ms}
		r, o := c.send(acquire)
		grantsOfAQuorum := func(b *vote.Ballot) (int, bool) { return b.Yes(), !b.Quorate() }

		assert.Equal(t, 1, r.DecideOrRemind(grantsOfAQuorum))
		synctest.Sleep(20 * ms)
		assert.Equal(t, []string{"remind", "remind"}, o.take())

		assert.Equal(t, 3, r.DecideOrRemind(grantsOfAQuorum))
		synctest.Sleep(20 * ms)
		assert.Equal(t, []string{"ended"}, o.take())
	})
}

func TestFlushTracesTheAnswersSoFarAndLeavesTheRestToTheRound(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.delays = [5]time.Duration{1 * ms, 2 * ms, 3 * ms, 4 * ms, 5 * ms}
		r, _ := c.prepare(acquire)
		tracer := new(observer)
		r.Trace(tracer)
		r.Send()
		r.Wait(t.Context(), untilExplained)

		r.Flush()
		assert.Equal(t, []string{"master 0 took 1ms", "master 1 took 2ms", "master 2 took 3ms"}, tracer.take())
		synctest.Sleep(timeout)
		assert.Equal(t, []string{"master 3 took 4ms", "master 4 took 5ms"}, tracer.take())
	})
}
