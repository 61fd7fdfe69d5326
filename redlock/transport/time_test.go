package transport

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/clock"
)

func TestTimeIsTheMedianOfTheMastersThatHaveAnswered(t *testing.T) {
	c := clock.NewVirtual(time.Unix(1000, 0))
	masters := NewMasters(make([]Master, 5), c)
	seconds := func() int64 { return time.UnixMicro(masters.Time(c.Now())).Unix() }

	c.Advance(time.Second)
	assert.Equal(t, int64(1001), seconds(), "before the first reply, the client's clock counts")

	// With an even number of masters, the earlier of the two middle clocks counts.
	for master, step := range []struct{ reported, median int64 }{
		{reported: 5000, median: 5000},
		{reported: 9000, median: 5000},
		{reported: 7000, median: 7000},
		{reported: 2000, median: 5000},
		{reported: 8000, median: 7000},
	} {
		masters.SetTime(master, time.Unix(step.reported, 0))
		assert.Equal(t, step.median, seconds(), "with %d masters", master+1)
	}

	c.Advance(time.Second)
	c.StepWall(time.Hour)
	assert.Equal(t, int64(7001), seconds(), "elapsed time counts, but a jump of the wall clock does not")
}

// The offset is 1000 µs. The request leaves at 100 µs and its reply arrives at 200 µs, so a master
// with that offset shows a time from 1100 to 1200 µs.
func TestLearnKeepsAConsistentOffsetOrTakesTheSmallestPossible(t *testing.T) {
	for reported, want := range map[int64]int64{1099: 899, 1100: 1000, 1200: 1000, 1201: 1001} {
		estimate := masterTime{offsets: make([]int64, 1), trustedUntil: make([]time.Duration, 1)}
		estimate.learn(0, 1000, 0, 0)

		estimate.learn(0, reported, 100*time.Microsecond, 200*time.Microsecond)

		assert.Equal(t, want, estimate.median.Load(), "offset after a reply that shows %d µs", reported)
	}
}

// The masters' clocks are 0 s, 0.5 s and an hour behind the median.
func TestBoundOnAnOldEstimateAllowsForClockSkew(t *testing.T) {
	c := clock.NewVirtual(time.Unix(1000, 0))
	masters := NewMasters(make([]Master, 5), c)
	for master, behind := range []time.Duration{0, 0, 0, time.Second / 2, time.Hour} {
		masters.SetTime(master, time.Unix(9000, 0).Add(-behind))
	}
	proposal := time.Unix(9000, 0).UnixMicro()

	recent := masters.time.earliest(proposal, c.Now().Boot+trustTime-time.Nanosecond)
	old := masters.time.earliest(proposal, c.Now().Boot+trustTime)

	assert.Zero(t, recent, "a recent estimate needs no bound")
	assert.Equal(t, proposal-510_000, old, "500 ms of skew, and 10 ms for maxLead")
}

// The client's clock has gained a second, and the replies to its first request arrive during
// further calls.
func TestBoundHoldsWhileRepliesCorrectAnOldEstimate(t *testing.T) {
	c := clock.NewVirtual(time.Unix(1000, 0))
	masters := NewMasters(make([]Master, 5), c)
	for master := range 5 {
		masters.SetTime(master, time.Unix(9000, 0))
	}
	c.Advance(101 * time.Second)
	proposal := masters.Time(c.Now())

	for master := range 5 {
		masters.SetTime(master, time.Unix(9100, 0))

		bound := masters.time.earliest(proposal, c.Now().Boot)
		assert.Equal(t, proposal-10_000, bound, "after %d replies, the proposal may lead by 10 ms", master+1)
	}
}

// The client is paused for a minute while the reply is on its way, and its clock may drift meanwhile.
func TestLearnDoesNotTrustAReplyThatIsReadLate(t *testing.T) {
	estimate := masterTime{offsets: make([]int64, 1), trustedUntil: make([]time.Duration, 1)}
	reported := time.Unix(9000, 0).UnixMicro()
	estimate.learn(0, reported, 0, 0)

	estimate.learn(0, reported, 0, time.Minute)

	proposal := reported + time.Minute.Microseconds()
	assert.Equal(t, proposal-maxLead.Microseconds(), estimate.earliest(proposal, time.Minute))
}
