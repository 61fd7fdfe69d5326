package transport

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/clock"
)

// A line is the way to one server, in virtual time. It checks the order in which requests and replies arrive.
type line struct {
	t       *testing.T
	clock   *clock.Virtual
	masters *Masters
	delay   func() time.Duration // of one direction
	fails   func() bool          // a batch, or the search for a connection

	filled            bool // the pool
	wanted            int  // connections, when the pool was last filled
	flying, most      int  // batches
	sent              Token
	arrived, answered map[string]Token // the last request of each lock
	took              map[Token]time.Duration
}

func newLine(t *testing.T, masters int, roundTrip time.Duration) *line {
	l := &line{t: t, clock: clock.NewVirtual(time.Time{}), arrived: map[string]Token{}, answered: map[string]Token{}, took: map[Token]time.Duration{}}
	l.delay, l.fails = func() time.Duration { return roundTrip / 2 }, func() bool { return false }
	l.masters = NewMasters(slices.Repeat([]Master{l}, masters), l.clock)
	l.masters.queues[0].lanes = nil
	l.masters.queues[0].setLanes(slices.Repeat([]Master{l}, maxLanes)...)
	return l
}

func (l *line) Name() string                       { return "master" }
func (l *line) connected() bool                    { return l.filled && !l.fails() }
func (l *line) fillPool(n, _ int, _ time.Duration) { l.filled, l.wanted = true, n }
func (l *line) Serve(q Queue)                      { l.clock.AfterFunc(time.Microsecond, func() { l.carry(q) }) }

func (l *line) carry(q Queue) {
	batch, _ := q.Take()
	if batch == nil {
		return
	}
	l.flying++
	l.most = max(l.most, l.flying)
	l.clock.AfterFunc(l.delay(), func() {
		for _, call := range batch {
			l.inOrder(l.arrived, call.Request)
		}
		if l.fails() {
			batch[0].Reply.Err = errNotSent
		}
		l.clock.AfterFunc(l.delay(), func() {
			l.flying--
			q.Settle()
			l.Serve(q)
		})
	})
}

func (l *line) inOrder(last map[string]Token, r *Request) {
	if r.Token <= last[r.Name] {
		l.t.Fatalf("lock %s: request %d comes after %d", r.Name, r.Token, last[r.Name])
	}
	last[r.Name] = r.Token
}

// send numbers a request by its token. It calls then with the reply.
func (l *line) send(r Request, then func()) {
	l.sent++
	r.Token = l.sent
	start := l.clock.Now()
	l.masters.SendTo(0, &r, receiverFunc(func(reply Reply) {
		if _, again := l.took[r.Token]; again {
			l.t.Fatalf("request %d has two replies", r.Token)
		}
		if l.took[r.Token] = l.clock.Now().Since(start); reply.Err == nil {
			l.inOrder(l.answered, &r)
		}
		then()
	}))
}

func TestLanesKeepTheOrderOfEachLockAndAnswerEachRequest(t *testing.T) {
	const seeds = 200
	overlapped := 0
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random, l := rand.New(rand.NewPCG(seed, 0)), newLine(t, 1, 0)
			upTo := func(d time.Duration) time.Duration { return 1 + time.Duration(random.Int64N(int64(d))) }
			distance, locks := upTo(20*time.Millisecond), 1+random.IntN(40)
			l.delay = func() time.Duration { return distance/2 + upTo(distance/3<<(6*(random.IntN(30)/29))) }
			l.fails = func() bool { return random.IntN(40) == 0 }
			var send func()
			send = func() {
				r := Request{Name: fmt.Sprint(random.IntN(locks)), Timeout: upTo(30 * distance), Kind: Kind{Shared: random.IntN(2) == 0}}
				l.send(r, func() {
					if random.IntN(4) == 0 {
						send()
					}
				})
			}
			for range 400 {
				for range 1 + 80*(random.IntN(100)/99) { // now and then more than a batch holds
					send()
				}
				l.clock.Advance(upTo(distance / 4))
			}
			l.clock.Advance(time.Hour)
			if q := &l.masters.queues[0]; len(l.took) != int(l.sent) || l.most > maxLanes || q.serving+len(q.inFlight) > 0 {
				t.Errorf("%d replies to %d requests; %d batches at a time; %d lanes and %v are left", len(l.took), l.sent, l.most, q.serving, q.inFlight)
			}
			overlapped += min(l.most/3, 1)
		})
	}
	if overlapped < seeds/2 {
		t.Errorf("only %d schedules had three batches in flight", overlapped)
	}
}

func TestLanesOpenNoConnectionForACallThatMustWaitForItsLock(t *testing.T) {
	const roundTrip = 30 * time.Millisecond
	l := newLine(t, 1, roundTrip)
	send := func(lock string) {
		l.send(Request{Name: lock, Timeout: time.Second}, func() {})
		l.clock.Advance(time.Millisecond)
	}
	for range minTrips {
		send("a")
		l.clock.Advance(roundTrip)
	}
	for _, lock := range []string{"a", "a", "a", "b"} {
		send(lock)
	}
	if l.wanted != 1 {
		t.Errorf("the queue wants %d more connections, but only the call for b can leave", l.wanted)
	}
}

func TestLanesOverlapOnlyWhereItPays(t *testing.T) {
	const ms = time.Millisecond
	for about, c := range map[string]struct {
		masters           int
		roundTrip, period time.Duration
		strict, overlaps  bool
	}{
		"five distant masters": {5, 30 * ms, 3 * ms, false, true},
		"one master nearby":    {1, 2 * ms, ms / 7, false, true},
		"five masters nearby":  {5, 2 * ms, ms / 7, false, false},
		"rare requests":        {5, 30 * ms, time.Second, false, false},
		"strict mode":          {5, 30 * ms, 3 * ms, true, false},
	} {
		l := newLine(t, c.masters, c.roundTrip)
		for i := range 3000 {
			l.send(Request{Name: fmt.Sprint(i), Timeout: time.Minute, Strict: c.strict}, func() {})
			l.clock.Advance(c.period)
		}
		if l.filled != c.overlaps || l.most > 1 != c.overlaps {
			t.Errorf("%s: %d batches at a time; more connections: %v", about, l.most, l.filled)
		}
		longest := c.roundTrip * 115 / 100
		if c.roundTrip <= shortWait { // the last connection would not earn its place
			longest = c.roundTrip * 120 / 100
		}
		for request, took := range l.took {
			if c.overlaps && request > 2850 && took > longest {
				t.Errorf("%s: request %d took %v", about, request, took)
			}
		}
	}
}

// callInTurn starts callers that each send a request shortly after their last one has its reply.
func (l *line) callInTurn(callers int) {
	random := rand.New(rand.NewPCG(1, 0))
	var next func()
	next = func() {
		l.clock.AfterFunc(time.Duration(1+random.IntN(200))*time.Microsecond, func() {
			l.send(Request{Name: fmt.Sprint(l.sent), Timeout: time.Minute}, next)
		})
	}
	for range callers {
		next()
	}
}

func TestLanesSeldomMakeAFewCallersWaitOnAShortRoundTrip(t *testing.T) {
	const roundTrip = 3 * time.Millisecond
	for masters, most := range map[int]int{1: maxLanes, 5: 4} {
		for callers := 2; callers <= most; callers++ {
			l := newLine(t, masters, roundTrip)
			l.callInTurn(callers)
			l.clock.Advance(100 * roundTrip)
			clear(l.took)
			l.clock.Advance(100 * roundTrip)
			if perCaller := len(l.took) / callers; perCaller < 90 {
				t.Errorf("%d callers on %d masters: each made %d calls in 100 round trips", callers, masters, perCaller)
			}
		}
	}
}

func TestLanesNeverMakeAFewCallersWaitOnALongRoundTrip(t *testing.T) {
	const roundTrip = shortWait + time.Millisecond
	for masters, most := range map[int]int{1: maxLanes, 5: 4} {
		for callers := 2; callers <= most; callers++ {
			l := newLine(t, masters, roundTrip)
			l.callInTurn(callers)
			l.clock.Advance(100 * roundTrip)
			clear(l.took)
			l.clock.Advance(100 * roundTrip)
			if longest := slices.Max(slices.Collect(maps.Values(l.took))); longest > roundTrip*101/100 {
				t.Errorf("%d callers on %d masters: a request took %v", callers, masters, longest)
			}
		}
	}
}

func TestPacerOverlapsOnLoopbackOnlyForTwoCalls(t *testing.T) {
	for calls, want := range map[int]time.Duration{2: 0, 3: clock.Forever, 16: clock.Forever} {
		if got := busyPacer(calls, 50*time.Microsecond).untilNext(calls-1, 0); got != want {
			t.Errorf("with %d calls, the second batch waits for %v", calls, got)
		}
	}
}

func TestPacerNeedsNewWaitsBeforeEachAdditionalConnection(t *testing.T) {
	p := pacer{distance: time.Millisecond, waitHistory: math.MaxUint64}
	if first, second := p.connectionsFor(1, 0), p.connectionsFor(1, 0); first != 1 || second != 0 {
		t.Errorf("got %d and then %d connections, want 1 and then none", first, second)
	}
}

func TestPacerStartsABatchThatHasItsShare(t *testing.T) {
	p := busyPacer(2*maxLanes, maxLanes*time.Millisecond)
	if one, two := p.untilNext(1, 0), p.untilNext(2, 0); one != time.Millisecond || two != 0 {
		t.Errorf("one call waits for %v, and two wait for %v", one, two)
	}
}

// busyPacer returns a pacer that knows its master's round trip and the demand, and has just sent one call.
func busyPacer(calls int, roundTrip time.Duration) *pacer {
	p := &pacer{masters: 1, lanes: maxLanes}
	for range minTrips {
		p.expect(calls)
		p.batchFinished(p.batchStarted(1, 0), roundTrip)
	}
	p.expect(calls)
	p.batchStarted(1, 0)
	return p
}

func TestLanesStopOverlappingIfTheMasterFailsOrIsOverloaded(t *testing.T) {
	const ms = time.Millisecond
	random := rand.New(rand.NewPCG(1, 0))
	for trouble, begin := range map[string]func(*line){
		"silent": func(l *line) { l.fails = func() bool { return true } },
		"overloaded": func(l *line) {
			l.delay = func() time.Duration { return 3*ms + time.Duration(random.Int64N(int64(20*ms))) }
		},
	} {
		l := newLine(t, 1, 2*ms)
		l.callInTurn(4)
		l.clock.Advance(200 * ms)
		before := l.most
		begin(l)
		l.clock.Advance(100 * ms)
		l.most = 0
		if l.clock.Advance(time.Second); before != 4 || l.most != 1 {
			t.Errorf("the master got %d batches at a time, and %d when it was %s", before, l.most, trouble)
		}
	}
}

func TestLanesOverlapAlthoughFsyncMakesShortRoundTripsVary(t *testing.T) {
	const ms = time.Millisecond
	random, l := rand.New(rand.NewPCG(1, 0)), newLine(t, 1, 0)
	l.delay = func() time.Duration { return ms + time.Duration(random.Int64N(int64(ms))) }
	for i := range 3000 {
		if i == 2500 {
			l.most = 0
		}
		l.send(Request{Name: fmt.Sprint(i), Timeout: time.Minute}, func() {})
		l.clock.Advance(ms / 7)
	}
	if l.most < maxLanes/2 {
		t.Errorf("the master got %d batches at a time", l.most)
	}
}

// If many clients overload the masters, round trips are long too. More batches would add to the load, and so keep the round trips long.
func TestLanesDoNotMistakeAQueueForDistance(t *testing.T) {
	const ms = time.Millisecond
	random, l := rand.New(rand.NewPCG(1, 0)), newLine(t, 5, 2*ms)
	load := func() {
		for range 300 {
			l.send(Request{Name: fmt.Sprint(l.sent), Timeout: time.Minute}, func() {})
			l.clock.Advance(3 * ms)
		}
	}
	load()
	l.delay = func() time.Duration { return 3*ms + time.Duration(random.Int64N(int64(20*ms))) }
	if load(); l.most > 1 {
		t.Errorf("an overloaded master nearby got %d batches at a time", l.most)
	}
	l.delay = func() time.Duration { return 15*ms + time.Duration(random.Int64N(int64(ms/2))) }
	if load(); l.most < maxLanes/2 {
		t.Errorf("a master that has moved away got %d batches at a time", l.most)
	}
}

// A client that starts under overload has never seen a short round trip, and some long ones in a row are alike by chance.
func TestLanesSeldomOverlapIfOverloadIsAllTheyHaveSeen(t *testing.T) {
	const ms = time.Millisecond
	const clients = 50
	overlapped := 0
	for seed := range uint64(clients) {
		random, l := rand.New(rand.NewPCG(seed, 0)), newLine(t, 5, 0)
		l.delay = func() time.Duration { return 2*ms + time.Duration(random.Int64N(int64(4*ms))) }
		for i := range 1000 {
			if i == 200 {
				l.most = 0
			}
			l.send(Request{Name: fmt.Sprint(i), Timeout: time.Minute}, func() {})
			l.clock.Advance(2 * ms)
		}
		overlapped += min(l.most-1, 1)
	}
	if overlapped > clients/10 {
		t.Errorf("%d of %d clients have overlapped their batches", overlapped, clients)
	}
}

func TestLanesOverlapSoonAfterAMasterHasMovedAway(t *testing.T) {
	const ms = time.Millisecond
	const roundTrip, period = 30 * ms, 3 * ms
	l := newLine(t, 5, 2*ms)
	for i := range 600 {
		if i == 200 {
			l.delay = func() time.Duration { return roundTrip / 2 }
		}
		l.send(Request{Name: fmt.Sprint(i), Timeout: time.Minute}, func() {})
		l.clock.Advance(period)
	}
	for request, took := range l.took {
		if settled := time.Duration(request-200)*period > (fewTrips+2)*roundTrip; settled && took > roundTrip*115/100 {
			t.Errorf("request %d took %v", request, took)
		}
	}
}

func TestLanesOpenNoConnectionForOneCallAtATime(t *testing.T) {
	l := newLine(t, 1, 30*time.Millisecond)
	var next func()
	next = func() { l.send(Request{Name: fmt.Sprint(l.sent), Timeout: time.Minute}, next) }
	next()
	if l.clock.Advance(5 * time.Second); l.filled {
		t.Error("the client has opened a connection, although no request waits")
	}
}

func TestLanesTakeNoIdleConnectionForRareConcurrentCalls(t *testing.T) {
	const roundTrip = 2 * time.Millisecond
	random, l := rand.New(rand.NewPCG(1, 0)), newLine(t, 1, roundTrip)
	l.filled = true
	for i := range 1000 {
		l.send(Request{Name: fmt.Sprint(i), Timeout: time.Minute}, func() {})
		l.clock.Advance(time.Duration(random.ExpFloat64() * 5 * float64(roundTrip)))
	}
	if l.most != 1 {
		t.Errorf("the master got %d batches at a time", l.most)
	}
}

func TestLanesStopOverlappingIfThatLengthensTheRoundTrip(t *testing.T) {
	const ms = time.Millisecond
	l := newLine(t, 5, 0)
	l.delay = func() time.Duration { return time.Duration(l.flying) * 5 * ms }
	for i := range 1000 {
		l.send(Request{Name: fmt.Sprint(i), Timeout: time.Minute}, func() {})
		l.clock.Advance(ms)
	}
	if median := slices.Sorted(maps.Values(l.took))[len(l.took)/2]; median > 5*maxLanes*ms {
		t.Errorf("half of the requests took over %v", median)
	}
}
