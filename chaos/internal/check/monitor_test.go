package check

import (
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// A LeaseMonitor watches a client's requests and replies, and computes how long the client may
// still rely on its lock. A round is one request that is sent to several masters. If a quorum
// grants it, the lease counts from the start of that round.
//
// Only replies advance the clock in these tests. So "validity - 3*replyTime" means that three
// replies have arrived since the start of the round that the lease counts from.

const (
	ms = time.Millisecond

	validity  = 100 * ms // of every lease in this file
	replyTime = ms       // how far the clock advances before each reply
)

// These are a master's possible replies.
var (
	done    = transport.Reply{Status: transport.Done} // granted or extended
	held    = transport.Reply{Status: transport.Held} // another client has the key
	gone    = transport.Reply{Status: transport.Gone} // the client's key no longer exists
	timeout = transport.Reply{Err: os.ErrDeadlineExceeded}
)

// acquisition and extension return a new request. The value identifies the attempt.
func acquisition(value string) *transport.Request {
	return &transport.Request{Op: transport.OpAcquire, Value: value}
}

func extension(value string) *transport.Request {
	return &transport.Request{Op: transport.OpExtend, Value: value}
}

// newMonitor returns a monitor on a virtual clock.
func newMonitor(quorum int) *LeaseMonitor {
	return &LeaseMonitor{Quorum: quorum, Clock: clock.NewVirtual(time.Now()), Validity: validity}
}

// observeRound shows the monitor a request to several masters, and then their replies. The replies
// arrive one after the other, so each of them uses up one replyTime of the lease.
func observeRound(monitor *LeaseMonitor, request *transport.Request, replies ...transport.Reply) {
	for range replies {
		monitor.Sent("A", request)
	}
	for _, reply := range replies {
		monitor.Clock.(*clock.Virtual).Advance(replyTime)
		monitor.Replied(request, reply)
	}
}

// Each case acquires a lock with a quorum of three, and may then extend it. In between, three
// masters extend an earlier attempt. The monitor must ignore those replies, but they take time.
func TestLeaseMonitorCountsMajorities(t *testing.T) {
	const (
		afterQuorum     = validity - 3*replyTime    // left when the third master has replied
		beforeExtension = afterQuorum - 3*replyTime // left after the three ignored replies
	)
	type replies = []transport.Reply
	tests := []struct {
		name     string
		acquire  replies
		extend   replies
		wantLeft time.Duration
	}{
		{
			name:     "a grant counts from its request",
			acquire:  replies{done, done, done},
			wantLeft: beforeExtension,
		},
		{
			name:     "no majority",
			acquire:  replies{done, done, timeout, gone},
			wantLeft: 0,
		},
		{
			name:     "an extension counts from its own request",
			acquire:  replies{done, done, done},
			extend:   replies{done, done, done},
			wantLeft: afterQuorum,
		},
		{
			name:     "an extension by a minority does not count",
			acquire:  replies{done, done, done},
			extend:   replies{done, timeout, timeout, done},
			wantLeft: beforeExtension - 4*replyTime,
		},
		{
			name:     "a majority without the key revokes the lease",
			acquire:  replies{done, done, done},
			extend:   replies{gone, gone, gone},
			wantLeft: 0,
		},
		{
			name:     "a minority without the key does not revoke it",
			acquire:  replies{done, done, done},
			extend:   replies{gone, gone, timeout},
			wantLeft: beforeExtension - 3*replyTime,
		},
		{
			name:     "a revoked lease stays revoked",
			acquire:  replies{done, done, done},
			extend:   replies{gone, gone, gone, gone, done},
			wantLeft: 0,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			const quorum = 3
			monitor := newMonitor(quorum)
			observeRound(monitor, acquisition("earlier"), done, done, done, done, done)

			observeRound(monitor, acquisition("current"), tt.acquire...)
			observeRound(monitor, extension("earlier"), done, done, done) // must be ignored
			observeRound(monitor, extension("current"), tt.extend...)

			assert.Equal(t, tt.wantLeft, max(monitor.Left(), 0))
		})
	}
}

// A request can reach a slow master long after the client has made its next attempt.
func TestLeaseMonitorIgnoresLateRequestsOfOldAttempts(t *testing.T) {
	const quorum = 2
	monitor := newMonitor(quorum)
	earlier := acquisition("earlier")
	observeRound(monitor, earlier, held)
	observeRound(monitor, acquisition("current"), done, done)

	observeRound(monitor, earlier, done)

	assert.Equal(t, validity-3*replyTime, monitor.Left(), "the lease must still count from the current attempt")
}

// The monitor ignores a request of an earlier attempt that it remembers. A forgotten attempt looks
// like a new one, which has no lease yet, so Left reveals which attempts the monitor remembers.
func TestLeaseMonitorRemembersALimitedNumberOfAttempts(t *testing.T) {
	const last = 3 * maxPrevious // far more attempts than the monitor tracks
	const quorum = 1
	monitor := newMonitor(quorum)
	attempt := func(n int) *transport.Request { return acquisition(strconv.Itoa(n)) }
	for n := range last + 1 {
		observeRound(monitor, attempt(n), done)
	}

	monitor.Sent("A", attempt(last-maxPrevious))
	assert.Equal(t, validity-replyTime, monitor.Left(), "a late request of a recent attempt must be ignored")

	monitor.Sent("A", attempt(0))
	assert.LessOrEqual(t, monitor.Left(), time.Duration(0), "the oldest value must count as a new attempt")
}

// The steps build on each other, and each adds one reply, so a request reaches its quorum the
// second time it appears. The slow extension starts before the fast one, but finishes after it.
func TestLeaseMonitorCountsEachRoundFromItsFirstRequest(t *testing.T) {
	const quorum = 2
	monitor := newMonitor(quorum)
	acquire := acquisition("own")
	slow, fast, foreign := extension("own"), extension("own"), extension("foreign")
	steps := []struct {
		name     string
		request  *transport.Request // granted by one more master
		wantLeft time.Duration
	}{
		{name: "the acquisition begins", request: acquire, wantLeft: 0},
		{name: "the acquisition reaches a quorum", request: acquire, wantLeft: validity - 2*replyTime},
		{name: "a slow extension begins", request: slow, wantLeft: validity - 3*replyTime},
		{name: "a fast extension begins", request: fast, wantLeft: validity - 4*replyTime},
		{name: "the fast extension reaches a quorum", request: fast, wantLeft: validity - 2*replyTime},
		{name: "the slow extension does not shorten the lease", request: slow, wantLeft: validity - 3*replyTime},
		{name: "another attempt's extension begins", request: foreign, wantLeft: validity - 4*replyTime},
		{name: "that extension reaches a quorum, but is ignored", request: foreign, wantLeft: validity - 5*replyTime},
	}

	for _, step := range steps {
		observeRound(monitor, step.request, done)

		assert.Equal(t, step.wantLeft, max(monitor.Left(), 0), step.name)
	}
}

// A LeaseBound records when a quorum first granted the lock, and until when it is valid. Each round
// starts at time 0, so a successful acquisition or extension is valid until validity.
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
			want:   LeaseBound{Granted: quorum * replyTime, Until: validity},
		},
		{name: "a refusal", op: transport.OpAcquire, status: transport.Held, before: LeaseBound{}, want: LeaseBound{}},
		{
			name:   "an extension",
			op:     transport.OpExtend,
			status: transport.Done,
			before: granted,
			want:   LeaseBound{Granted: ms, Until: validity},
		},
		{name: "a release", op: transport.OpRelease, status: transport.Done, before: granted, want: granted},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			virtual := clock.NewVirtual(time.Now())
			bound := tt.before

			round := bound.Ask(tt.op, quorum, virtual, validity)
			for range masters {
				virtual.Advance(replyTime)
				round.Count(transport.Reply{Status: tt.status})
			}

			assert.Equal(t, tt.want, bound)
		})
	}
}

func TestMonitorCountsTheVariantsOfAReadersRequestAsOneRound(t *testing.T) {
	m := newMonitor(2)
	plain, variant := acquisition("reader"), acquisition("reader")
	plain.Shared, variant.Shared, variant.MinUptime = true, true, time.Second

	m.Sent("B", variant)
	m.Sent("A", plain)
	m.Replied(plain, done)
	m.Replied(variant, done)

	assert.Equal(t, validity, m.Left())
}
