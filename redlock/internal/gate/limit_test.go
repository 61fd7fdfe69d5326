package gate

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

const ms = time.Millisecond

// settle lets a limit see a hundred round trips of a client with unlimited callers, and returns the longest time
// that a round took after the first ten. roundTime gives that time for a number of rounds in flight.
func (l *limit) settle(allowed time.Duration, roundTime func(inFlight int) time.Duration) (longest time.Duration) {
	for trip := range 100 {
		load := l.current
		took := roundTime(load) // each round waits behind all the others
		for range load {
			l.adjust(Sample{Took: min(took, allowed), Allowed: allowed, Load: load, Answered: took < allowed})
			if trip >= 10 {
				longest = max(longest, took)
			}
		}
	}
	return longest
}

// costing returns the round time of masters with this round trip, if each round in flight adds cost.
func costing(trip, cost time.Duration) func(int) time.Duration {
	return func(inFlight int) time.Duration { return trip + time.Duration(inFlight)*cost }
}

func TestLimitFollowsTheTimeThatRoundsTake(t *testing.T) {
	tests := map[string]struct {
		trip, cost, allowed time.Duration
		least, most         int
	}{
		"nearby masters":        {trip: ms, cost: 40 * time.Microsecond, allowed: 500 * ms, least: firstLimit, most: maxLimit},
		"distant masters":       {trip: 200 * ms, cost: 10 * time.Microsecond, allowed: 500 * ms, least: maxLimit, most: maxLimit},
		"a twentieth of a core": {trip: ms, cost: 4 * ms, allowed: 500 * ms, least: minLimit, most: firstLimit / 2},
		"short deadlines":       {trip: ms, cost: 100 * time.Microsecond, allowed: 20 * ms, least: minLimit, most: firstLimit - 1},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			l := newLimit()

			longest := l.settle(test.allowed, costing(test.trip, test.cost))

			assert.GreaterOrEqual(t, l.current, test.least)
			assert.LessOrEqual(t, l.current, test.most)
			assert.LessOrEqual(t, longest, test.allowed)
		})
	}
}

func TestLimitRecoversAfterTheMastersHaveMovedAway(t *testing.T) {
	for trip := 10 * ms; trip < 400*ms; trip += 10 * ms {
		l := newLimit()
		l.settle(500*ms, costing(ms, 0))

		l.settle(500*ms, costing(trip, 0))

		assert.Equal(t, maxLimit, l.current, "at %v", trip)
	}
}

func TestLimitRecoversAfterAMoveBesideCallersWithLongTimeouts(t *testing.T) {
	const trip = 40 * ms
	l := newLimit()
	l.settle(500*ms, costing(ms, 0))

	for round := range 100 * maxLimit {
		allowed := 500 * ms
		if round%4 == 0 {
			allowed = 2000 * ms
		}
		l.adjust(Sample{Took: trip, Allowed: allowed, Load: l.current, Answered: true})
	}

	assert.Equal(t, maxLimit, l.current)
}

// A busy process makes every round slow for a while, for example when it collects garbage.
func TestLimitDoesNotTakeAPauseForDistantMasters(t *testing.T) {
	busy := costing(10*ms, 20*time.Microsecond)
	paused, steady := newLimit(), newLimit()
	paused.adjust(Sample{Took: ms, Allowed: 500 * ms, Answered: true})
	steady.adjust(Sample{Took: ms, Allowed: 500 * ms, Answered: true})
	for range 2 {
		paused.adjust(Sample{Took: 60 * ms, Allowed: 500 * ms, Load: firstLimit, Answered: true})
	}

	paused.settle(500*ms, busy)
	steady.settle(500*ms, busy)

	assert.Equal(t, steady.current, paused.current)
}

func TestLimitIgnoresCallersWithLessTimeThanARoundTrip(t *testing.T) {
	l := newLimit()

	for range maxLimit {
		l.adjust(Sample{Took: 30 * ms, Allowed: 5 * ms, Answered: true})
	}

	assert.Equal(t, firstLimit, l.current)
}

func TestLimitDoesNotGrowWithoutBeingTested(t *testing.T) {
	l := newLimit()

	for range maxLimit {
		l.adjust(Sample{Took: ms, Allowed: 500 * ms, Load: firstLimit / 2, Answered: true})
	}

	assert.Equal(t, firstLimit, l.current)
}

// The masters answer one batch in each round trip. A burst on an idle client wastes the first, on a batch of one.
func TestReleasesUpToTheirLimitAreAnsweredInTime(t *testing.T) {
	const trip, allowed = 100 * ms, 500 * ms
	l := newLimit()
	for range firstLimit * 2 { // a round that overtakes the rest of two batches vouches for the highest limit
		l.adjust(Sample{Took: trip, Allowed: allowed, Load: 2 * firstLimit, Answered: true})
	}

	batches := 1 + (l.forReleases()+firstLimit-1)/firstLimit

	assert.Less(t, time.Duration(batches)*trip, allowed)
}
