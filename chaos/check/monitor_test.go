package check

import (
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

const ms = time.Millisecond

// observeRound has the monitor see a request to each master, and their replies, each after a millisecond.
func observeRound(m *LeaseMonitor, c *clock.Virtual, r *transport.Request, replies ...transport.Reply) {
	for range replies {
		m.Sent(r)
	}
	for _, reply := range replies {
		c.Advance(ms)
		m.Replied(r, reply)
	}
}

func TestLeaseMonitorCountsMajorities(t *testing.T) {
	yes, no, silent := transport.Reply{}, transport.Reply{Status: transport.Gone}, transport.Reply{Err: os.ErrDeadlineExceeded}
	type replies = []transport.Reply
	for _, test := range []struct {
		name    string
		acquire replies
		extend  replies
		left    time.Duration // of a validity of 100 ms, less 1 ms for each reply since the request, and for 3 others
	}{
		{"a majority, counted from before the request", replies{yes, yes, yes}, nil, 94 * ms},
		{"no majority", replies{yes, yes, silent, no}, nil, 0},
		{"an extension counts from its own request", replies{yes, yes, yes}, replies{yes, yes, yes}, 97 * ms},
		{"one by a minority does not count", replies{yes, yes, yes}, replies{yes, silent, silent, yes}, 90 * ms},
		{"a majority that does not know the key ends it", replies{yes, yes, yes}, replies{no, no, no}, 0},
		{"a minority that does not know the key does not", replies{yes, yes, yes}, replies{no, no, silent}, 91 * ms},
		{"a revoked lease stays revoked", replies{yes, yes, yes}, replies{no, no, no, no, yes}, 0},
	} {
		c := clock.NewVirtual(time.Now())
		m := &LeaseMonitor{Quorum: 3, Clock: c, Validity: 100 * ms}
		observeRound(m, c, &transport.Request{Op: transport.OpAcquire, Value: "first"}, yes, yes, yes, yes, yes)
		observeRound(m, c, &transport.Request{Op: transport.OpAcquire, Value: "second"}, test.acquire...)
		observeRound(m, c, &transport.Request{Op: transport.OpExtend, Value: "first"}, yes, yes, yes) // of another attempt: it says nothing
		if test.extend != nil {
			observeRound(m, c, &transport.Request{Op: transport.OpExtend, Value: "second"}, test.extend...)
		}
		if got := max(m.Left(), 0); got != test.left {
			t.Errorf("%s: %v left, want %v", test.name, got, test.left)
		}
	}
}

// A slow master takes a request when the client has long made the next attempt.
func TestLeaseMonitorIgnoresLateRequestsOfOldAttempts(t *testing.T) {
	c := clock.NewVirtual(time.Now())
	m := &LeaseMonitor{Quorum: 2, Clock: c, Validity: 100 * ms}
	old := &transport.Request{Op: transport.OpAcquire, Value: "first"}
	observeRound(m, c, old, transport.Reply{Status: transport.Held})
	observeRound(m, c, &transport.Request{Op: transport.OpAcquire, Value: "second"}, transport.Reply{}, transport.Reply{})
	observeRound(m, c, old, transport.Reply{})
	if got := m.Left(); got != 97*ms {
		t.Errorf("%v left of the last attempt, want 97ms", got)
	}
}

func TestLeaseMonitorRemembersALimitedNumberOfAttempts(t *testing.T) {
	c := clock.NewVirtual(time.Now())
	m := &LeaseMonitor{Quorum: 1, Clock: c, Validity: 100 * ms}
	attempt := func(n int) *transport.Request {
		return &transport.Request{Op: transport.OpAcquire, Value: strconv.Itoa(n)}
	}
	const last = 3 * maxPrevious
	for n := range last + 1 {
		observeRound(m, c, attempt(n), transport.Reply{})
	}
	m.Sent(attempt(last - maxPrevious))
	if got := m.Left(); got != 99*ms {
		t.Errorf("%v left after a late request, want 99ms", got)
	}
	m.Sent(attempt(0))
	if got := m.Left(); got > 0 {
		t.Errorf("%v left, want the oldest value to count as a new attempt", got)
	}
}

func TestLeaseMonitorCountsEachRoundFromItsFirstRequest(t *testing.T) {
	c := clock.NewVirtual(time.Now())
	m := &LeaseMonitor{Quorum: 2, Clock: c, Validity: 100 * ms}
	acquire := &transport.Request{Op: transport.OpAcquire, Value: "own"}
	slow := &transport.Request{Op: transport.OpExtend, Value: "own"}
	fast := &transport.Request{Op: transport.OpExtend, Value: "own"}
	foreign := &transport.Request{Op: transport.OpExtend, Value: "foreign"}
	for i, step := range []struct {
		request *transport.Request // one master grants it after a millisecond
		left    time.Duration
	}{
		{acquire, 0},
		{acquire, 98 * ms},
		{slow, 97 * ms},
		{fast, 96 * ms},
		{fast, 98 * ms},
		{slow, 97 * ms}, // an older round does not shorten the lease
		{foreign, 96 * ms},
		{foreign, 95 * ms},
	} {
		observeRound(m, c, step.request, transport.Reply{})
		if got := max(m.Left(), 0); got != step.left {
			t.Errorf("step %d: %v left, want %v", i, got, step.left)
		}
	}
}

func TestRoundChangesTheBoundAccordingToItsOperation(t *testing.T) {
	granted := LeaseBound{Granted: ms, Until: 50 * ms}
	for name, test := range map[string]struct {
		op          transport.Op
		status      transport.Status
		bound, want LeaseBound
	}{
		"a grant":      {transport.OpAcquire, transport.Done, LeaseBound{}, LeaseBound{Granted: 2 * ms, Until: 100 * ms}},
		"a refusal":    {transport.OpAcquire, transport.Held, LeaseBound{}, LeaseBound{}},
		"an extension": {transport.OpExtend, transport.Done, granted, LeaseBound{Granted: ms, Until: 100 * ms}},
		"a release":    {transport.OpRelease, transport.Done, granted, granted},
	} {
		c := clock.NewVirtual(time.Now())
		round := test.bound.Ask(test.op, 2, c, 100*ms)
		for range 3 {
			c.Advance(ms)
			round.Count(transport.Reply{Status: test.status})
		}
		if test.bound != test.want {
			t.Errorf("%s: %+v, want %+v", name, test.bound, test.want)
		}
	}
}
