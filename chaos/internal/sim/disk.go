package sim

import "time"

// FsyncTime is the duration of an fsync. If power fails before it completes, the writes are still
// lost.
const FsyncTime = 5 * time.Millisecond

// A disk models the fsyncs of a master running with appendfsync everysec. Redis does not fsync on a
// fixed schedule: after a write, it starts an fsync as soon as the previous one is an interval old.
// An idle master therefore syncs immediately, and writes wait only on a busy one.
type disk struct {
	interval time.Duration // 0 means that fsyncs are not modeled
	fsyncs   []fsync       // possibly incomplete, oldest first; the last may not have started
}

// An fsync persists the writes made between oldest and start.
type fsync struct{ oldest, start time.Duration }

// write schedules an fsync to cover a write made at now.
func (d *disk) write(now time.Duration) {
	if d.interval == 0 {
		return
	}
	start := now
	if n := len(d.fsyncs); n > 0 {
		last := d.fsyncs[n-1].start
		if now <= last { // the pending fsync covers this write too
			return
		}
		start = max(now, last+d.interval)
	}
	for len(d.fsyncs) > 0 && d.fsyncs[0].start+FsyncTime <= now {
		d.fsyncs = d.fsyncs[1:]
	}
	d.fsyncs = append(d.fsyncs, fsync{now, start})
}

// unsyncedSince returns the time of the oldest write that a power loss would discard. If all writes
// are durable, it returns a time after now.
func (d *disk) unsyncedSince(now time.Duration) time.Duration {
	for _, f := range d.fsyncs {
		if now < f.start+FsyncTime {
			return f.oldest
		}
	}
	return now + 1
}
