package check

import (
	"cmp"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
)

// Progress.UntilFailure looks for a client that has waited too long for the lock. It truncates the
// history there, and appends the failure as the last event. In these tests, that client is always
// client 2. The histories are written in English, and each delay counts from the previous event.

type progressCase struct {
	name   string
	events string        // see parseEvents
	wantAt time.Duration // when client 2 has waited too long, or never
}

const (
	ttl        = 3 * time.Second
	slack      = time.Second // how long a waiter may take to notice a free lock
	maxBackoff = 250 * ms    // the longest wait between two attempts
	endOfRun   = time.Minute // later than every event and limit

	fastRoundTrip = ms
	slowRoundTrip = 100 * ms

	never        = -1
	client2Waits = "client 1 acquires, client 2 asks"
)

// sixReads makes client 1 release the lock and reacquire it as a reader, six times.
var sixReads = strings.Repeat(
	", after 2s client 1 releases, client 1 asks as a reader, client 1 acquires as a reader", 6)

// A waiter must acquire a free lock within 1 s. A fault of any client, or a lost quorum, adds one
// TTL, because it may have left keys behind. No limit applies while the waiter itself has a fault,
// or while two masters are down, which leaves no quorum.
func TestProgressReportsAnIdleLock(t *testing.T) {
	const slotsFull = "client 1 acquires in slot 0, client 3 acquires in slot 1, client 2 asks in slot 0"
	runProgressCases(t, chaos.Idle, []progressCase{
		{
			name:   "lock stays held",
			events: client2Waits,
			wantAt: never,
		},
		{
			name:   "holder releases",
			events: client2Waits + ", after 5s client 1 releases",
			wantAt: 5*time.Second + slack,
		},
		{
			name:   "acquired just in time",
			events: client2Waits + ", after 5s client 1 releases, after 1s client 2 acquires",
			wantAt: never,
		},
		{
			name:   "acquired just too late",
			events: "client 2 asks, after 1s1ns client 2 acquires",
			wantAt: slack,
		},
		{
			name:   "earliest waiter is reported",
			events: "after 5s client 2 asks, after 500ms client 3 asks",
			wantAt: 5*time.Second + slack,
		},
		{
			name:   "no client is waiting",
			events: "client 2 asks, client 2 acquires, client 2 releases",
			wantAt: never,
		},
		{
			name:   "waiter gives up",
			events: "client 2 asks, client 2 gives up",
			wantAt: never,
		},

		{
			name:   "holder dies",
			events: client2Waits + ", after 5s client 1 dies",
			wantAt: 5*time.Second + ttl + slack,
		},
		{
			name:   "holder pauses",
			events: client2Waits + ", after 5s client 1 pauses",
			wantAt: 5*time.Second + ttl + slack,
		},
		{
			name:   "waiter dies",
			events: client2Waits + ", client 2 dies, after 5s client 1 releases",
			wantAt: never,
		},
		{
			name:   "waiter resumes",
			events: "client 2 asks, client 2 pauses, after 9s client 2 resumes",
			wantAt: 9*time.Second + ttl + slack,
		},
		{
			name:   "waiter recovers from one of two faults",
			events: "client 2 asks, client 2 pauses, client 2 pauses, after 9s client 2 resumes",
			wantAt: never,
		},
		{
			name:   "bystander pauses",
			events: "client 2 asks, after 500ms client 3 pauses",
			wantAt: 500*ms + ttl + slack,
		},
		{
			name:   "earlier waiter pauses",
			events: "client 3 asks, client 2 asks, client 3 pauses",
			wantAt: ttl + slack,
		},

		{
			name:   "one master is down",
			events: "client 2 asks, master A pauses",
			wantAt: slack,
		},
		{
			name:   "one master goes down later",
			events: "client 2 asks, after 500ms master A pauses",
			wantAt: slack,
		},
		{
			name:   "one master has two faults",
			events: "client 2 asks, master A pauses, master A pauses",
			wantAt: slack,
		},
		{
			name:   "quorum is restored",
			events: "client 2 asks, master A pauses, master B pauses, after 9s master B resumes",
			wantAt: 9*time.Second + ttl + slack,
		},
		{
			// A still has one fault and B is down, so the quorum is never restored.
			name:   "master recovers from one of two faults",
			events: "client 2 asks, master A pauses, master A pauses, master B pauses, after 9s master A resumes",
			wantAt: never,
		},

		{
			name:   "all slots are held",
			events: slotsFull,
			wantAt: never,
		},
		{
			name:   "one slot is free",
			events: "client 1 acquires in slot 0, client 2 asks in slot 0",
			wantAt: slack,
		},
		{
			name:   "first freed slot counts",
			events: slotsFull + ", after 5s client 3 releases in slot 1, after 500ms client 1 releases in slot 0",
			wantAt: 5*time.Second + slack,
		},
	})
}

// Clients that asked more than 1 s after a waiter may overtake it at most five times. Grants less
// than 25 ms apart count as one.
func TestProgressReportsAStarvedWaiter(t *testing.T) {
	// overtake makes client 1 release and reacquire the lock n times, at the given interval.
	overtake := func(n int, interval string) string {
		return strings.Repeat(", after "+interval+" client 1 releases, client 1 asks, client 1 acquires", n)
	}
	// The first of these six comes after exactly 1 s. If client 2's wait has just started or
	// restarted, that is too early to count, and the other five are allowed.
	sixOvertakesFrom1s := overtake(1, "1s") + overtake(5, "2s")
	const sixOvertakesTake = time.Second + 5*(2*time.Second)

	runProgressCases(t, chaos.PassedOver, []progressCase{
		{
			name:   "overtaken five times",
			events: client2Waits + overtake(5, "2s"),
			wantAt: never,
		},
		{
			name:   "overtaken six times",
			events: client2Waits + overtake(6, "2s"),
			wantAt: 6 * (2 * time.Second),
		},
		{
			name:   "writer overtaken by readers",
			events: client2Waits + sixReads,
			wantAt: 6 * (2 * time.Second),
		},
		{
			name:   "reader overtaken by writers",
			events: "client 1 acquires, client 2 asks as a reader" + overtake(6, "2s"),
			wantAt: 6 * (2 * time.Second),
		},

		{
			name:   "burst of grants",
			events: client2Waits + overtake(1, "2s") + overtake(20, "1ms"),
			wantAt: never,
		},
		{
			name:   "grants just under 25ms apart",
			events: client2Waits + overtake(5, "2s") + overtake(1, "24.999ms"),
			wantAt: never,
		},
		{
			name:   "grants 25ms apart",
			events: client2Waits + overtake(1, "2s") + overtake(5, "25ms"),
			wantAt: 2*time.Second + 5*25*ms,
		},

		{
			// The sixth grant goes to client 3, which did not ask later, and so overtakes no waiter.
			name: "rival asked at the same time",
			events: client2Waits + ", client 3 asks" + overtake(5, "2s") +
				", after 2s client 1 releases, client 3 acquires",
			wantAt: never,
		},
		{
			name:   "rival asked 1s later",
			events: client2Waits + sixOvertakesFrom1s,
			wantAt: never,
		},
		{
			name:   "rival asked just over 1s later",
			events: client2Waits + overtake(1, "1s1ns") + overtake(5, "2s"),
			wantAt: time.Second + time.Nanosecond + 5*(2*time.Second),
		},

		{
			name:   "waiter is paused",
			events: client2Waits + ", client 2 pauses" + overtake(6, "2s"),
			wantAt: never,
		},
		{
			name:   "waiter resumes afterward",
			events: client2Waits + ", client 2 pauses" + overtake(6, "2s") + ", client 2 resumes",
			wantAt: never,
		},
		{
			name:   "resuming restarts the wait",
			events: client2Waits + ", client 2 pauses, after 5s client 2 resumes" + sixOvertakesFrom1s,
			wantAt: never,
		},
		{
			name:   "restored quorum restarts the wait",
			events: client2Waits + ", master A pauses, master B pauses, after 5s master B resumes" + sixOvertakesFrom1s,
			wantAt: never,
		},
		{
			name:   "one failed master does not restart the wait",
			events: client2Waits + ", after 5s master A pauses" + sixOvertakesFrom1s,
			wantAt: 5*time.Second + sixOvertakesTake,
		},
	})
}

// A reader must join other readers within one TTL plus 1 s, unless a writer is waiting or a master
// is down.
func TestProgressReportsABlockedReader(t *testing.T) {
	const readers = "client 1 acquires as a reader, client 2 asks as a reader"
	runProgressCases(t, chaos.KeptOut, []progressCase{
		{
			name:   "reader holds the lock",
			events: readers,
			wantAt: ttl + slack,
		},
		{
			name:   "reader acquires it later",
			events: "client 2 asks as a reader, after 500ms client 1 acquires as a reader",
			wantAt: 500*ms + ttl + slack,
		},
		{
			// Each release leaves no reader to join, so the limit counts from the last grant.
			name:   "reader keeps reacquiring it",
			events: readers + sixReads,
			wantAt: 6*(2*time.Second) + ttl + slack,
		},
		{
			name:   "third reader is waiting",
			events: readers + ", after 2s client 3 asks as a reader",
			wantAt: ttl + slack,
		},
		{
			name:   "writer holds the lock",
			events: "client 1 acquires, client 2 asks as a reader",
			wantAt: never,
		},
		{
			name:   "writer is waiting",
			events: readers + ", client 3 asks",
			wantAt: never,
		},
		{
			name:   "waiting writer dies",
			events: readers + ", client 3 asks, after 5s client 3 dies",
			wantAt: 5*time.Second + 2*ttl + slack, // a client fault adds one TTL
		},
		{
			name:   "master recovers",
			events: readers + ", master A pauses, after 9s master A resumes",
			wantAt: 9*time.Second + ttl + slack,
		},
	})
}

// Once a dead leader's lease expires, a standby has 260 ms to take over, which is the maximum
// backoff plus 10 round trips. It has 1 s if another standby has also failed.
func TestProgressReportsAMissingLeader(t *testing.T) {
	runProgressCases(t, chaos.Leaderless, []progressCase{
		{
			name:   "leader dies",
			events: client2Waits + ", after 5s client 1 dies",
			wantAt: 5*time.Second + ttl + maxBackoff + 10*fastRoundTrip,
		},
		{
			name:   "leader and standby die",
			events: client2Waits + ", client 3 asks, after 5s client 1 dies, client 3 dies",
			wantAt: 5*time.Second + ttl + slack,
		},
	})
}

func TestProgressDerivesItsBoundsFromTheSettings(t *testing.T) {
	tests := []struct {
		name     string
		progress Progress
		events   string
		wantAt   time.Duration
	}{
		{
			name:     "free lock on a slow network",
			progress: Progress{RoundTrip: slowRoundTrip},
			events:   "client 2 asks",
			wantAt:   20 * slowRoundTrip,
		},
		{
			name:     "leader on a slow network",
			progress: Progress{RoundTrip: slowRoundTrip, Leaders: true},
			events:   "client 2 asks",
			wantAt:   maxBackoff + 10*slowRoundTrip,
		},
		{
			name:     "reader with a short lease",
			progress: Progress{TTL: 100 * ms},
			events:   "client 1 acquires as a reader, client 2 asks as a reader",
			wantAt:   2*time.Second + slack, // a dead writer can block readers for 2 s
		},
		{
			name:     "two spare masters",
			progress: Progress{Spare: 2},
			events:   "client 2 asks, master A pauses, master B pauses",
			wantAt:   slack,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			history := parseEvents(t, tt.events)

			got := tt.progress.UntilFailure(history, endOfRun)

			failure := got[len(got)-1]
			assert.Equal(t, tt.wantAt, failure.At, "history:\n%v", got)
		})
	}
}

func TestUntilFailureTruncatesWithoutModifyingItsInput(t *testing.T) {
	const events = "client 2 asks, after 5s client 2 acquires" // the lock may stay idle for only 1 s
	history := parseEvents(t, events)
	var progress Progress

	// A run that ends at exactly 1 s has no failure, and has not reached the grant.
	atBound := progress.UntilFailure(history, slack)
	assert.Equal(t, history[:1], atBound)

	// A moment later, the failure takes the place of the grant, but only in the result.
	pastBound := progress.UntilFailure(history, slack+time.Nanosecond)
	require.Len(t, pastBound, 2)
	assert.Equal(t, chaos.Idle, pastBound[1].Kind)

	assert.Equal(t, parseEvents(t, events), history, "UntilFailure modified its input")
}

// runProgressCases checks when each history fails with the given kind of failure. The quorum
// survives the loss of one master.
func runProgressCases(t *testing.T, kind chaos.Kind, tests []progressCase) {
	t.Helper()
	progress := Progress{TTL: ttl, RoundTrip: fastRoundTrip, Spare: 1, Leaders: kind == chaos.Leaderless}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			history := parseEvents(t, tt.events)

			got := progress.UntilFailure(history, endOfRun)

			if tt.wantAt == never {
				assert.Equal(t, history, got)
				return
			}
			failure := got[len(got)-1]
			require.Equal(t, kind, failure.Kind, "history:\n%v", got)
			assert.Equal(t, tt.wantAt, failure.At, "history:\n%v", got)
			assert.Equal(t, "2", failure.Actor, "history:\n%v", got)
		})
	}
}

var eventPattern = regexp.MustCompile(`^` +
	`(?:after (\S+) )?` + // the delay, if any
	`(?:client|master) (\w) ` + // the actor
	`(gives up|\w+) ?` + // the verb
	`(.*)$`) // the share, if any

// parseEvents parses a history such as "client 1 acquires, after 2s client 2 asks as a reader". An
// event without a delay happens at the same time as the previous one.
func parseEvents(t *testing.T, text string) (history chaos.History) {
	t.Helper()
	kinds := map[string]chaos.Kind{
		"asks":     chaos.Asked,
		"acquires": chaos.Acquired,
		"releases": chaos.Left,
		"gives up": chaos.GaveUp,
		"dies":     chaos.Died,
		"pauses":   chaos.Began,
		"resumes":  chaos.Ended,
	}
	shares := map[string]chaos.Share{
		"":            {}, // exclusive
		"as a reader": {Reader: true},
		"in slot 0":   {Limit: 2, Slot: 0},
		"in slot 1":   {Limit: 2, Slot: 1},
	}

	var now time.Duration
	for event := range strings.SplitSeq(text, ", ") {
		match := eventPattern.FindStringSubmatch(event)
		require.NotNil(t, match, "invalid event %q", event)
		after, actor, verb, share := match[1], match[2], match[3], match[4]
		delay, err := time.ParseDuration(cmp.Or(after, "0s"))
		require.NoError(t, err)
		require.Contains(t, kinds, verb)
		require.Contains(t, shares, share)

		now += delay
		history = append(history, chaos.Event{At: now, Actor: actor, Kind: kinds[verb], Share: shares[share]})
	}
	return history
}
