package transport

import (
	"math/bits"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/clock"
)

// Batches overlap when one is sent to a master before the previous one is answered, each on its own
// [lane]. Overlapping saves requests from waiting for earlier replies, but it also produces more
// and smaller batches, each with a fixed cost for client and master. Batches therefore overlap only
// if the master is distant, meaning that network latency dominates its round trips, and not if it
// is nearby or overloaded. The pacer tells these cases apart by round-trip time: distance adds a
// constant, whereas overload adds variance.
//
// A master counts as distant if both of the following hold:
//
//   - Its shortest round trip exceeds the client's cost for the extra batches that overlapping
//     creates. Two concurrent calls create none, because the second would get its own batch anyway.
//     With five masters, the threshold is 0.8 ms for three calls and 4.8 ms for eight or more.
//   - Most of its last 64 round trips are within 25% or 2 ms of the shortest, whichever is greater.
//     For example, if the shortest is 20 ms, most must be 25 ms or less. The last 16 round trips
//     suffice if most are within 1/16 of their minimum, or 21.25 ms in this example.
//
// Full batches to a single master overlap at any distance, because they are no smaller for it. Otherwise client
// and master would take turns being idle. With several masters, the others keep the client busy meanwhile.
//
// Each overlapping batch needs its own connection; see [pacer.connectionsFor].

const (
	// farPerBatch is the round-trip time needed to justify each extra batch, several times what a
	// batch costs. The client pays that cost for every master, so it is multiplied by the number of
	// masters.
	farPerBatch = 160 * time.Microsecond

	// farPerCall is added to the threshold for each call in flight, because larger batches take
	// longer.
	farPerCall = 5 * time.Microsecond

	// minGap is the minimum interval between the starts of overlapping batches. It is also
	// multiplied by the number of masters.
	minGap = 250 * time.Microsecond

	// minSpread is how much round trips vary even without overload, because batches differ in size
	// and some wait for an fsync.
	minSpread = 2 * time.Millisecond

	// shortWait divides the distant masters into two groups. If the round trip is no longer than
	// this, a call occasionally waits for an earlier batch in order to save a connection.
	shortWait = 5 * time.Millisecond

	// maxFullBatches is how many full batches may be in flight to a master that is not distant. That is
	// enough to keep the client, the master and the network between them busy.
	maxFullBatches = 4

	// The pacer needs minTrips samples to reach a decision and keeps maxTrips. The last fewTrips
	// suffice if they are tightly clustered, so that it adapts quickly when a master moves.
	minTrips, fewTrips, maxTrips = 8, 16, 64
)

// A pacer decides when the next batch to a master may start. All timestamps are boot times.
type pacer struct {
	// masters is the client's master count, and lanes is the queue's lane count.
	masters, lanes int

	// slow is true if the queue is for [Request.Slow] requests, which may be reordered.
	slow bool

	// slowTimeout is the shortest timeout among the slow requests added since the queue was last
	// empty.
	slowTimeout time.Duration

	// batches and calls count the batches in flight, and the calls in them.
	batches, calls int

	// demand is the recent peak number of calls queued or in flight. It decays with each batch.
	demand int

	// waitHistory has one bit for each of the last 64 round trips, set if a call had to wait for a
	// connection during it. Bit 0 is the current round trip. Idle time also shifts the bits, so
	// that infrequent bursts do not accumulate.
	waitHistory uint64

	// neededConns is the number of connections that the load on a master within shortWait has been
	// shown to need.
	neededConns int

	// last is the most recently started batch.
	last batchInFlight

	// trips holds recent round-trip times, oldest first.
	trips []time.Duration

	// distance is the shortest round trip if the master counts as distant, and 0 otherwise.
	distance time.Duration

	// answered is true if the latest batch has succeeded.
	answered bool
}

// A batchInFlight describes a batch that has been sent but not yet answered.
type batchInFlight struct {
	// start is when the lane took the batch.
	start time.Duration

	// calls is the number of calls in the batch.
	calls int

	// overlaps is true if other batches may start before this one is answered.
	overlaps bool
}

// far reports whether the master is distant enough for batches of ordinary requests to overlap.
func (p *pacer) far() bool { return p.distance > 0 && p.lanes > 1 && !p.slow }

// backlogged reports whether the demand is high enough for full batches of ordinary requests to overlap.
func (p *pacer) backlogged() bool {
	return p.masters == 1 && p.demand >= 2*maxBatch && p.answered && p.lanes > 1 && !p.slow
}

// untilNext returns the time until the next batch may start, or clock.Forever if it must wait for a
// reply. An overlapping batch starts as soon as it has accumulated one lane's share of the demand,
// which is a single call if there are enough lanes for all. Smaller batches are spaced evenly over
// a round trip so that they do not exhaust the lanes. Slow batches are spaced evenly over their
// timeout instead, whatever the demand.
func (p *pacer) untilNext(waiting int, now time.Duration) time.Duration {
	if p.batches == 0 {
		return 0
	}
	if p.slow && p.batches < p.lanes { // spread the lanes over the timeout
		return p.last.start + p.slowTimeout/time.Duration(p.lanes) - now
	}
	if p.batches == p.lanes || !p.last.overlaps {
		return clock.Forever
	}
	if !p.far() {
		if p.backlogged() && waiting >= maxBatch && p.batches < maxFullBatches {
			return 0
		}
		return clock.Forever
	}
	if hasItsShare := waiting*p.lanes >= p.demand; hasItsShare {
		return 0
	}
	gap := max(p.distance/time.Duration(p.lanes), time.Duration(p.masters)*minGap)
	return p.last.start + gap - now
}

// expect raises the demand to cover the calls in flight and the given number of queued calls.
func (p *pacer) expect(waiting int) { p.demand = max(p.demand, p.calls+waiting) }

// mayUseAnotherConnection reports whether an additional batch may take an idle connection. A
// connection that looks idle may be about to be taken by a batch that just started, in which case
// the pool would open another.
func (p *pacer) mayUseAnotherConnection() bool {
	return p.distance > shortWait || p.batches < p.neededConns
}

// connectionsFor records that the given number of calls are waiting only for a free connection, and
// returns how many to open. Connections stay open and are scarce on small servers, so a master
// within shortWait gets more only if calls wait most of the time, and each increase must be
// justified by new measurements. A master more than shortWait away gets one per waiting call,
// unless the reply to the last batch is already due.
func (p *pacer) connectionsFor(waiting int, now time.Duration) int {
	if p.distance > shortWait {
		if replyIsDue := now >= p.last.start+p.distance; replyIsDue {
			return 0
		}
		return waiting
	}
	p.waitHistory |= 1
	if usually := bits.OnesCount64(p.waitHistory) > 64/2; !usually {
		return 0
	}
	if !p.far() {
		waiting = min(waiting, maxFullBatches-p.batches)
	}
	p.waitHistory, p.neededConns = 0, p.batches+waiting
	return waiting
}

// batchStarted records the start of a batch. The caller must later pass the result to
// batchFinished.
func (p *pacer) batchStarted(calls int, now time.Duration) batchInFlight {
	if n := len(p.trips); n > 0 {
		idleTrips := (now-p.last.start)/p.trips[n-1] - 1
		p.waitHistory <<= max(idleTrips, 0)
	}
	p.batches, p.calls = p.batches+1, p.calls+calls
	p.last = batchInFlight{start: now, calls: calls, overlaps: p.far() || p.backlogged()}
	return p.last
}

// batchFinished records the completion of a batch and reassesses whether the master is distant. The
// took argument is the round-trip time, or 0 if the batch failed. After a failure, the master gets
// one batch of ordinary requests at a time until a batch succeeds.
func (p *pacer) batchFinished(f batchInFlight, took time.Duration) {
	p.distance, p.answered = 0, took > 0
	if took > 0 {
		if len(p.trips) == maxTrips {
			p.trips = slices.Delete(p.trips, 0, 1)
		}
		p.trips = append(p.trips, took)
		p.distance = p.measureDistance(took)
	}
	p.batches, p.calls = p.batches-1, p.calls-f.calls
	p.demand = p.demand * 15 / 16
	p.waitHistory <<= 1
}

// measureDistance returns the shortest round trip if the master counts as distant, and 0 otherwise.
// Round trips must be long and consistent; see the top of this file for the thresholds. The most
// recent one, last, must also be close to the shortest, so that overlapping stops as soon as the
// master becomes overloaded.
func (p *pacer) measureDistance(last time.Duration) time.Duration {
	// Two concurrent calls get a batch each even without overlapping.
	addedBatches := max(min(p.demand, maxLanes)-2, 0)
	forBatches := time.Duration(p.masters*addedBatches) * farPerBatch
	forCalls := time.Duration(p.masters*p.calls) * farPerCall
	if last < forBatches+forCalls || len(p.trips) < minTrips {
		return 0
	}
	isDistance := func(trips []time.Duration, shortest, spread time.Duration) bool {
		return shortest >= forBatches && last <= shortest+spread && mostlyWithin(trips, shortest+spread)
	}
	if shortest := slices.Min(p.trips); isDistance(p.trips, shortest, max(shortest/4, minSpread)) {
		return shortest
	}
	few := p.trips[max(len(p.trips)-fewTrips, 0):]
	if shortest := slices.Min(few); isDistance(few, shortest, shortest/16) {
		return shortest
	}
	return 0
}

// mostlyWithin reports whether more than half of trips are no longer than limit.
func mostlyWithin(trips []time.Duration, limit time.Duration) bool {
	within := 0
	for _, trip := range trips {
		if trip <= limit {
			within++
		}
	}
	return within > len(trips)/2
}
