package transport

import (
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/clock"
)

func TestTimeIsTheMedianOfTheMastersThatHaveAnswered(t *testing.T) {
	c := clock.NewVirtual(time.Unix(1000, 0))
	masters := NewMasters(make([]Master, 5), c)
	c.Advance(time.Second)
	if got := time.UnixMicro(masters.Time(c.Now())).Unix(); got != 1001 {
		t.Errorf("before the first reply, the time is %d s, want that of the client", got)
	}
	// With an even number of masters, the earlier of the two middle clocks counts.
	for master, step := range []struct{ shown, median int64 }{{5000, 5000}, {9000, 5000}, {7000, 7000}, {2000, 5000}, {8000, 7000}} {
		masters.SetTime(master, time.Unix(step.shown, 0))
		if got := time.UnixMicro(masters.Time(c.Now())).Unix(); got != step.median {
			t.Errorf("with %d masters, the time is %d s, want %d s", master+1, got, step.median)
		}
	}
	c.Advance(time.Second)
	c.StepWall(time.Hour)
	if got := time.UnixMicro(masters.Time(c.Now())).Unix(); got != 7001 {
		t.Errorf("a second and a step of the wall clock later, the time is %d s, want 7001 s", got)
	}
}

// The offset is 1000 µs. The request leaves at 100 µs and its reply arrives at 200 µs, so a master
// with that offset shows a time from 1100 to 1200 µs.
func TestLearnKeepsAnOffsetThatFitsAndElseTakesTheSmallest(t *testing.T) {
	for shown, want := range map[int64]int64{1099: 899, 1100: 1000, 1200: 1000, 1201: 1001} {
		known := masterTime{offsets: make([]int64, 1), trustedUntil: make([]time.Duration, 1)}
		known.learn(0, 1000, 0, 0)
		known.learn(0, shown, 100*time.Microsecond, 200*time.Microsecond)
		if got := known.median.Load(); got != want {
			t.Errorf("after a reply with %d µs, the offset is %d µs, want %d µs", shown, got, want)
		}
	}
}

// The masters' clocks are 0 s, 0.5 s and an hour behind the median.
func TestBoundOfAnOldEstimateAllowsForTheSkewOfTheMasters(t *testing.T) {
	c := clock.NewVirtual(time.Unix(1000, 0))
	masters := NewMasters(make([]Master, 5), c)
	for master, behind := range []time.Duration{0, 0, 0, time.Second / 2, time.Hour} {
		masters.SetTime(master, time.Unix(9000, 0).Add(-behind))
	}
	for idle, want := range map[time.Duration]Token{trustTime - 1: 0, trustTime: 9e9 - 510e3} {
		if got := masters.time.earliest(9e9, c.Now().Boot+idle); got != want {
			t.Errorf("after %v, the bound is %d, want %d", idle, got, want)
		}
	}
}

// The client's clock has gained a second, and the replies to its first request arrive during further calls.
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
		if got := masters.time.earliest(proposal, c.Now().Boot); got != proposal-10e3 {
			t.Errorf("after %d replies, the bound of %d is %d", master+1, proposal, got)
		}
	}
}

// The client is paused for a minute while the reply is on its way, and its clock may drift meanwhile.
func TestLearnDoesNotTrustAReplyThatIsReadLate(t *testing.T) {
	known := masterTime{offsets: make([]int64, 1), trustedUntil: make([]time.Duration, 1)}
	known.learn(0, 9e9, 0, 0)
	known.learn(0, 9e9, 0, time.Minute)
	proposal := 9e9 + time.Minute.Microseconds()
	if got := known.earliest(proposal, time.Minute); got != proposal-maxLead.Microseconds() {
		t.Errorf("the bound of %d is %d", proposal, got)
	}
}
