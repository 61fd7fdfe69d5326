package transport

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
)

// A lane carries one batch at a time over its own connection. Batches overlap if several lanes are in
// use at once, which helps with a distant master, but harms an overloaded one; see pacer.go.
// A master has up to maxLanes (8) lanes, and its pacer decides when the next batch may start. The
// pacer takes long, steady round trips for distance, and erratic ones for overload.
//
// The lane tests run on a simulatedPath, which is defined at the end of this file.

const ms = time.Millisecond

// The path itself checks the order, in carry and send. The last assertion makes sure that enough
// batches overlapped for reordering to be possible.
func TestLanesKeepTheOrderOfEachLockAndAnswerEachRequest(t *testing.T) {
	const seeds = 200
	overlapped := 0
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			path := newSimulatedPath(t, oneMaster, variableRoundTrip)

			path.sendRandomTraffic(seededRand(seed))
			path.clock.Advance(time.Hour)

			assert.Len(t, path.latency, int(path.sent), "each request must have a reply")
			assert.LessOrEqual(t, path.maxInFlight, maxLanes)
			assert.Zero(t, path.masters.queues[0].serving, "lanes still in use")
			assert.Empty(t, path.masters.queues[0].inFlight, "locks still in flight")
			if path.maxInFlight >= 3 {
				overlapped++
			}
		})
	}

	assert.GreaterOrEqual(t, overlapped, seeds/2, "schedules with at least three batches in flight")
}

func TestLanesOpenNoConnectionForACallThatMustWaitForItsLock(t *testing.T) {
	const roundTrip = 30 * time.Millisecond
	path := newSimulatedPath(t, oneMaster, roundTrip)
	send := func(lock string) {
		path.send(Request{Name: lock, Timeout: time.Second}, func() {})
		path.clock.Advance(time.Millisecond)
	}
	for range minTrips { // lets the pacer measure the round trip
		send("a")
		path.clock.Advance(roundTrip)
	}

	send("a") // takes the only connection
	send("a") // these two must wait for its reply, to stay in order
	send("a")
	send("b") // lacks only a connection

	assert.Equal(t, 1, path.connsRequested, "extra connections, when only the call for b can be sent")
}

// With a single lane, a request could wait a whole round trip before it is sent. With overlapping
// batches, its latency is only slightly more than one round trip.
func TestLanesOverlapIfTheRoundTripOutweighsTheExtraBatches(t *testing.T) {
	const requests, warmUp = 3000, 2850
	tests := []struct {
		name              string
		masters           int
		roundTrip, period time.Duration
		wantWithin        time.Duration
	}{
		{name: "five distant masters", masters: 5, roundTrip: 30 * ms, period: 3 * ms, wantWithin: 30 * ms * 115 / 100},
		// The margin is 20% here, not 15%, because the last connection would save too little to be opened.
		{name: "one master nearby", masters: 1, roundTrip: 2 * ms, period: ms / 7, wantWithin: 2 * ms * 120 / 100},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			path := newSimulatedPath(t, tt.masters, tt.roundTrip)

			path.sendSteadily(requests, tt.period)

			assert.True(t, path.poolFilled, "more connections must be opened")
			assert.Greater(t, path.maxInFlight, 1)
			for request, latency := range path.latency {
				if request > warmUp {
					assert.LessOrEqual(t, latency, tt.wantWithin, "latency of request %d", request)
				}
			}
		})
	}
}

func TestLanesDoNotOverlapWithoutBenefit(t *testing.T) {
	const requests = 3000
	tests := []struct {
		name              string
		roundTrip, period time.Duration
	}{
		// The extra batches cost five times as much as for one master, which does overlap at 2 ms.
		{name: "masters nearby", roundTrip: 2 * ms, period: ms / 7},
		{name: "rare requests", roundTrip: 30 * ms, period: time.Second},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			path := newSimulatedPath(t, fiveMasters, tt.roundTrip)

			for i := range requests {
				path.send(Request{Name: fmt.Sprint(i), Timeout: time.Minute}, func() {})
				path.clock.Advance(tt.period)
			}

			assert.False(t, path.poolFilled, "no more connections may be opened")
			assert.Equal(t, 1, path.maxInFlight)
		})
	}
}

// A caller that never waits for another batch completes nearly one call per round trip.
func TestLanesSeldomMakeAFewCallersWaitOnAShortRoundTrip(t *testing.T) {
	const roundTrip = 3 * ms
	tests := []struct {
		name                string
		masters, maxCallers int
	}{
		{name: "one master", masters: 1, maxCallers: maxLanes},
		{name: "five masters", masters: 5, maxCallers: 4},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			for callers := 2; callers <= tt.maxCallers; callers++ {
				latencies := steadyLatencies(t, tt.masters, callers, roundTrip)

				callsEach := len(latencies) / callers
				assert.GreaterOrEqual(t, callsEach, 90, "calls in 100 round trips, with %d callers", callers)
			}
		})
	}
}

// If the round trip exceeds shortWait, the pacer opens a connection for each waiting call. Even the
// slowest call is then within 1% of a round trip.
func TestLanesNeverMakeAFewCallersWaitOnALongRoundTrip(t *testing.T) {
	const roundTrip = shortWait + ms
	tests := []struct {
		name                string
		masters, maxCallers int
	}{
		{name: "one master", masters: 1, maxCallers: maxLanes},
		{name: "five masters", masters: 5, maxCallers: 4},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			for callers := 2; callers <= tt.maxCallers; callers++ {
				latencies := steadyLatencies(t, tt.masters, callers, roundTrip)

				assert.LessOrEqual(t, slices.Max(latencies), roundTrip*101/100, "with %d callers", callers)
			}
		})
	}
}

func TestLanesStopOverlappingIfTheMasterFailsOrIsOverloaded(t *testing.T) {
	const callers = 4
	random := seededRand(1)
	tests := []struct {
		name       string
		startFault func(*simulatedPath)
	}{
		{name: "failing", startFault: func(path *simulatedPath) { path.fails = func() bool { return true } }},
		{name: "overloaded", startFault: func(path *simulatedPath) { path.delay = jitter(random, 3*ms, 20*ms) }},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			path := newSimulatedPath(t, oneMaster, 2*ms)
			path.startCallers(callers)
			path.clock.Advance(200 * ms)
			require.Equal(t, callers, path.maxInFlight, "before the fault")

			tt.startFault(path)
			path.clock.Advance(100 * ms) // lets the pacer notice
			path.maxInFlight = 0
			path.clock.Advance(time.Second)

			assert.Equal(t, 1, path.maxInFlight)
		})
	}
}

// Round trips take 2 to 4 ms. That is a factor of two, but within the 2 ms (minSpread) by which the
// pacer lets them vary.
func TestLanesOverlapAlthoughFsyncMakesShortRoundTripsVary(t *testing.T) {
	const warmUp, requests, period = 2500, 500, ms / 7
	path := newSimulatedPath(t, oneMaster, variableRoundTrip)
	path.delay = jitter(seededRand(1), ms, ms)
	path.sendSteadily(warmUp, period)
	path.maxInFlight = 0

	path.sendSteadily(requests, period)

	assert.GreaterOrEqual(t, path.maxInFlight, maxLanes/2)
}

// If many clients overload the masters, round trips are long too. More batches would add to the
// load, and so keep the round trips long.
func TestLanesDoNotMistakeAQueueForDistance(t *testing.T) {
	const requests, period = 300, 3 * ms
	random := seededRand(1)
	path := newSimulatedPath(t, fiveMasters, 2*ms)
	path.sendSteadily(requests, period)

	path.delay = jitter(random, 3*ms, 20*ms)
	path.sendSteadily(requests, period)
	assert.Equal(t, 1, path.maxInFlight, "long and erratic round trips mean overload")

	path.delay = jitter(random, 15*ms, ms/2)
	path.sendSteadily(requests, period)
	assert.GreaterOrEqual(t, path.maxInFlight, maxLanes/2, "long and steady round trips mean distance")
}

// A client that starts under overload has never seen a short round trip, and some long ones in a
// row are alike by chance.
func TestLanesSeldomOverlapIfOverloadIsAllTheyHaveSeen(t *testing.T) {
	const clients = 50
	const warmUp, requests, period = 200, 800, 2 * ms
	overlapped := 0
	for seed := range uint64(clients) {
		path := newSimulatedPath(t, fiveMasters, variableRoundTrip)
		path.delay = jitter(seededRand(seed), 2*ms, 4*ms)
		path.sendSteadily(warmUp, period)
		path.maxInFlight = 0

		path.sendSteadily(requests, period)
		if path.maxInFlight > 1 {
			overlapped++
		}
	}

	assert.LessOrEqual(t, overlapped, clients/10, "clients that overlapped their batches")
}

func TestLanesOverlapSoonAfterAMasterHasMovedAway(t *testing.T) {
	const requestsBefore, requestsAfter = 200, 400
	const roundTrip, period = 30 * ms, 3 * ms
	path := newSimulatedPath(t, fiveMasters, 2*ms)
	path.sendSteadily(requestsBefore, period)

	path.delay = func() time.Duration { return roundTrip / 2 }
	path.sendSteadily(requestsAfter, period)

	// The pacer needs fewTrips round trips to adapt. Soon after, a call takes at most 1.15 round trips.
	for request, latency := range path.latency {
		sinceMove := time.Duration(request-requestsBefore) * period
		if sinceMove > (fewTrips+2)*roundTrip {
			assert.LessOrEqual(t, latency, roundTrip*115/100, "latency of request %d", request)
		}
	}
}

func TestLanesOverlapOnlyFullBatchesToANearbyMaster(t *testing.T) {
	for callers, want := range map[int]int{maxBatch: 1, 8 * maxBatch: maxFullBatches} {
		t.Run(fmt.Sprint(callers, " callers"), func(t *testing.T) {
			const nearby = 200 * time.Microsecond
			path := newSimulatedPath(t, oneMaster, nearby)

			path.startCallers(callers)
			path.clock.Advance(100 * nearby)

			assert.Equal(t, want, path.maxInFlight)
		})
	}
}

func TestLanesOpenNoConnectionForOneCallAtATime(t *testing.T) {
	path := newSimulatedPath(t, oneMaster, 30*time.Millisecond)

	path.sendBackToBack()
	path.clock.Advance(5 * time.Second)

	assert.False(t, path.poolFilled, "the client has opened a connection, although no request waits")
}

func TestLanesTakeNoIdleConnectionForRareConcurrentCalls(t *testing.T) {
	const roundTrip = 2 * time.Millisecond
	random := seededRand(1)
	path := newSimulatedPath(t, oneMaster, roundTrip)
	path.poolFilled = true

	// Requests arrive at random, on average five round trips apart.
	for i := range 1000 {
		path.send(Request{Name: fmt.Sprint(i), Timeout: time.Minute}, func() {})
		path.clock.Advance(time.Duration(random.ExpFloat64() * 5 * float64(roundTrip)))
	}

	assert.Equal(t, 1, path.maxInFlight)
}

// Each batch in flight slows the path down, so a low latency shows that the pacer has backed off.
func TestLanesStopOverlappingIfThatLengthensTheRoundTrip(t *testing.T) {
	const (
		requests, period = 1000, ms
		delayPerBatch    = 5 * ms // in each direction
		tripWithAllLanes = 2 * maxLanes * delayPerBatch
	)
	path := newSimulatedPath(t, fiveMasters, variableRoundTrip)
	path.delay = func() time.Duration { return time.Duration(path.inFlight) * delayPerBatch }

	path.sendSteadily(requests, period)

	median := slices.Sorted(maps.Values(path.latency))[len(path.latency)/2]
	assert.LessOrEqual(t, median, tripWithAllLanes/2)
}

// pacerNow is the current time in the tests that call a pacer directly. It never advances.
const pacerNow time.Duration = 0

// Two calls get a batch each in any case, so overlapping them costs nothing.
func TestPacerOverlapsOnLoopbackOnlyForTwoCalls(t *testing.T) {
	const loopbackTrip = 50 * time.Microsecond
	const atOnce, afterTheReply = 0, clock.Forever
	tests := []struct {
		name  string
		calls int
		want  time.Duration // when the second batch may start
	}{
		{name: "two calls", calls: 2, want: atOnce},
		{name: "three calls", calls: 3, want: afterTheReply},
		{name: "many calls", calls: 16, want: afterTheReply},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			p := busyPacer(tt.calls, loopbackTrip)
			waiting := tt.calls - 1 // the first call is in flight

			got := p.untilNext(waiting, pacerNow)

			assert.Equal(t, tt.want, got)
		})
	}
}

func TestPacerNeedsNewWaitsBeforeEachAdditionalConnection(t *testing.T) {
	const waitingCalls = 1
	p := pacer{distance: time.Millisecond, waitHistory: math.MaxUint64} // calls waited in every round trip

	first := p.connectionsFor(waitingCalls, pacerNow)
	second := p.connectionsFor(waitingCalls, pacerNow)

	assert.Equal(t, 1, first, "connections to open")
	assert.Zero(t, second, "the same waits must not justify another connection")
}

func TestPacerStartsABatchThatHasItsShare(t *testing.T) {
	p := busyPacer(2*maxLanes, maxLanes*ms) // each lane's share is two calls and 1 ms

	assert.Equal(t, ms, p.untilNext(1, pacerNow), "delay with one call waiting")
	assert.Zero(t, p.untilNext(2, pacerNow), "delay with two calls waiting")
}

// busyPacer returns a pacer that knows its master's round trip and the demand, and has just sent
// one call.
func busyPacer(calls int, roundTrip time.Duration) *pacer {
	p := &pacer{masters: 1, lanes: maxLanes}
	for range minTrips {
		p.expect(calls)
		p.batchFinished(p.batchStarted(1, pacerNow), roundTrip)
	}
	p.expect(calls)
	p.batchStarted(1, pacerNow)
	return p
}

// Arguments of newSimulatedPath.
const (
	oneMaster, fiveMasters = 1, 5

	variableRoundTrip = 0 // the test sets simulatedPath.delay
)

// A simulatedPath is the network path to one master, in virtual time. It checks that each lock's
// requests and replies arrive in order. Those checks avoid testify, because they run hundreds of
// thousands of times.
type simulatedPath struct {
	t       *testing.T
	clock   *clock.Virtual
	masters *Masters
	delay   func() time.Duration // one way
	fails   func() bool          // whether the next batch, or the next search for an idle connection, fails

	poolFilled            bool // whether the pool has extra connections
	connsRequested        int  // connections requested when the pool was last filled
	inFlight, maxInFlight int  // batches

	sent              Token                   // requests are numbered by their tokens
	arrived, answered map[string]Token        // the last request of each lock
	latency           map[Token]time.Duration // the latency of each answered request
}

// newSimulatedPath returns the path to the first of a client's masters. The other masters get no
// requests, but their number affects the pacer.
func newSimulatedPath(t *testing.T, masters int, roundTrip time.Duration) *simulatedPath {
	path := &simulatedPath{
		t:        t,
		clock:    clock.NewVirtual(time.Time{}),
		delay:    func() time.Duration { return roundTrip / 2 },
		fails:    func() bool { return false },
		arrived:  map[string]Token{},
		answered: map[string]Token{},
		latency:  map[Token]time.Duration{},
	}
	path.masters = NewMasters(slices.Repeat([]Master{path}, masters), path.clock)
	path.masters.queues[0].lanes = nil
	path.masters.queues[0].setLanes(slices.Repeat([]Master{path}, maxLanes)...)
	return path
}

// These methods let the path stand in for a master and its connection pool.

func (path *simulatedPath) Name() string    { return "master" }
func (path *simulatedPath) connected() bool { return path.poolFilled && !path.fails() }
func (path *simulatedPath) fillPool(n, _ int, _ time.Duration) {
	path.poolFilled, path.connsRequested = true, n
}

func (path *simulatedPath) Serve(q Queue) {
	path.clock.AfterFunc(time.Microsecond, func() { path.carry(q) })
}

// carry takes the next batch to the master, and its replies back.
func (path *simulatedPath) carry(q Queue) {
	batch, _ := q.Take()
	if batch == nil {
		return
	}

	path.inFlight++
	path.maxInFlight = max(path.maxInFlight, path.inFlight)
	path.clock.AfterFunc(path.delay(), func() {
		for i := range batch {
			path.requireInOrder(path.arrived, batch[i].Request)
			batch[i].Reply = Reply{Status: Done}
		}
		if path.fails() {
			batch[0].Reply = Reply{Err: errNotSent}
		}
		path.clock.AfterFunc(path.delay(), func() {
			path.inFlight--
			q.Settle()
			path.Serve(q)
		})
	})
}

// requireInOrder checks that r is later than the last request of its lock, and records it.
func (path *simulatedPath) requireInOrder(last map[string]Token, r *Request) {
	if r.Token <= last[r.Name] {
		path.t.Fatalf("lock %s: request %d arrives after request %d", r.Name, r.Token, last[r.Name])
	}
	last[r.Name] = r.Token
}

// send numbers a request by its token, and sends it. When the reply arrives, send checks that it is in
// order and not a duplicate, records its latency, and calls then.
func (path *simulatedPath) send(r Request, then func()) {
	path.sent++
	r.Token = path.sent
	start := path.clock.Now()
	path.masters.SendTo(0, &r, receiverFunc(func(reply Reply) {
		if _, duplicate := path.latency[r.Token]; duplicate {
			path.t.Fatalf("request %d has two replies", r.Token)
		}
		path.latency[r.Token] = path.clock.Now().Since(start)
		if reply.Err == nil {
			path.requireInOrder(path.answered, &r)
		}
		then()
	}))
}

// sendSteadily sends n requests, one per period, each for a new lock.
func (path *simulatedPath) sendSteadily(n int, period time.Duration) {
	for range n {
		path.send(Request{Name: fmt.Sprint(path.sent), Timeout: time.Minute}, func() {})
		path.clock.Advance(period)
	}
}

// sendBackToBack keeps sending requests, each as soon as the previous one has its reply.
func (path *simulatedPath) sendBackToBack() {
	path.send(Request{Name: fmt.Sprint(path.sent), Timeout: time.Minute}, path.sendBackToBack)
}

// sendRandomTraffic sends requests for up to 40 locks, with occasional bursts, latency spikes and
// failures. A quarter of the replies trigger another request.
func (path *simulatedPath) sendRandomTraffic(random *rand.Rand) {
	upTo := func(d time.Duration) time.Duration { return 1 + time.Duration(random.Int64N(int64(d))) }
	oneIn := func(n int) bool { return random.IntN(n) == n-1 }
	distance, locks := upTo(20*ms), 1+random.IntN(40)

	path.fails = func() bool { return random.IntN(40) == 0 }
	path.delay = func() time.Duration {
		spread := distance / 3
		if oneIn(30) {
			spread *= 64 // a latency spike
		}
		return distance/2 + upTo(spread)
	}

	var send func()
	send = func() {
		r := Request{
			Name:    fmt.Sprint(random.IntN(locks)),
			Timeout: upTo(30 * distance),
			Shared:  random.IntN(2) == 0,
		}
		path.send(r, func() {
			if random.IntN(4) == 0 {
				send()
			}
		})
	}

	for range 400 {
		burst := 1
		if oneIn(100) {
			burst = 81 // about as much as a batch holds
		}
		for range burst {
			send()
		}
		path.clock.Advance(upTo(distance / 4))
	}
}

// startCallers starts callers that each send a request shortly after their last one has its reply.
func (path *simulatedPath) startCallers(callers int) {
	random := seededRand(1)
	for range callers {
		path.sendWithPauses(random)
	}
}

// sendWithPauses is like sendBackToBack, but pauses for up to 200 µs before each request.
func (path *simulatedPath) sendWithPauses(random *rand.Rand) {
	pause := time.Duration(1+random.IntN(200)) * time.Microsecond
	path.clock.AfterFunc(pause, func() {
		path.send(Request{Name: fmt.Sprint(path.sent), Timeout: time.Minute}, func() { path.sendWithPauses(random) })
	})
}

// steadyLatencies warms up for 100 round trips, and returns the latency of each call in the next 100.
func steadyLatencies(t *testing.T, masters, callers int, roundTrip time.Duration) []time.Duration {
	path := newSimulatedPath(t, masters, roundTrip)
	path.startCallers(callers)
	path.clock.Advance(100 * roundTrip)

	clear(path.latency)
	path.clock.Advance(100 * roundTrip)
	return slices.Collect(maps.Values(path.latency))
}

func seededRand(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, 0)) }

// jitter returns a source of random delays from base up to base+spread.
func jitter(random *rand.Rand, base, spread time.Duration) func() time.Duration {
	return func() time.Duration { return base + time.Duration(random.Int64N(int64(spread))) }
}
