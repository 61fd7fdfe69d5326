package transport

import (
	"fmt"
	"hash/crc32"
	"strings"
	"unique"
)

// This file supports version 0.1's strict mode, selected by [Request.Strict]. In that mode a master
// votes only while it has a marker key, which shows that it has not lost its data.

// MarkerKey is the key of a master's marker in version 0.1's strict mode. Its value has the form
// "<id> <floor>", where floor is the minimum value of any counter on that master.
const MarkerKey = "quorumlock:marker"

// ErrUnmarked is returned for a strict request to a master that has no marker.
var ErrUnmarked error = scriptError("has no marker: it has lost its data, or was never initialized for strict mode")

// SharedCounterKey returns the key of a lock's counter in strict mode. These counters never expire,
// so their number must be bounded: all locks share 1,024 counters.
func SharedCounterKey(name string) string {
	return fmt.Sprintf("quorumlock:%03x%s", crc32.ChecksumIEEE([]byte(name))%1024, CounterSuffix)
}

// A Marker is the ID stored under a master's [MarkerKey]. The zero value means that the reply
// carried no marker.
type Marker = unique.Handle[string]

// parseStrict parses the reply line for a strict request and reports whether it is well formed. The
// line is "M<id> <answer>", or "U" if the master has no marker.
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
