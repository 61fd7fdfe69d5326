package report

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/check"
	"github.com/quorumlock/quorumlock/chaos/play"
	"github.com/quorumlock/quorumlock/chaos/scenarios"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/chaos/sim"
)

// picturedRuns returns the addresses of the runs whose pictures are compared with their events: each
// scenario with its expected locks, and plans that contain every kind of fault.
func picturedRuns(t *testing.T) (addresses []string) {
	t.Helper()
	for _, scenario := range scenarios.All() {
		addresses = append(addresses, fmt.Sprintf("#play=%s,redlock,writes", scenario.Name))
		for _, lock := range slices.Sorted(maps.Keys(scenario.Expect)) {
			addresses = append(addresses, fmt.Sprintf("#play=%s,%s,no-guard", scenario.Name, lock))
		}
	}

	// A plan from each search covers any fault that is added later.
	scheme, err := schemes.ByName("redlock")
	require.NoError(t, err)
	for _, fault := range sim.Faults() {
		addresses = append(addresses, play.SampleAddress(scheme, fault.Name, chaos.GuardReadsWrites))
	}

	// Client 1 holds the lock from about 30 ms on, with a lease of 400 ms.
	const sentinel = "down-after=500ms lag=1s "
	for _, faults := range []string{
		"1@write:pause,5s",
		"1@write:pause,200ms", // blind-del then deletes client 2's key
		"1@50ms:crash",
		"1@50ms:vanish 2@60ms:stall,100ms 2@70ms:far,3ms 2@80ms:absent,10ms 2@90ms:stay,10ms",
		"1@50ms:drop,A,300ms 1@67ms:forget,A,144ms",
		"1@200ms:power-loss,A,100ms 1@201ms:pause,1s", // undoes the watchdog's extension
		"1@50ms:clock,A,200ms",
		"1@1:late-request,A,30ms 1@1:late-reply,A,30ms 2@1:lose-request,A 2@1:lose-reply,A",
		"1@50ms:reboot,A,20ms 1@100ms:kill,A,50ms",
		sentinel + "1@50ms:kill,A,9s",
		sentinel + "1@50ms:hang,A,9s",
		sentinel + "1@50ms:isolate,A,9s",
	} {
		for _, lock := range []string{"blind-del", "redlock-watchdog/1"} {
			addresses = append(addresses, play.PlanAddress(lock+" any no-guard counter 2x1x300ms 138 "+faults))
		}
	}
	return addresses
}

func historyOf(r *play.Run) (h chaos.History) {
	for _, e := range r.Events {
		h = append(h, e.Event)
	}
	return h
}

func TestTimelineAgreesWithTheEventsOfEveryRun(t *testing.T) {
	for _, address := range picturedRuns(t) {
		r, err := play.Open(address)
		require.NoError(t, err)
		history := historyOf(r)

		picture := newTimeline(history, r.Plan.Guard)

		labels := labelsOf(picture)
		for _, e := range history {
			assert.NotContains(t, labels, e.FaultName, "%s: add the fault to faultLabels", address)
		}
		says := func(text string) bool { return strings.Contains(fmt.Sprint(labels), text) }
		verdict := check.Judge(history, check.Criteria{})
		assert.Equal(t, verdict.Overlaps > 0, says("holders"), "%s: overlaps", address)
		assert.Equal(t, verdict.LostUpdates > 0, says("lost update"), "%s: lost updates", address)
		if says("same token") || says("repeated token") {
			assert.Positive(t, verdict.TokenFaults, "%s: %q", address, labels)
		}
		for _, e := range withLeaseEnds(history) {
			if e.Kind == leaseOver {
				assert.False(t, outlastsExpiry(r, e), "%s: client %s's lease does not expire at %v", address, e.Actor, e.At)
			}
		}
		drawsExtension := slices.ContainsFunc(picture.Rows, func(row timelineRow) bool {
			return slices.ContainsFunc(row.Cells, func(c timelineCell) bool { return strings.HasPrefix(c.Text, "extension") })
		})
		assert.Equal(t, strings.Contains(r.Story, "EXTENDS"), drawsExtension, "%s: a late extension", address)
	}
}

// outlastsExpiry reports whether an extension keeps a client's key for long after a supposed expiry.
func outlastsExpiry(r *play.Run, expiry chaos.Event) bool {
	return strings.Contains(r.Plan.Scheme, "watchdog") && slices.ContainsFunc(r.Trace.Keys, func(k *sim.Key) bool {
		const halfLease = 200 * time.Millisecond // the reply to one extension may have been in flight
		return k.Client == expiry.Actor && k.From < expiry.At && k.Expires > expiry.At+halfLease
	})
}
