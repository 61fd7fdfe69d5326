package transport

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/clock"
)

// A manualMaster only notes the queues that it must serve. The test takes their batches.
type manualMaster struct {
	*Masters
	clock   *clock.Virtual
	ready   []Queue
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

func (m *manualMaster) send(r Request) {
	m.Send(&r, receiverFunc(func(reply Reply) { m.replies[r.Name] = reply }))
}

func namesIn(batch []Call) (names []string) {
	for _, call := range batch {
		names = append(names, call.Name)
	}
	return names
}

func TestTakeLeavesOutCallsThatHaveTimedOut(t *testing.T) {
	m := newManualMaster()
	m.send(Request{Name: "long", Timeout: 3 * time.Second})
	m.send(Request{Name: "passed", Timeout: time.Second})
	m.send(Request{Name: "short", Timeout: time.Second + 1})
	m.clock.Advance(time.Second)
	batch, timeout := m.ready[0].Take()
	if !slices.Equal(namesIn(batch), []string{"long", "short"}) || timeout != 2*time.Second {
		t.Errorf("the master gets %v for %q", timeout, namesIn(batch))
	}
	if len(m.replies) != 1 || !errors.Is(m.replies["passed"].Err, os.ErrDeadlineExceeded) {
		t.Errorf("the replies are %+v, want one timeout", m.replies)
	}
}

func TestSendFailsTheOldCallsOfAStalledMaster(t *testing.T) {
	m := newManualMaster()
	for _, name := range []string{"first", "second", "third"} {
		m.send(Request{Name: name, Timeout: 3 * time.Second})
		m.clock.Advance(2 * time.Second)
	}
	if len(m.replies) != 1 || !errors.Is(m.replies["first"].Err, os.ErrDeadlineExceeded) {
		t.Errorf("the replies are %+v, want a timeout of the first call", m.replies)
	}
}

func TestSendAnswersGoneOnceUnlessIsTrue(t *testing.T) {
	m, released := newManualMaster(), new(atomic.Bool)
	m.send(Request{Name: "before", Timeout: time.Second, Unless: released})
	released.Store(true)
	m.send(Request{Name: "after", Timeout: time.Second, Unless: released})
	if batch, _ := m.ready[0].Take(); !slices.Equal(namesIn(batch), []string{"before"}) || m.replies["after"].Status != Gone {
		t.Errorf("the master gets %q, and the replies are %+v", namesIn(batch), m.replies)
	}
}

func TestBatchAndScriptCallAreBoundedByTheirCost(t *testing.T) {
	const calls = maxBatch + 10
	for kind, want := range map[Kind]int{
		{}: 256, {Shared: true}: 52, {Slots: 4}: 128, {Slots: 250}: 5, {Slots: 250, OnlySlot: true}: 256,
	} {
		for _, slow := range []bool{false, true} {
			m := newManualMaster()
			for i := range calls {
				m.send(Request{Name: strconv.Itoa(i), Kind: kind, Slow: slow, Timeout: time.Second})
			}
			batch, _ := m.ready[0].Take()
			parts := splitByCost(batch)
			if slow && len(batch) != calls || !slow && len(batch) != want || len(parts[0]) != want || kind.PerBatch() != want {
				t.Errorf("%+v, slow %t: a batch has %d calls, a script call %d, and PerBatch is %d, want %d",
					kind, slow, len(batch), len(parts[0]), kind.PerBatch(), want)
			}
			if !slices.Equal(namesIn(slices.Concat(parts...)), namesIn(batch)) {
				t.Errorf("%+v: the script calls do not have the calls of the batch", kind)
			}
		}
	}
}

func TestSettleLearnsTheLatencyAndTheTimeOfAMaster(t *testing.T) {
	const roundTrip, shown = 3 * time.Millisecond, 5_000_000_000
	m := newManualMaster()
	m.send(Request{Name: "a", Op: OpRelease, Timeout: time.Second})
	m.send(Request{Name: "b", Op: OpAcquire, Timeout: time.Second})
	batch, _ := m.ready[0].Take()
	batch[1].Reply.Time = shown
	m.clock.Advance(roundTrip)
	if m.ready[0].Settle(); m.Latency(0) != roundTrip || m.Time(m.clock.Now()) != shown {
		t.Errorf("the latency is %v, and the time is %d", m.Latency(0), m.Time(m.clock.Now()))
	}

	m.send(Request{Name: "c", Timeout: time.Second})
	batch, _ = m.ready[0].Take()
	batch[0].Reply.Err = errNotSent
	m.clock.Advance(roundTrip)
	if m.ready[0].Settle(); m.Latency(0) != 0 {
		t.Errorf("the latency after a failure is %v", m.Latency(0))
	}
}

func TestSlowRequestsAndLooksDoNotDelayOthers(t *testing.T) {
	m := newManualMaster()
	for range 2 {
		m.send(Request{Name: "slow", Op: OpExtend, Slow: true, Timeout: time.Second})
		m.send(Request{Name: "look", Op: OpLook, Timeout: time.Second})
		m.send(Request{Name: "other", Timeout: time.Second})
	}
	if len(m.ready) != 3 {
		t.Fatalf("the master has %d queues, want 3", len(m.ready))
	}
	for i, name := range []string{"slow", "look", "other"} {
		if batch, _ := m.ready[i].Take(); !slices.Equal(namesIn(batch), []string{name, name}) {
			t.Errorf("queue %d has %q, want %q twice", i, namesIn(batch), name)
		}
	}
}

// A slow extension must not wait for the reply to an earlier one, or its lease could end meanwhile.
func TestSlowBatchesAreSpreadOverTheShortestTimeout(t *testing.T) {
	const gap = time.Second
	m := newManualMaster()
	for lane := range maxLanes + 1 {
		for _, timeout := range []time.Duration{maxLanes * gap, time.Hour} {
			m.send(Request{Op: OpExtend, Slow: true, Timeout: timeout})
		}
		if lane > 0 {
			if m.clock.Advance(gap - 1); len(m.ready) != lane {
				t.Fatalf("batch %d starts too early", lane)
			}
			m.clock.Advance(1)
		}
		if want := min(lane+1, maxLanes); len(m.ready) != want {
			t.Fatalf("%d batches have started, want %d", len(m.ready), want)
		}
		if lane < maxLanes {
			m.ready[lane].Take()
		}
	}
}

func TestObserveReportsEachCallBeforeAndAfterTheMaster(t *testing.T) {
	m := newManualMaster()
	var events []string
	note := func(event string) func(*Call) {
		return func(call *Call) { events = append(events, event+call.Name) }
	}
	m.Masters = NewMasters([]Master{Observe(m, note("sent "), note("replied "))}, m.clock)
	m.send(Request{Name: "a", Timeout: time.Second})
	m.send(Request{Name: "b", Op: OpLook, Timeout: time.Second})
	for _, q := range m.ready {
		q.Take()
		q.Settle()
	}
	if want := []string{"sent a", "replied a", "sent b", "replied b"}; !slices.Equal(events, want) || len(m.replies) != 2 {
		t.Errorf("got %q and %d replies, want %q", events, len(m.replies), want)
	}
}

func TestGatherEndsWithTheLastReplyOrTheTimeout(t *testing.T) {
	const timeout = 2500 * time.Millisecond // request i gets its reply after i+1 seconds
	for n, want := range []time.Duration{0, time.Second, 2 * time.Second, timeout} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			replies := NewMasters(nil, clock.Runtime()).Gather(t.Context(), timeout, n, func(i int, to Receiver) {
				time.AfterFunc(time.Duration(i+1)*time.Second, func() { to.Receive(0, Reply{}) })
			})
			if took := time.Since(began); took != want {
				t.Errorf("%d requests take %v, want %v", n, took, want)
			}
			for i, reply := range replies {
				if errors.Is(reply.Err, os.ErrDeadlineExceeded) != (i == 2) {
					t.Errorf("request %d of %d has the error %v", i, n, reply.Err)
				}
			}
		})
	}
}
