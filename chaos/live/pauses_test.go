package live

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestWatchPausesCountsThePausesThatOutlastEachLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		late := []time.Duration{0, 100 * time.Millisecond, 2 * time.Second, 101 * time.Millisecond, 900 * time.Millisecond}
		p := watchPauses(t.Context(), 3*time.Second, func(d time.Duration) {
			time.Sleep(d + late[0])
			late = late[1:]
		})
		if p.Longest != 2*time.Second || p.Leases[0].Pauses != 3 || p.Leases[1].Pauses != 1 || p.Leases[2].Pauses != 0 {
			t.Errorf("%+v", p)
		}
	})
}
