package sim

import (
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/clock"
)

// Client 1 works for 10 s, and client 2 waits for the lock. The master loses power some time after the grant.
func TestPowerLossKeepsTheGrantOfAQuietMaster(t *testing.T) {
	const ms = time.Millisecond
	var r Runner
	defer r.Close()
	for _, c := range []struct {
		name  string
		fault LoadFault
		after time.Duration
		lost  bool
	}{
		{"quiet, during the fsync", LoadFault{Fsync: time.Second}, ms, true},
		{"quiet, after the fsync", LoadFault{Fsync: time.Second}, 20 * ms, false},
		{"busy", LoadFault{Loses: 500 * ms}, 20 * ms, true},
	} {
		jobs := []Job{{}, {At: time.Second, Client: 1}, {At: clock.Forever}}
		c.fault.Kind, c.fault.Amount = MasterDown, 100*ms
		o := r.RunLoad(Load{
			Masters: 1, Guard: chaos.NoGuard, Clients: 2, Work: 10 * time.Second, RoundTrip: ms, Watch: time.Minute,
			Jobs:  func() (next Job) { next, jobs = jobs[0], jobs[1:]; return next },
			Fault: c.fault, At: Moment{From: Grant, Offset: c.after},
		})
		if o.TwoHolders != c.lost {
			t.Errorf("%s: two holders: %v", c.name, o.TwoHolders)
		}
	}
}

func TestWriteWaitsOnlyIfTheLastFsyncIsRecent(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		writes    []time.Duration
		now, want time.Duration
	}{
		{nil, 7 * ms, 7*ms + 1},
		{[]time.Duration{0}, 100 * ms, 100*ms + 1},
		{[]time.Duration{0, ms}, 2 * ms, 0},
		{[]time.Duration{0, 300 * ms, 600 * ms}, 999 * ms, 300 * ms},
		{[]time.Duration{0, 300 * ms, 600 * ms}, 1100 * ms, 1100*ms + 1},
		{[]time.Duration{0, 300 * ms, 1200 * ms}, 1900 * ms, 1200 * ms},
		{[]time.Duration{0, 1200 * ms}, 1300 * ms, 1300*ms + 1},
	} {
		d := disk{interval: time.Second}
		for _, at := range c.writes {
			d.write(at)
		}
		if got := d.unsyncedSince(c.now); got != c.want {
			t.Errorf("writes at %v: at %v, those since %v are lost, want %v", c.writes, c.now, got, c.want)
		}
	}
}
