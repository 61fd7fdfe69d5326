package transport

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/clock"
)

// A batch that overlaps others saves its requests the wait for their replies. But more batches are
// smaller, and each costs the client and the master a fixed time. So batches overlap only if the
// master is distant, and not if it is near or overloaded. The pacer tells these apart by the round
// trips: distance adds the same time to each of them, while overload makes them vary.
//
// A master counts as distant if both of these hold:
//
//   - Its shortest round trip takes at least 1 ms for each master of the client, so 5 ms with five.
//   - Most of its last 64 round trips are close to the shortest: at most a quarter longer, or 2 ms
//     longer if that is more. If the shortest takes 20 ms, most must take at most 25 ms. The last
//     16 round trips are enough if most are within a sixteenth of their shortest, here 21.25 ms.
//
// Each overlapping batch needs a connection of its own, see [endpoint.maxConnections].

const (
	// A round trip is long if it takes several times the work for a batch. All masters get all requests, so these count once for each.
	farPerBatch = time.Millisecond
	farPerCall  = 5 * time.Microsecond

	minGap = 250 * time.Microsecond // between the starts of two batches, for each master

	minSpread = 2 * time.Millisecond // round trips vary by this much without overload, with the size of the batch and with each fsync

	// How many round trips the rule needs, and how many it remembers. The last few are enough if they are very close, so that the rule
	// soon follows a master that has moved.
	minTrips, fewTrips, maxTrips = 8, 16, 64
)

// A pacer decides when the next batch to a master starts. Its times are Boot readings of the clock.
type pacer struct {
	masters, lanes int
	strict         bool          // locks share counters, so all masters should get all requests in one order
	slow           bool          // the queue has slow requests, which need no order
	slowTimeout    time.Duration // the shortest timeout of those that wait

	batches, calls int           // in flight
	last           batchInFlight // that has started

	trips    []time.Duration // the last one at the end
	distance time.Duration   // the shortest round trip while batches may overlap, or else 0
}

// A batchInFlight has been sent, and has no reply yet.
type batchInFlight struct {
	start    time.Duration
	calls    int
	overlaps bool // other batches may start before its reply
}

func (p *pacer) far() bool { return p.distance > 0 && p.lanes > 1 && !p.strict && !p.slow }

// untilNext returns the time until a batch may start, or clock.Forever if it must wait for a reply. The lanes are spread over a round trip.
func (p *pacer) untilNext(now time.Duration) time.Duration {
	if p.batches == 0 {
		return 0
	}
	if p.slow && p.batches < p.lanes { // the lanes are spread over the timeout
		return p.last.start + p.slowTimeout/time.Duration(p.lanes) - now
	}
	if p.batches == p.lanes || !p.last.overlaps || !p.far() {
		return clock.Forever
	}
	gap := max(p.distance/time.Duration(p.lanes), time.Duration(p.masters)*minGap)
	return p.last.start + gap - now
}

func (p *pacer) depart(calls int, now time.Duration) batchInFlight {
	p.batches, p.calls = p.batches+1, p.calls+calls
	p.last = batchInFlight{start: now, calls: calls, overlaps: p.far()}
	return p.last
}

// arrive notes the reply to a batch. took is 0 if the batch has failed, so a master that fails gets one batch at a time.
func (p *pacer) arrive(f batchInFlight, took time.Duration) {
	p.distance = 0
	if took > 0 {
		if len(p.trips) == maxTrips {
			p.trips = slices.Delete(p.trips, 0, 1)
		}
		p.trips = append(p.trips, took)
		p.distance = p.measureDistance(took)
	}
	p.batches, p.calls = p.batches-1, p.calls-f.calls
}

// measureDistance applies the rule. The last round trip must be one of the short ones, so overload ends the overlap at once.
func (p *pacer) measureDistance(last time.Duration) time.Duration {
	masters := time.Duration(p.masters)
	if last < masters*(farPerBatch+time.Duration(p.calls)*farPerCall) || len(p.trips) < minTrips {
		return 0
	}
	isDistance := func(trips []time.Duration, shortest, spread time.Duration) bool {
		return shortest >= masters*farPerBatch && last <= shortest+spread && mostlyWithin(trips, shortest+spread)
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

// mostlyWithin reports whether more than half of the round trips are at most the limit.
func mostlyWithin(trips []time.Duration, limit time.Duration) bool {
	within := 0
	for _, trip := range trips {
		if trip <= limit {
			within++
		}
	}
	return within > len(trips)/2
}
