package redlock

import "time"

const (
	// maxTurn is how long a process may take a lock again and again before it hands it over. So short holds need no handover each.
	maxTurn = 25 * time.Millisecond

	// atOnce is the longest time between a release and the next call that continues a turn. The lock is idle for this time.
	atOnce = 250 * time.Microsecond

	// A process whose callers always wait pauses for turnPause every pauseInterval. This gives a chance to clients without a ticket.
	turnPause     = 5 * time.Millisecond
	pauseInterval = 100 * time.Millisecond
)

// A turn is the time for which this process keeps a lock for its own callers. It ends with a request that wakes the next client.
type turn struct {
	start, paused, released time.Duration // on the boot-time clock

	eager      bool // other clients wait, and after the last release, a caller came back at once
	owesWake   bool // the last release woke no other client
	handedOver bool // the last release woke one
}

// goesOn reports whether a release keeps the lock for this process.
func (t *turn) goesOn(now time.Duration, wanted bool) bool {
	t.released, t.owesWake = now, wanted && now-t.start < maxTurn
	if !t.owesWake {
		t.start = now
	}
	return t.owesWake
}

// pause returns how long a caller must let other clients go first, after it has waited for another caller.
func (t *turn) pause(now time.Duration) time.Duration {
	if now-t.paused < pauseInterval {
		return 0
	}
	t.paused = now
	return turnPause
}
