package check

import (
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

const ms = time.Millisecond

// These are a master's possible replies.
var (
	yes     = transport.Reply{}
	held    = transport.Reply{Status: transport.Held}
	gone    = transport.Reply{Status: transport.Gone}
	timeout = transport.Reply{Err: os.ErrDeadlineExceeded}
)

// acquisition and extension return a new request. The value identifies the attempt.
func acquisition(value string) *transport.Request {
	return &transport.Request{Op: transport.OpAcquire, Value: value}
}

func extension(value string) *transport.Request {
	return &transport.Request{Op: transport.OpExtend, Value: value}
}

// newMonitor returns a monitor on a virtual clock, for leases that are valid for 100 ms.
func newMonitor(quorum int) *LeaseMonitor {
	return &LeaseMonitor{Quorum: quorum, Clock: clock.NewVirtual(time.Now()), Validity: 100 * ms}
}

// observeRound shows the monitor a request to several masters, and then their replies. Each reply
// takes 1 ms, so a lease has 100 ms left, minus 1 ms for every reply since its request.
func observeRound(monitor *LeaseMonitor, request *transport.Request, replies ...transport.Reply) {
	for range replies {
		monitor.Sent(request)
	}
	for _, reply := range replies {
		monitor.Clock.(*clock.Virtual).Advance(ms)
		monitor.Replied(request, reply)
	}
}

func TestLeaseMonitorCountsMajorities(t *testing.T) {
	type replies = []transport.Reply
	tests := []struct {
		name     string
		acquire  replies
		extend   replies
		wantLeft time.Duration
	}{
		{
			name:     "a grant counts from its request",
			acquire:  replies{yes, yes, yes},
			wantLeft: 94 * ms,
		},
		{
			name:     "no majority",
			acquire:  replies{yes, yes, timeout, gone},
			wantLeft: 0,
		},
		{
			name:     "an extension counts from its own request",
			acquire:  replies{yes, yes, yes},
			extend:   replies{yes, yes, yes},
			wantLeft: 97 * ms,
		},
		{
			name:     "an extension by a minority does not count",
			acquire:  replies{yes, yes, yes},
			extend:   replies{yes, timeout, timeout, yes},
			wantLeft: 90 * ms,
		},
		{
			name:     "a majority without the key revokes the lease",
			acquire:  replies{yes, yes, yes},
			extend:   replies{gone, gone, gone},
			wantLeft: 0,
		},
		{
			name:     "a minority without the key does not revoke it",
			acquire:  replies{yes, yes, yes},
			extend:   replies{gone, gone, timeout},
			wantLeft: 91 * ms,
		},
		{
			name:     "a revoked lease stays revoked",
			acquire:  replies{yes, yes, yes},
			extend:   replies{gone, gone, gone, gone, yes},
			wantLeft: 0,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			monitor := newMonitor(3)
			observeRound(monitor, acquisition("earlier"), yes, yes, yes, yes, yes)

			observeRound(monitor, acquisition("current"), tt.acquire...)
			observeRound(monitor, extension("earlier"), yes, yes, yes) // takes 3 ms, and must be ignored
			observeRound(monitor, extension("current"), tt.extend...)

			assert.Equal(t, tt.wantLeft, max(monitor.Left(), 0))
		})
	}
}

// A request can reach a slow master long after the client has made its next attempt.
func TestLeaseMonitorIgnoresLateRequestsOfOldAttempts(t *testing.T) {
	monitor := newMonitor(2)
	earlier := acquisition("earlier")
	observeRound(monitor, earlier, held)
	observeRound(monitor, acquisition("current"), yes, yes)

	observeRound(monitor, earlier, yes)

	assert.Equal(t, 97*ms, monitor.Left())
}

func TestLeaseMonitorRemembersALimitedNumberOfAttempts(t *testing.T) {
	const last = 3 * maxPrevious
	monitor := newMonitor(1)
	attempt := func(n int) *transport.Request { return acquisition(strconv.Itoa(n)) }
	for n := range last + 1 {
		observeRound(monitor, attempt(n), yes)
	}

	monitor.Sent(attempt(last - maxPrevious))
	assert.Equal(t, 99*ms, monitor.Left(), "a late request of a recent attempt must be ignored")

	monitor.Sent(attempt(0))
	assert.LessOrEqual(t, monitor.Left(), time.Duration(0), "the oldest value must count as a new attempt")
}

func TestLeaseMonitorCountsEachRoundFromItsFirstRequest(t *testing.T) {
	monitor := newMonitor(2)
	acquire := acquisition("own")
	slow, fast, foreign := extension("own"), extension("own"), extension("foreign")
	steps := []struct {
		name     string
		request  *transport.Request // granted by one more master
		wantLeft time.Duration
	}{
		{name: "the acquisition begins", request: acquire, wantLeft: 0},
		{name: "the acquisition reaches a quorum", request: acquire, wantLeft: 98 * ms},
		{name: "a slow extension begins", request: slow, wantLeft: 97 * ms},
		{name: "a fast extension begins", request: fast, wantLeft: 96 * ms},
		{name: "the fast extension reaches a quorum", request: fast, wantLeft: 98 * ms},
		{name: "the slow extension does not shorten the lease", request: slow, wantLeft: 97 * ms},
		{name: "another attempt's extension begins", request: foreign, wantLeft: 96 * ms},
		{name: "that extension reaches a quorum", request: foreign, wantLeft: 95 * ms},
	}

	for _, step := range steps {
		observeRound(monitor, step.request, yes)

		assert.Equal(t, step.wantLeft, max(monitor.Left(), 0), step.name)
	}
}

func TestRoundChangesTheBoundAccordingToItsOperation(t *testing.T) {
	const masters, quorum = 3, 2
	granted := LeaseBound{Granted: ms, Until: 50 * ms}

	tests := []struct {
		name   string
		op     transport.Op
		status transport.Status // of every reply
		before LeaseBound
		want   LeaseBound
	}{
		{
			name:   "a grant",
			op:     transport.OpAcquire,
			status: transport.Done,
			before: LeaseBound{},
			want:   LeaseBound{Granted: 2 * ms, Until: 100 * ms},
		},
		{name: "a refusal", op: transport.OpAcquire, status: transport.Held, before: LeaseBound{}, want: LeaseBound{}},
		{
			name:   "an extension",
			op:     transport.OpExtend,
			status: transport.Done,
			before: granted,
			want:   LeaseBound{Granted: ms, Until: 100 * ms},
		},
		{name: "a release", op: transport.OpRelease, status: transport.Done, before: granted, want: granted},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			virtual := clock.NewVirtual(time.Now())
			bound := tt.before

			round := bound.Ask(tt.op, quorum, virtual, 100*ms)
			for range masters {
				virtual.Advance(ms)
				round.Count(transport.Reply{Status: tt.status})
			}

			assert.Equal(t, tt.want, bound)
		})
	}
}
