package memory

import (
	"strconv"
	"strings"
	"time"
	"unique"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// This file models what the script does solely for compatibility with old clients: the release
// channel and strict mode of version 0.1 (see scripts/legacy.lua), and the counter format that
// version 0.2 leaves alone.

// announce publishes a release on the channel that version 0.1 clients wait on, if the request
// calls for it. It reports whether the master must leave the lock free, which is the case if the
// request offers to yield and the channel has a subscriber.
func (r *request) announce() bool {
	wanted := r.Wake && r.Keep == 0 && (r.Announce || r.Op == transport.OpLeave)
	return wanted && r.publish(transport.ReleaseChannel(r.Name), transport.Announcement) && r.Yield
}

// needsLeadingZero reports whether a counter with the given TTL in milliseconds must be stored with
// a leading zero, which keeps version 0.2 clients from shortening the TTL.
func needsLeadingZero(ttl int64) bool { return ttl > (24 * time.Hour).Milliseconds() }

// marker reads the key that marks a master as initialized for strict mode. It returns the master's
// ID and the lower bound of its counters.
func (r *request) marker() (id string, floor transport.Token, ok bool) {
	id, digits, ok := strings.Cut(r.text(transport.MarkerKey), " ")
	if !ok {
		return "", 0, false
	}
	floor, err := strconv.ParseInt(digits, 10, 64)
	return id, floor, err == nil
}

// initialCounter returns the counter of a lock that has no counter key. It is 0 unless the master
// has been used in strict mode, where many locks share one counter.
func (r *request) initialCounter() transport.Token {
	_, floor, ok := r.marker()
	if !ok {
		return 0
	}
	shared, _ := tokenIn(r.read(transport.SharedCounterKey(r.key)))
	return max(floor, shared)
}

// runStrict executes a request in strict mode, where only a master with a marker may vote.
func (r *request) runStrict() reply {
	id, floor, ok := r.marker()
	if !ok {
		return reply{Err: transport.ErrUnmarked}
	}
	r.floor = floor
	answer := execute(r.Op, r)
	if answer.Err == nil { // as in a real master's parsed reply
		answer.Marker = unique.Make(id)
	}
	return answer
}

// postpone replaces the handover when a release leaves the lock free for a version 0.1 client. It
// removes the releasing client's ticket and tells the first waiter to poll soon, in case no
// handover follows.
func (r *request) postpone() {
	list, _ := removeTicket(r.tickets(), r.ticket)
	r.promote(list)
}
