package memory

import (
	"strconv"
	"strings"
	"unique"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

func (r *request) announce() bool {
	wanted := r.Wake && r.Keep == 0 && (r.Announce || r.Op == transport.OpLeave)
	return wanted && r.publish(transport.ReleaseChannel(r.Name), transport.Announcement) && r.Yield
}

func (r *request) marker() (id string, floor transport.Token, ok bool) {
	id, digits, ok := strings.Cut(r.text(transport.MarkerKey), " ")
	if !ok {
		return "", 0, false
	}
	floor, err := strconv.ParseInt(digits, 10, 64)
	return id, floor, err == nil
}

func (r *request) formerCounter() transport.Token {
	_, floor, ok := r.marker()
	if !ok {
		return 0
	}
	shared, _ := tokenIn(r.read(transport.SharedCounterKey(r.key)))
	return max(floor, shared)
}

func (r *request) strictly() reply {
	id, floor, ok := r.marker()
	if !ok {
		return reply{Err: transport.ErrUnmarked}
	}
	r.floor = floor
	answer := carryOut(r.Op, r)
	answer.Marker = unique.Make(id)
	return answer
}

func (r *request) postpone() {
	list, _ := without(r.tickets(), r.ticket)
	r.promote(list)
}
