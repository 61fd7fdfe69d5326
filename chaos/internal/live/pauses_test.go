package live

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos/internal/check/figures"
	"github.com/quorumlock/quorumlock/redlock"
)

func TestWatchPausesCountsThePausesThatOutlastEachLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ms = time.Millisecond
		pauses := []time.Duration{0, 100 * ms, 2 * time.Second, 101 * ms, 900 * ms}
		const watchFor = 3 * time.Second // ends during the last pause
		// oversleep wakes up late by the next of the pauses.
		oversleep := func(d time.Duration) {
			time.Sleep(d + pauses[0])
			pauses = pauses[1:]
		}

		got := watchPauses(t.Context(), watchFor, oversleep)

		assert.Equal(t, 2*time.Second, got.Longest)
		assert.Equal(t, []figures.Outlasted{
			{Lease: 100 * ms, Pauses: 3}, // a pause of exactly one lease does not count
			{Lease: time.Second, Pauses: 1},
			{Lease: redlock.DefaultTTL, Pauses: 0},
		}, got.Leases)
	})
}
