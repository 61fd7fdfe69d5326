package transport

import (
	"fmt"
	"hash/crc32"
	"strings"
	"unique"
)

// Skip this file unless you care about the strict mode of version 0.1. In that mode, a master votes
// only while it has a marker, which shows that the master has not lost its data. A request selects
// the mode with [Request.Strict].

// MarkerKey is the key of a master's marker in the strict mode of version 0.1. Its value is "<id>
// <floor>", where the floor is the smallest value that a counter has on this master.
const MarkerKey = "quorumlock:marker"

// ErrUnmarked is the error of a strict request on a master without a marker.
var ErrUnmarked error = scriptError("has no marker: it has lost its data, or was never initialized for strict mode")

// SharedCounterKey returns the key of a lock's counter in strict mode. These counters never expire,
// so their number must be bounded: all locks share 1,024 counters.
func SharedCounterKey(name string) string {
	return fmt.Sprintf("quorumlock:%03x%s", crc32.ChecksumIEEE([]byte(name))%1024, CounterSuffix)
}

// A Marker is the id in a master's [MarkerKey]. The zero value means that the reply has no marker.
type Marker = unique.Handle[string]

// parseStrict reads the script's line for a strict request, and reports whether the line is well
// formed. The line is "U" if the master has no marker, and otherwise "M<id> <answer>".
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
