package memory

import (
	"regexp"
	"strconv"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// marker matches the value of [transport.MarkerKey], and captures the floor.
var marker = regexp.MustCompile(`^[[:xdigit:]]+ (\d+)$`)

// initialCounter returns the counter of a lock that has no counter key: 0, or the value that the
// lock reached in strict mode. See scripts/floor.lua.
func (r *request) initialCounter() transport.Token {
	match := marker.FindStringSubmatch(r.text(transport.MarkerKey))
	if match == nil {
		return 0
	}
	floor, _ := strconv.ParseInt(match[1], 10, 64)
	shared, _ := tokenIn(r.read(transport.SharedCounterKey(r.key)))
	return max(floor, shared)
}
