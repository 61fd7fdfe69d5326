package transport

import "time"

// A convoy keeps callers in one batch if they get their replies together, and call again at once. Go
// wakes them some microseconds apart. If each took a lane of its own, it would wait on the master
// for the fsync of the caller before it, which takes longer. The times are Boot readings of the clock.
type convoy struct {
	// away estimates how many callers have just got a reply, and have not called again.
	away int

	// end is when the convoy stops expecting them.
	end time.Duration

	// misses counts the convoys in a row that have ended with a caller away.
	misses int
}

// maxGather is the longest wait for a convoy. It is about as long as an fsync on a fast disk.
const maxGather = 250 * time.Microsecond

// maxMisses shows that the callers do other work between their calls, so that no batch should wait
// for them. A single miss may be due to the scheduler.
const maxMisses = 2

// answered records that some callers get their replies now. They join the present convoy, or begin
// a new one, which lasts for at most an eighth of a round trip.
func (c *convoy) answered(callers int, now, roundTrip time.Duration) {
	if now >= c.end {
		c.misses++
		if c.away == 0 {
			c.misses = 0
		}
		c.away, c.end = 0, now+min(roundTrip/8, maxGather)
	}
	c.away += callers
}

// called records a new call.
func (c *convoy) called(now time.Duration) {
	if c.away > 0 && now < c.end {
		c.away--
	}
}

// expectsMore reports whether the next batch should wait for a caller.
func (c *convoy) expectsMore(now time.Duration) bool {
	return c.away > 0 && now < c.end && c.misses < maxMisses
}
