package transport

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/clock"
)

// The client estimates the masters' time, and proposes it as a token, in microseconds. For each master
// it keeps an offset, which is the master's clock minus the client's boot time. An estimate counts as
// old after trustTime (1 s), and may then lead the masters' clocks by at most maxLead (10 ms).

func TestTimeIsTheMedianOfTheMastersThatHaveAnswered(t *testing.T) {
	c := clock.NewVirtual(time.Unix(1000, 0))
	masters := NewMasters(make([]Master, 5), c)
	seconds := func() int64 { return time.UnixMicro(masters.Time(c.Now())).Unix() }

	c.Advance(time.Second)
	assert.Equal(t, int64(1001), seconds(), "before the first reply, the client's clock counts")

	// The masters answer one by one. With an even number, the earlier of the two middle clocks counts.
	steps := []struct{ reported, median int64 }{
		{reported: 5000, median: 5000},
		{reported: 9000, median: 5000},
		{reported: 7000, median: 7000},
		{reported: 2000, median: 5000},
		{reported: 8000, median: 7000},
	}
	for master, step := range steps {
		masters.SetTime(master, time.Unix(step.reported, 0))
		assert.Equal(t, step.median, seconds(), "with %d masters", master+1)
	}

	c.Advance(time.Second)
	c.StepWall(time.Hour)
	assert.Equal(t, int64(7001), seconds(), "elapsed time counts, but a jump of the wall clock does not")
}

// onlyMaster is the index of the master in an estimate from newEstimate.
const onlyMaster = 0

// newEstimate returns the estimate for one master, whose clock showed this many microseconds when the
// client's boot time was 0.
func newEstimate(reported int64) *masterTime {
	const sent, received = 0, 0
	estimate := &masterTime{offsets: make([]int64, 1), trustedUntil: make([]time.Duration, 1)}
	estimate.learn(onlyMaster, reported, sent, received)
	return estimate
}

// The offset is 1000 µs. The request leaves at 100 µs and its reply arrives at 200 µs, so a master
// with that offset reports a time from 1100 to 1200 µs. For any other time, the client assumes that
// the master read its clock at 200 µs, so that the estimate is never ahead of the master.
func TestLearnKeepsAConsistentOffsetOrTakesTheSmallestPossible(t *testing.T) {
	const offset = 1000
	const sent, received = 100 * time.Microsecond, 200 * time.Microsecond
	tests := []struct {
		name                 string
		reported, wantOffset int64
	}{
		{name: "too early", reported: 1099, wantOffset: 1099 - 200},
		{name: "earliest consistent time", reported: 1100, wantOffset: offset},
		{name: "latest consistent time", reported: 1200, wantOffset: offset},
		{name: "too late", reported: 1201, wantOffset: 1201 - 200},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			estimate := newEstimate(offset)

			estimate.learn(onlyMaster, tt.reported, sent, received)

			assert.Equal(t, tt.wantOffset, estimate.median.Load())
		})
	}
}

// A token proposed from an old estimate carries a bound: the earliest time that a master's clock may
// show. The bound allows for the master that is 0.5 s behind, but ignores the one that is an hour
// behind, because that exceeds Tolerance.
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

// The client's clock has gained a second, so its proposal is a second ahead. Replies then refresh the
// estimate, and a fresh estimate normally needs no bound. But this proposal came from the old
// estimate, so it must keep its bound however many masters have replied.
func TestBoundHoldsWhileRepliesCorrectAnOldEstimate(t *testing.T) {
	c := clock.NewVirtual(time.Unix(1000, 0))
	masters := NewMasters(make([]Master, 5), c)
	for master := range 5 {
		masters.SetTime(master, time.Unix(9000, 0))
	}
	c.Advance(101 * time.Second) // while only 100 s pass on the masters
	proposal := masters.Time(c.Now())

	for master := range 5 {
		masters.SetTime(master, time.Unix(9100, 0))

		bound := masters.time.earliest(proposal, c.Now().Boot)
		assert.Equal(t, proposal-10_000, bound, "after %d replies, the proposal may lead by 10 ms", master+1)
	}
}

// The client is paused for a minute while the reply is on its way, and its clock may drift meanwhile.
func TestLearnDoesNotTrustAReplyThatIsReadLate(t *testing.T) {
	const sent, received = 0, time.Minute
	reported := time.Unix(9000, 0).UnixMicro()
	estimate := newEstimate(reported)

	estimate.learn(onlyMaster, reported, sent, received)

	proposal := reported + received.Microseconds()
	bound := estimate.earliest(proposal, received)
	assert.Equal(t, proposal-maxLead.Microseconds(), bound, "a trusted estimate would have no bound")
}
