package memory

import (
	"strconv"
	"strings"
	"time"
	"unique"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// Skip this file unless you care about clients of versions 0.1 and 0.2. It has what the script does
// only for them: the release channel and the strict mode of version 0.1, and the form of a counter
// that version 0.2 leaves alone.

// announce publishes a release on the lock's release channel, on which clients of version 0.1 wait.
// It reports whether the master must now leave the lock free, because the request yields and the
// channel has a subscriber.
func (r *request) announce() bool {
	wanted := r.Wake && r.Keep == 0 && (r.Announce || r.Op == transport.OpLeave)
	return wanted && r.publish(transport.ReleaseChannel(r.Name), transport.Announcement) && r.Yield
}

// needsLeadingZero reports whether a counter that lives for so many milliseconds is stored with a
// leading zero. Without the zero, a client of version 0.2 would shorten such a life.
func needsLeadingZero(ttl int64) bool { return ttl > (24 * time.Hour).Milliseconds() }

// marker reads the key that marks a master as initialized for strict mode. It returns the master's
// id, and the floor below which none of its counters may be.
func (r *request) marker() (id string, floor transport.Token, ok bool) {
	id, digits, ok := strings.Cut(r.text(transport.MarkerKey), " ")
	if !ok {
		return "", 0, false
	}
	floor, err := strconv.ParseInt(digits, 10, 64)
	return id, floor, err == nil
}

// initialCounter returns the counter of a lock that has no counter key. That is 0, unless the master
// has been used in strict mode, where many locks share one counter.
func (r *request) initialCounter() transport.Token {
	_, floor, ok := r.marker()
	if !ok {
		return 0
	}
	shared, _ := tokenIn(r.read(transport.SharedCounterKey(r.key)))
	return max(floor, shared)
}

// runStrict carries out a request in strict mode, in which only a master with a marker may vote.
func (r *request) runStrict() reply {
	id, floor, ok := r.marker()
	if !ok {
		return reply{Err: transport.ErrUnmarked}
	}
	r.floor = floor
	answer := execute(r.Op, r)
	answer.Marker = unique.Make(id)
	return answer
}

// postpone runs in place of the handover when a release leaves the lock free for a client of
// version 0.1. It removes the releasing client's ticket. It also tells the first waiter to poll the
// lock soon, in case no handover follows.
func (r *request) postpone() {
	list, _ := removeTicket(r.tickets(), r.ticket)
	r.promote(list)
}
