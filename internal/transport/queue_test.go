package transport

import (
	"os"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
)

// A manualMaster only notes the queues that it must serve. The test takes their batches.
type manualMaster struct {
	*Masters
	clock   *clock.Virtual
	ready   []Queue          // one entry for each call of Serve, which means that a batch may start
	replies map[string]Reply // by lock
}

// newManualMaster returns a master whose clock has run for a while, so that no time is zero.
func newManualMaster() *manualMaster {
	m := &manualMaster{clock: clock.NewVirtual(time.Unix(1000, 0)), replies: map[string]Reply{}}
	m.Masters = NewMasters([]Master{m}, m.clock)
	m.clock.Advance(time.Hour)
	return m
}

func (m *manualMaster) Name() string  { return "manual" }
func (m *manualMaster) Serve(q Queue) { m.ready = append(m.ready, q) }

// send queues r, and records its reply when there is one.
func (m *manualMaster) send(r Request) {
	m.Send(&r, receiverFunc(func(reply Reply) { m.replies[r.Name] = reply }))
}

// namesIn returns the lock name of each call.
func namesIn(batch []Call) (names []string) {
	for _, call := range batch {
		names = append(names, call.Name)
	}
	return names
}

func TestTakeLeavesOutCallsThatHaveTimedOut(t *testing.T) {
	m := newManualMaster()
	m.send(Request{Name: "long", Timeout: 3 * time.Second})
	m.send(Request{Name: "expired", Timeout: time.Second})
	m.send(Request{Name: "short", Timeout: time.Second + time.Nanosecond})
	m.clock.Advance(time.Second)

	batch, timeout := m.ready[0].Take()

	assert.Equal(t, []string{"long", "short"}, namesIn(batch))
	assert.Equal(t, 2*time.Second, timeout, "the longest remaining timeout")
	assert.Len(t, m.replies, 1)
	assert.ErrorIs(t, m.replies["expired"].Err, os.ErrDeadlineExceeded)
}

// If the release went first, the acquire would leave a key behind.
func TestTakeKeepsAReleaseBehindItsAcquire(t *testing.T) {
	m := newManualMaster()
	m.send(Request{Name: "acquire", Op: OpAcquire, Timeout: time.Second})
	m.send(Request{Name: "release", Op: OpRelease, Timeout: time.Second})

	batch, _ := m.ready[0].Take()

	assert.Equal(t, []string{"acquire", "release"}, namesIn(batch))
}

// A late reply shows the client where its attempt has left a key.
func TestSettleDeliversAReplyThatComesAfterItsTimeout(t *testing.T) {
	m := newManualMaster()
	m.send(Request{Name: "late", Timeout: time.Second})
	batch, _ := m.ready[0].Take()
	batch[0].Reply = Reply{Status: Done}
	m.clock.Advance(2 * time.Second)

	m.ready[0].Settle()

	assert.Equal(t, Done, m.replies["late"].Status)
}

// The master takes no batch. The third call is sent after 4 s, when only the first has timed out.
func TestSendFailsTimedOutCallsToAStalledMaster(t *testing.T) {
	m := newManualMaster()

	for _, name := range []string{"first", "second", "third"} {
		m.send(Request{Name: name, Timeout: 3 * time.Second})
		m.clock.Advance(2 * time.Second)
	}

	assert.Len(t, m.replies, 1)
	assert.ErrorIs(t, m.replies["first"].Err, os.ErrDeadlineExceeded)
}

func TestSendSkipsARequestWhoseUnlessFlagIsSet(t *testing.T) {
	m, released := newManualMaster(), new(atomic.Bool)

	m.send(Request{Name: "before", Timeout: time.Second, Unless: released})
	released.Store(true)
	m.send(Request{Name: "after", Timeout: time.Second, Unless: released})

	batch, _ := m.ready[0].Take()
	assert.Equal(t, []string{"before"}, namesIn(batch))
	assert.Equal(t, Gone, m.replies["after"].Status)
}

// A batch is full once its cost reaches 256. A reader costs 5, and any other request costs 1, plus 1
// for every four slots that the script reads.
func TestBatchAndScriptCallAreBoundedByTheirCost(t *testing.T) {
	const calls = maxBatch + 10
	tests := []struct {
		name         string
		kind         Kind
		wantPerBatch int
	}{
		{name: "exclusive", wantPerBatch: 256},
		{name: "shared", kind: Kind{Shared: true}, wantPerBatch: 52},  // 256 / 5, rounded up
		{name: "few slots", kind: Kind{Slots: 4}, wantPerBatch: 128},  // 256 / 2
		{name: "many slots", kind: Kind{Slots: 250}, wantPerBatch: 5}, // 256 / 63, rounded up
		{name: "one of many slots", kind: Kind{Slots: 250, OnlySlot: true}, wantPerBatch: 256},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			ordinary := firstBatch(calls, Request{Kind: tt.kind})
			slow := firstBatch(calls, Request{Kind: tt.kind, Slow: true})

			assert.Equal(t, tt.wantPerBatch, tt.kind.PerBatch())
			assert.Len(t, ordinary, tt.wantPerBatch)
			assert.Len(t, slow, calls, "a slow batch takes every call")
			assertSplitByCost(t, ordinary, tt.wantPerBatch)
			assertSplitByCost(t, slow, tt.wantPerBatch)
		})
	}
}

func TestSettleRecordsTheMastersLatencyAndTime(t *testing.T) {
	const roundTrip = 3 * time.Millisecond
	const shown int64 = 5_000_000_000 // the master's clock, in microseconds
	m := newManualMaster()

	// A batch succeeds. Only the reply to its acquire has the master's time.
	m.send(Request{Name: "a", Op: OpRelease, Timeout: time.Second})
	m.send(Request{Name: "b", Op: OpAcquire, Timeout: time.Second})
	batch, _ := m.ready[0].Take()
	batch[0].Reply = Reply{Status: Done}
	batch[1].Reply = Reply{Status: Done, Time: shown}
	m.clock.Advance(roundTrip)
	m.ready[0].Settle()

	assert.Equal(t, roundTrip, m.Latency(0))
	assert.Equal(t, shown, m.Time(m.clock.Now()))

	// The next batch fails.
	m.send(Request{Name: "c", Timeout: time.Second})
	batch, _ = m.ready[0].Take()
	batch[0].Reply.Err = errNotSent
	m.clock.Advance(roundTrip)
	m.ready[0].Settle()

	assert.Zero(t, m.Latency(0), "latency after a failure")
}

// Slow requests (extensions with long timeouts) and looks (read-only queries) each have their own
// queue, so an ordinary request is never behind one of them.
func TestSlowRequestsAndLooksDoNotDelayOthers(t *testing.T) {
	m := newManualMaster()

	for range 2 {
		m.send(Request{Name: "slow", Op: OpExtend, Slow: true, Timeout: time.Second})
		m.send(Request{Name: "look", Op: OpLook, Timeout: time.Second})
		m.send(Request{Name: "other", Timeout: time.Second})
	}

	require.Len(t, m.ready, 3, "queues")
	for i, name := range []string{"slow", "look", "other"} {
		batch, _ := m.ready[i].Take()
		assert.Equal(t, []string{name, name}, namesIn(batch), "queue %d", i)
	}
}

// A slow extension must not wait for the reply to an earlier one, or its lease could expire meanwhile.
// Up to maxLanes batches can be in flight, so one starts every timeout/maxLanes. No batch is answered
// here, so the last iteration finds all lanes in use.
func TestSlowBatchesAreSpreadOverTheShortestTimeout(t *testing.T) {
	const gap = time.Second
	m := newManualMaster()
	sendExtensions := func() {
		m.send(Request{Op: OpExtend, Slow: true, Timeout: maxLanes * gap})
		m.send(Request{Op: OpExtend, Slow: true, Timeout: time.Hour})
	}

	sendExtensions()
	require.Len(t, m.ready, 1, "the first batch starts at once")

	for started := 1; started <= maxLanes; started++ {
		m.ready[started-1].Take()
		sendExtensions()

		m.clock.Advance(gap - time.Nanosecond)
		require.Len(t, m.ready, started, "the next batch must wait for the whole gap")

		m.clock.Advance(time.Nanosecond)
		require.Len(t, m.ready, min(started+1, maxLanes), "the next batch must start if a lane is free")
	}
}

func TestGatherReturnsAtTheLastReplyOrTheTimeout(t *testing.T) {
	const timeout = 2500 * time.Millisecond // request i gets its reply after i+1 seconds
	tests := []struct {
		name         string
		requests     int
		wantAnswered int
		wantDuration time.Duration
	}{
		{name: "no request", requests: 0, wantAnswered: 0, wantDuration: 0},
		{name: "one request", requests: 1, wantAnswered: 1, wantDuration: time.Second},
		{name: "two requests", requests: 2, wantAnswered: 2, wantDuration: 2 * time.Second},
		{name: "the third reply is late", requests: 3, wantAnswered: 2, wantDuration: timeout},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				masters := NewMasters(nil, clock.Runtime())
				began := time.Now()

				replies := masters.Gather(t.Context(), timeout, tt.requests, func(i int, to Receiver) {
					time.AfterFunc(time.Duration(i+1)*time.Second, func() { to.Receive(0, Reply{Status: Done}) })
				})

				assert.Equal(t, tt.wantDuration, time.Since(began))
				require.Len(t, replies, tt.requests)
				for _, answered := range replies[:tt.wantAnswered] {
					assert.NoError(t, answered.Err)
				}
				for _, late := range replies[tt.wantAnswered:] {
					assert.ErrorIs(t, late.Err, os.ErrDeadlineExceeded)
				}
			})
		})
	}
}

// firstBatch queues n copies of r, each for another lock, and returns the first batch.
func firstBatch(n int, r Request) []Call {
	m := newManualMaster()
	r.Timeout = time.Second
	for i := range n {
		r.Name = strconv.Itoa(i)
		m.send(r)
	}
	batch, _ := m.ready[0].Take()
	return batch
}

// assertSplitByCost splits a batch into script calls. It checks the size of the first, and that no
// request is lost or reordered.
func assertSplitByCost(t *testing.T, batch []Call, wantFirst int) {
	t.Helper()
	parts := splitByCost(batch)
	assert.Len(t, parts[0], wantFirst, "requests in the first script call")
	assert.Equal(t, namesIn(batch), namesIn(slices.Concat(parts...)), "requests in all script calls")
}

func TestRemoveKeepsTheOtherCallsInOrder(t *testing.T) {
	for _, n := range []int{10, 4 * maxBatch} { // moves the back of a short queue, and the front of a long one
		var q queue
		for i := range n {
			q.waiting = append(q.waiting, Call{deadline: time.Duration(i)})
		}
		want := slices.Concat(q.waiting[:2], q.waiting[7:])

		q.remove(2, 7)

		assert.Equal(t, want, q.waiting)
	}
}

func TestSteadyBacklogStaysInOrderAndMakesNoGarbage(t *testing.T) {
	const backlog = 4 * maxBatch
	var q queue
	var pushed time.Duration
	flow := func() {
		for range 20 * backlog {
			q.push(Call{deadline: pushed})
			pushed++
			if len(q.waiting) == backlog+maxBatch {
				q.remove(0, maxBatch)
			}
		}
	}

	assert.Zero(t, testing.AllocsPerRun(3, flow))

	require.Len(t, q.waiting, backlog)
	for i, call := range q.waiting {
		require.Equal(t, pushed-backlog+time.Duration(i), call.deadline)
	}
}

func TestFailureStreakCountsOverlappingBatchesOnce(t *testing.T) {
	var s failureStreak

	s.add(10, 500)
	s.add(20, 510)
	assert.EqualValues(t, 1, s.length.Load())

	s.add(500, 1000)
	assert.EqualValues(t, 2, s.length.Load())
}
