package sim

import "time"

// FsyncTime is how long an fsync takes. A power loss within that time still loses the writes.
const FsyncTime = 5 * time.Millisecond

// A disk follows the fsyncs of a master with appendfsync everysec. Redis has no fixed beat: it starts an fsync after a write as soon as
// the last one is an interval old. So a quiet master starts it at once, and only a busy one makes a write wait.
type disk struct {
	interval time.Duration
	fsyncs   []fsync // those that may not have ended, the oldest first; the last one may not have started
}

// An fsync saves the writes from oldest until its start.
type fsync struct{ oldest, start time.Duration }

// write plans the fsync for a write.
func (d *disk) write(now time.Duration) {
	if d.interval == 0 {
		return
	}
	start := now
	if n := len(d.fsyncs); n > 0 {
		last := d.fsyncs[n-1].start
		if now <= last {
			return
		}
		start = max(now, last+d.interval)
	}
	for len(d.fsyncs) > 0 && d.fsyncs[0].start+FsyncTime <= now {
		d.fsyncs = d.fsyncs[1:]
	}
	d.fsyncs = append(d.fsyncs, fsync{now, start})
}

// unsyncedSince returns the time from which a power loss loses the writes. It is after now if all are saved.
func (d *disk) unsyncedSince(now time.Duration) time.Duration {
	for _, f := range d.fsyncs {
		if now < f.start+FsyncTime {
			return f.oldest
		}
	}
	return now + 1
}
