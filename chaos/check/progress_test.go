package check

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
)

// parseEvents parses comma-separated events of the form "DELAY ACTOR VERB [SHARE]", such as
// "2s 1 asks reader". DELAY is the time since the previous event. Clients are named by numbers, and
// masters by letters.
func parseEvents(t *testing.T, text string) (history chaos.History) {
	t.Helper()
	kinds := map[string]chaos.Kind{
		"asks": chaos.Asked, "gets": chaos.Acquired, "leaves": chaos.Left, "quits": chaos.GaveUp,
		"dies": chaos.Died, "stops": chaos.Began, "resumes": chaos.Ended,
	}
	shares := map[string]chaos.Share{"": {}, "reader": {Reader: true}, "slot0": {Limit: 2}, "slot1": {Limit: 2, Slot: 1}}

	var now time.Duration
	for event := range strings.SplitSeq(text, ",") {
		words := append(strings.Fields(event), "") // SHARE is optional
		actor, verb, share := words[1], words[2], words[3]
		delay, err := time.ParseDuration(words[0])
		require.NoError(t, err)
		require.Contains(t, kinds, verb)
		require.Contains(t, shares, share)

		now += delay
		history = append(history, chaos.Event{At: now, Actor: actor, Kind: kinds[verb], Share: shares[share]})
	}
	return history
}

type progressCase struct {
	name    string
	events  string        // see parseEvents
	failsAt time.Duration // when client 2 has waited too long, or never
}

const (
	never     = -1
	contended = "0 1 gets, 0 2 asks" // client 2 waits for client 1
)

// runProgressCases checks when each history fails with the given kind of failure. The TTL is 3 s,
// and the quorum survives the loss of one master.
func runProgressCases(t *testing.T, kind chaos.Kind, tests []progressCase) {
	progress := Progress{TTL: 3 * time.Second, RoundTrip: ms, Spare: 1, Leaders: kind == chaos.Leaderless}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			history := parseEvents(t, tt.events)

			got := progress.UntilFailure(history, time.Minute)

			if tt.failsAt == never {
				assert.Equal(t, history, got)
				return
			}
			failure := got[len(got)-1]
			require.Equal(t, kind, failure.Kind, "history:\n%v", got)
			assert.Equal(t, tt.failsAt, failure.At, "history:\n%v", got)
			assert.Equal(t, "2", failure.Actor, "history:\n%v", got)
		})
	}
}

// A waiter must acquire a free lock within 1 s. A client fault or a lost quorum adds one TTL.
func TestProgressReportsAnIdleLock(t *testing.T) {
	const slotsFull = "0 1 gets slot0, 0 3 gets slot1, 0 2 asks slot0"
	runProgressCases(t, chaos.Idle, []progressCase{
		{name: "lock stays held", events: contended, failsAt: never},
		{name: "holder releases", events: contended + ", 5s 1 leaves", failsAt: 6 * time.Second},
		{name: "acquired just in time", events: contended + ", 5s 1 leaves, 1s 2 gets", failsAt: never},
		{name: "acquired just too late", events: "0 2 asks, 1s1ns 2 gets", failsAt: time.Second},
		{name: "earliest waiter is reported", events: "5s 2 asks, 500ms 3 asks", failsAt: 6 * time.Second},
		{name: "no client is waiting", events: "0 2 asks, 0 2 gets, 0 2 leaves", failsAt: never},
		{name: "waiter gives up", events: "0 2 asks, 0 2 quits", failsAt: never},

		{name: "holder dies", events: contended + ", 5s 1 dies", failsAt: 9 * time.Second},
		{name: "holder pauses", events: contended + ", 5s 1 stops", failsAt: 9 * time.Second},
		{name: "waiter dies", events: contended + ", 0 2 dies, 5s 1 leaves", failsAt: never},
		{name: "waiter resumes", events: "0 2 asks, 0 2 stops, 9s 2 resumes", failsAt: 13 * time.Second},
		{
			name:    "waiter recovers from one of two faults",
			events:  "0 2 asks, 0 2 stops, 0 2 stops, 9s 2 resumes",
			failsAt: never,
		},
		{name: "bystander pauses", events: "0 2 asks, 500ms 3 stops", failsAt: 4500 * ms},
		{name: "earlier waiter pauses", events: "0 3 asks, 0 2 asks, 0 3 stops", failsAt: 4 * time.Second},

		{name: "one master is down", events: "0 2 asks, 0 A stops", failsAt: time.Second},
		{name: "one master goes down later", events: "0 2 asks, 500ms A stops", failsAt: time.Second},
		{name: "one master has two faults", events: "0 2 asks, 0 A stops, 0 A stops", failsAt: time.Second},
		{name: "quorum is restored", events: "0 2 asks, 0 A stops, 0 B stops, 9s B resumes", failsAt: 13 * time.Second},
		{
			name:    "master recovers from one of two faults",
			events:  "0 2 asks, 0 A stops, 0 A stops, 0 B stops, 9s A resumes",
			failsAt: never,
		},

		{name: "all slots are held", events: slotsFull, failsAt: never},
		{name: "one slot is free", events: "0 1 gets slot0, 0 2 asks slot0", failsAt: time.Second},
		{
			name:    "first freed slot counts",
			events:  slotsFull + ", 5s 3 leaves slot1, 500ms 1 leaves slot0",
			failsAt: 6 * time.Second,
		},
	})
}

// Clients that asked more than 1 s after a waiter may overtake it at most five times. Grants less
// than 25 ms apart count as one.
func TestProgressReportsAStarvedWaiter(t *testing.T) {
	// overtake makes client 1 release and reacquire the lock n times, at the given interval.
	overtake := func(n int, interval string) string {
		return strings.Repeat(", "+interval+" 1 leaves, 0 1 asks, 0 1 gets", n)
	}
	sixFrom1s := overtake(1, "1s") + overtake(5, "2s") // the first may be too early to count

	runProgressCases(t, chaos.PassedOver, []progressCase{
		{name: "overtaken five times", events: contended + overtake(5, "2s"), failsAt: never},
		{name: "overtaken six times", events: contended + overtake(6, "2s"), failsAt: 12 * time.Second},
		{name: "writer overtaken by readers", events: contended + sixReads, failsAt: 12 * time.Second},
		{
			name:    "reader overtaken by writers",
			events:  "0 1 gets, 0 2 asks reader" + overtake(6, "2s"),
			failsAt: 12 * time.Second,
		},

		{name: "burst of grants", events: contended + overtake(1, "2s") + overtake(20, "1ms"), failsAt: never},
		{
			name:    "grants just under 25ms apart",
			events:  contended + overtake(5, "2s") + overtake(1, "24.999ms"),
			failsAt: never,
		},
		{name: "grants 25ms apart", events: contended + overtake(1, "2s") + overtake(5, "25ms"), failsAt: 2125 * ms},

		{
			name:    "rival asked at the same time",
			events:  contended + ", 0 3 asks" + overtake(5, "2s") + ", 2s 1 leaves, 0 3 gets",
			failsAt: never,
		},
		{name: "rival asked 1s later", events: contended + sixFrom1s, failsAt: never},
		{
			name:    "rival asked just over 1s later",
			events:  contended + overtake(1, "1s1ns") + overtake(5, "2s"),
			failsAt: 11*time.Second + 1,
		},

		{name: "waiter is paused", events: contended + ", 0 2 stops" + overtake(6, "2s"), failsAt: never},
		{
			name:    "waiter resumes afterward",
			events:  contended + ", 0 2 stops" + overtake(6, "2s") + ", 0 2 resumes",
			failsAt: never,
		},
		{name: "resuming restarts the wait", events: contended + ", 0 2 stops, 5s 2 resumes" + sixFrom1s, failsAt: never},
		{
			name:    "restored quorum restarts the wait",
			events:  contended + ", 0 A stops, 0 B stops, 5s B resumes" + sixFrom1s,
			failsAt: never,
		},
		{
			name:    "one failed master does not restart the wait",
			events:  contended + ", 5s A stops" + sixFrom1s,
			failsAt: 16 * time.Second,
		},
	})
}

// sixReads makes client 1 release the lock and reacquire it as a reader, six times.
var sixReads = strings.Repeat(", 2s 1 leaves, 0 1 asks reader, 0 1 gets reader", 6)

// A reader must join other readers within one TTL plus 1 s, unless a writer is waiting or a master
// is down.
func TestProgressReportsABlockedReader(t *testing.T) {
	const readers = "0 1 gets reader, 0 2 asks reader"
	runProgressCases(t, chaos.KeptOut, []progressCase{
		{name: "reader holds the lock", events: readers, failsAt: 4 * time.Second},
		{name: "reader acquires it later", events: "0 2 asks reader, 500ms 1 gets reader", failsAt: 4500 * ms},
		{name: "reader keeps reacquiring it", events: readers + sixReads, failsAt: 16 * time.Second},
		{name: "third reader is waiting", events: readers + ", 2s 3 asks reader", failsAt: 4 * time.Second},
		{name: "writer holds the lock", events: "0 1 gets, 0 2 asks reader", failsAt: never},
		{name: "writer is waiting", events: readers + ", 0 3 asks", failsAt: never},
		{name: "waiting writer dies", events: readers + ", 0 3 asks, 5s 3 dies", failsAt: 12 * time.Second},
		{name: "master recovers", events: readers + ", 0 A stops, 9s A resumes", failsAt: 13 * time.Second},
	})
}

// Once a dead leader's lease expires, a standby has 260 ms to take over, or 1 s if another standby
// has also failed.
func TestProgressReportsAMissingLeader(t *testing.T) {
	runProgressCases(t, chaos.Leaderless, []progressCase{
		{name: "leader dies", events: contended + ", 5s 1 dies", failsAt: 8260 * ms},
		{name: "leader and standby die", events: contended + ", 0 3 asks, 5s 1 dies, 0 3 dies", failsAt: 9 * time.Second},
	})
}

func TestProgressDerivesItsBoundsFromTheSettings(t *testing.T) {
	tests := []struct {
		name     string
		progress Progress
		events   string
		failsAt  time.Duration
	}{
		{
			name:     "free lock on a slow network",
			progress: Progress{RoundTrip: 100 * ms},
			events:   "0 2 asks",
			failsAt:  2 * time.Second,
		},
		{
			name:     "leader on a slow network",
			progress: Progress{RoundTrip: 100 * ms, Leaders: true},
			events:   "0 2 asks",
			failsAt:  1250 * ms,
		},
		{
			name:     "reader with a short lease",
			progress: Progress{TTL: 100 * ms},
			events:   "0 1 gets reader, 0 2 asks reader",
			failsAt:  3 * time.Second,
		},
		{
			name:     "two spare masters",
			progress: Progress{Spare: 2},
			events:   "0 2 asks, 0 A stops, 0 B stops",
			failsAt:  time.Second,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got := tt.progress.UntilFailure(parseEvents(t, tt.events), time.Minute)

			assert.Equal(t, tt.failsAt, got[len(got)-1].At, "history:\n%v", got)
		})
	}
}

func TestUntilFailureTruncatesWithoutModifyingItsInput(t *testing.T) {
	const events = "0 2 asks, 5s 2 gets" // the lock may stay idle for only 1 s
	history := parseEvents(t, events)
	var progress Progress

	atBound := progress.UntilFailure(history, time.Second)
	assert.Equal(t, history[:1], atBound)

	pastBound := progress.UntilFailure(history, time.Second+time.Nanosecond)
	require.Len(t, pastBound, 2)
	assert.Equal(t, chaos.Idle, pastBound[1].Kind)

	assert.Equal(t, parseEvents(t, events), history, "UntilFailure modified its input")
}
