package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/clock"
)

const ms = time.Millisecond

// jobsInOrder returns a source for Load.Jobs that yields the jobs, and then one that never starts.
func jobsInOrder(jobs ...Job) func() Job {
	jobs = append(jobs, Job{At: clock.Forever})
	return func() Job {
		next := jobs[0]
		jobs = jobs[1:]
		return next
	}
}

// One client works for 10 s while another waits. The master loses power shortly after the grant, and
// if it loses the grant too, both clients hold the lock. An fsync takes 5 ms (FsyncTime).
func TestPowerLossKeepsTheGrantOfAQuietMaster(t *testing.T) {
	var r Runner
	defer r.Close()
	quiet := LoadFault{Fsync: time.Second} // has no other writes, so it syncs the grant at once
	busy := LoadFault{Loses: 500 * ms}     // last synced 500 ms before the power loss

	tests := []struct {
		name           string
		fault          LoadFault
		afterGrant     time.Duration
		wantTwoHolders bool
	}{
		{name: "quiet, during the fsync", fault: quiet, afterGrant: ms, wantTwoHolders: true},
		{name: "quiet, after the fsync", fault: quiet, afterGrant: 20 * ms, wantTwoHolders: false},
		{name: "busy", fault: busy, afterGrant: 20 * ms, wantTwoHolders: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			powerLoss := tt.fault
			powerLoss.Kind = MasterDown
			powerLoss.Amount = 100 * ms // the downtime

			outcome := r.RunLoad(Load{
				Masters:   1,
				Guard:     chaos.NoGuard,
				Clients:   2,
				Work:      10 * time.Second,
				RoundTrip: ms,
				Watch:     time.Minute,
				Jobs:      jobsInOrder(Job{At: 0, Client: 0}, Job{At: time.Second, Client: 1}),
				Fault:     powerLoss,
				At:        Moment{From: Grant, Offset: tt.afterGrant},
			})

			assert.Equal(t, tt.wantTwoHolders, outcome.TwoHolders)
		})
	}
}

// The disk syncs a write at once, unless it has already synced within the last second.
func TestWriteWaitsOnlyIfTheLastFsyncIsRecent(t *testing.T) {
	// If every write is synced, unsyncedSince returns a time just after now.
	allSyncedAt := func(now time.Duration) time.Duration { return now + time.Nanosecond }

	tests := []struct {
		name   string
		writes []time.Duration
		now    time.Duration
		want   time.Duration // the time of the oldest unsynced write
	}{
		{
			name: "no writes",
			now:  7 * ms,
			want: allSyncedAt(7 * ms),
		},
		{
			name:   "the first write is synced at once",
			writes: []time.Duration{0},
			now:    100 * ms,
			want:   allSyncedAt(100 * ms),
		},
		{
			name:   "an fsync is in progress",
			writes: []time.Duration{0, ms},
			now:    2 * ms,
			want:   0,
		},
		{
			name:   "later writes wait for the next fsync",
			writes: []time.Duration{0, 300 * ms, 600 * ms},
			now:    999 * ms,
			want:   300 * ms,
		},
		{
			name:   "the next fsync covers them",
			writes: []time.Duration{0, 300 * ms, 600 * ms},
			now:    1100 * ms,
			want:   allSyncedAt(1100 * ms),
		},
		{
			name:   "a write after that fsync waits again",
			writes: []time.Duration{0, 300 * ms, 1200 * ms},
			now:    1900 * ms,
			want:   1200 * ms,
		},
		{
			name:   "a write after a quiet second is synced at once",
			writes: []time.Duration{0, 1200 * ms},
			now:    1300 * ms,
			want:   allSyncedAt(1300 * ms),
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			d := disk{interval: time.Second}

			for _, at := range tt.writes {
				d.write(at)
			}

			assert.Equal(t, tt.want, d.unsyncedSince(tt.now))
		})
	}
}
