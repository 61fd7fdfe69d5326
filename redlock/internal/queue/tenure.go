package queue

import "time"

const (
	// maxTenure is how long a process may take a lock again and again before it hands it over. So short holds need no handover each.
	maxTenure = 25 * time.Millisecond

	// AtOnce is the longest time between a release and the next call that continues a tenure. The lock is idle for this time.
	AtOnce = 250 * time.Microsecond
)

// A tenure is the time for which this process keeps a lock for its own callers. It ends with a request that wakes the next client.
type tenure struct {
	start, released time.Duration // on the boot-time clock
	origin          Origin

	eager      bool // other clients wait, and after the last release, a caller came back at once
	owesWake   bool // the last release woke no other client
	handedOver bool // the last release woke one
}

// goesOn reports whether a release keeps the lock for this process.
func (t *tenure) goesOn(now time.Duration, wanted bool) bool {
	t.released, t.owesWake = now, wanted && now-t.start < maxTenure
	if !t.owesWake {
		t.start = now
	}
	return t.owesWake
}

// An Origin says how the first caller of a tenure has got the lock.
type Origin int8

const (
	FromTry   Origin = iota // without a place in the queue
	FromQueue               // it has found the lock free
	FromList                // it has waited with a ticket
)
