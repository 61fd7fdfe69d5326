package report

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
	"github.com/quorumlock/quorumlock/chaos/internal/play"
	"github.com/quorumlock/quorumlock/chaos/internal/report/internal/histories"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

func TestTimelineAgreesWithTheEventsOfEveryScenario(t *testing.T) {
	for _, address := range histories.ScenarioAddresses() {
		r, err := play.Open(address)
		require.NoError(t, err)
		history := histories.Of(r)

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
