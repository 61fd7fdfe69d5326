package transport

import (
	"crypto/sha256"
	"encoding/binary"
	"strings"
	"unique"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/failover"
)

// A server must get only one vote, even if it is reachable at two addresses. The client's setup
// check refuses such configurations, but an address may later be repointed, leaving one pool with
// connections to two servers. Each [Reply] therefore carries the run_id of the server that sent it.

// A Server identifies a running Redis server by its run_id. The zero value means that the server is
// unknown.
type Server = unique.Handle[string]

// serverOf returns the Server with the given run_id, or the zero Server if runID is empty or all
// zeros.
func serverOf(runID string) Server {
	if strings.Trim(runID, "0") == "" {
		return Server{}
	}
	return unique.Make(runID)
}

// Hash returns a 16-bit hash of a run_id or an address. It never returns 0, so 0 can stand for
// "unknown".
func Hash(text string) uint16 {
	sum := sha256.Sum256([]byte(text))
	return max(binary.BigEndian.Uint16(sum[:]), 1)
}

// NoteRunID records the master's latest run_id for [Redis.RunIDHash]. It does nothing unless the
// master has a fixed address.
func (r *Redis) NoteRunID(runID string) {
	if r.FixedAddress() != nil {
		r.inspection.runID.Store(uint32(Hash(runID)))
	}
}

// RunIDHash returns the [Hash] of the run_id most recently recorded by [Redis.NoteRunID], or 0 if
// there is none.
func (r *Redis) RunIDHash() uint16 { return uint16(r.inspection.runID.Load()) }

// FixedAddress returns the go-redis client's options if all of its connections go to a single
// address. It returns nil for Sentinel and cluster clients, and for wrappers that hide their
// client.
func (r *Redis) FixedAddress() *redis.Options {
	if r.single == nil || r.single.Options().Addr == failoverAddr || failover.IsGroup(r.single.Options()) {
		return nil
	}
	return r.single.Options()
}

// infoField returns the named field from an INFO reply.
func infoField(info, name string) string {
	_, rest, _ := strings.Cut(info, "\n"+name+":")
	value, _, _ := strings.Cut(rest, "\r\n")
	return value
}

// replicaText is the error message for a request that reached a replica. It must match the one in
// scripts/identify.lua.
const replicaText = "READONLY this server is a replica"

// identify rewrites a command built by scriptCommand to call identifyingScript, whose reply starts
// with the server's run_id. As in scriptCommand, text selects the script's source rather than its
// hash.
func identify(args []any, text bool) {
	args[1] = identifyingHash
	if text {
		args[1] = identifyingScript
	}
}
