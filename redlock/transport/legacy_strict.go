package transport

import (
	"fmt"
	"hash/crc32"
	"strings"
	"unique"
)

// Skip this file unless you care about the strict mode of version 0.1. In that mode, a master votes only
// while it has a marker, which shows that the master has not lost its data. A request selects the mode
// with [Request.Strict].

// MarkerKey is the key of a master's marker in the strict mode of version 0.1. Its value is "<id> <floor>". No counter is below the floor.
const MarkerKey = "quorumlock:marker"

// ErrUnmarked is the error of a strict request on a master without a marker.
var ErrUnmarked error = scriptError("has no marker: it has lost its data, or was never initialized for strict mode")

// SharedCounterKey returns the key of a lock's counter in strict mode. These counters never expire, so all locks share 1,024 of them.
func SharedCounterKey(name string) string {
	return fmt.Sprintf("quorumlock:%03x%s", crc32.ChecksumIEEE([]byte(name))%1024, CounterSuffix)
}

// A Marker is the id of a master's marker. The zero value stands for none.
type Marker = unique.Handle[string]

// parseStrict reads the line for a strict request.
func parseStrict(line string, op Op) (Reply, bool) {
	marked, ok := strings.CutPrefix(line, "M")
	if !ok {
		return Reply{Err: ErrUnmarked}, line == "U"
	}
	id, answer, _ := strings.Cut(marked, " ")
	reply, ok := parseAnswer(answer, op)
	if reply.Err == nil {
		reply.Marker = unique.Make(id)
	}
	return reply, ok
}
