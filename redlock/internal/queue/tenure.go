package queue

import "time"

const (
	// maxTenure is how long a client may pass a lock among its own callers while other clients
	// wait. Without such a time, even the shortest use of the lock would cost a handover to another
	// client.
	maxTenure = 25 * time.Millisecond

	// AtOnce is how soon after a release the next call must come, if the client is to keep the lock
	// for that call and wake no other client. It is short because the lock is idle meanwhile.
	AtOnce = 250 * time.Microsecond
)

// A tenure is the time for which a client keeps a lock for its own callers. During a tenure, a
// release wakes no other client. The tenure ends with a request that wakes one.
type tenure struct {
	// start is when the tenure began, on the boot-time clock.
	start time.Duration

	// released is the time of the last release, on the same clock.
	released time.Duration

	// origin says how the first caller of the tenure has got the lock.
	origin Origin

	// eager is true if the last caller that found the queue lingering came within AtOnce of the
	// release. The client then expects that caller back after the next release too.
	eager bool

	// owesWake is true if the last release has kept the tenure, and so has woken no other client.
	owesWake bool

	// handedOver is true if the last release has woken another client.
	handedOver bool
}

// noteRelease stores a release, and reports whether the tenure goes on after it. That is so if
// another caller of this client wants the lock, and the tenure has time left. Otherwise the next
// tenure counts from now.
func (t *tenure) noteRelease(now time.Duration, wanted bool) (goesOn bool) {
	t.released, t.owesWake = now, wanted && now-t.start < maxTenure
	if !t.owesWake {
		t.start = now
	}
	return t.owesWake
}

// An Origin says how the first caller of a tenure has got the lock.
type Origin int8

const (
	FromTry   Origin = iota // the caller had no place in the queue, as with TryAcquire
	FromQueue               // the caller was at the front of the queue, and needed no ticket
	FromList                // the caller has waited with a ticket in the masters' lists
)
