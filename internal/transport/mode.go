package transport

import (
	"cmp"
	"errors"
)

// A proxy that shards sends a script to the server of its first key, and ignores the other keys. If
// one script call had several locks, a lock could land on another lock's server, and so have two
// holders. A worker therefore combines requests only if the server has reported that it is
// standalone. A server that refuses INFO cannot be distinguished from such a proxy.

// errCombined is the reply to a request that was combined with others before the connection's INFO
// contradicted the master's last known mode. The script may have run on the wrong server.
var errCombined = errors.New("it no longer reports that it is a standalone server, or now refuses INFO, so this reply does not count")

// isStandalone reports whether an INFO reply comes from a server that calls itself standalone.
func isStandalone(info string) bool {
	return cmp.Or(infoField(info, "redis_mode"), infoField(info, "server_mode")) == "standalone"
}

// mayCombine reports whether one script call may carry several requests. A connection's first batch
// travels with its INFO, and the detour sends none, so both rely on the master's last known mode.
func (w *worker) mayCombine() bool {
	if w.conn != nil && w.conn.identified {
		return w.conn.standalone
	}
	return w.inspection.standalone.Load()
}

// split divides a batch into parts, one for each script call.
//
// Some servers shard but call themselves standalone, and refuse a call whose keys span slots. After
// one such refusal, combining would only waste round trips. Combining is still safe, so mayCombine
// ignores the refusal, and a combined call that has succeeded in the meantime counts.
func (w *worker) split(batch []Call) [][]Call {
	if w.mayCombine() && !w.inspection.refusesCombined.Load() {
		return splitByCost(batch)
	}
	return splitByCall(batch)
}
