package rejoin

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A Report is what a server says about itself in INFO. A field that the server omits has its zero
// value, which never causes a delay, unless the server has evicted keys. A Report must not be modified
// once it is shared.
type Report struct {
	// RunID changes with every restart.
	RunID string

	// Node is the port of a cluster node, and "" for other servers. A cluster has many servers behind
	// one master, so a new RunID suggests a restart only if the port is the same.
	Node string

	// Uptime is in whole seconds, and may be up to a second too long. It is valid if HasUptime is set.
	Uptime    time.Duration
	HasUptime bool

	// Volatile is true if the server has no append-only file.
	Volatile bool

	// NewFile is true if the server has an append-only file, but found none at its start. That is so
	// on a lost volume, and on every new server. It is false again after the first rewrite.
	NewFile bool

	// Rewritten is true if the server has rewritten its append-only file for no visible reason, so that
	// it may have started without one.
	Rewritten bool

	// Loaded is true if the server has loaded keys from a snapshot, which proves an earlier run.
	Loaded bool

	// MayEvict is true unless the policy is noeviction. It ignores maxmemory, which can change at
	// any time.
	MayEvict bool

	// NearlyFull is true if the server uses nine tenths of its maxmemory or more.
	NearlyFull bool

	// Evicted counts the keys evicted since the start, or since CONFIG RESETSTAT.
	Evicted int64

	// Cached is true if the report was read for an earlier request, up to a second ago. Its uptime is
	// then too short, which is safe, and its count may be outdated.
	Cached bool
}

// Parse reads the reply to INFO without arguments. sharded says that the server is one of several
// behind its master, even if it does not call itself a cluster node.
func Parse(text string, sharded bool) Report {
	in := info(text)
	uptime, err := strconv.ParseInt(in.field("uptime_in_seconds"), 10, 32) // negative if the clock was set back
	policy, limit := in.field("maxmemory_policy"), in.number("maxmemory")
	r := Report{
		RunID:      in.field("run_id"),
		Uptime:     time.Duration(max(uptime, 0)) * time.Second,
		HasUptime:  err == nil,
		Volatile:   in.field("aof_enabled") == "0",
		NewFile:    in.field("aof_base_size") == "0",
		Rewritten:  in.enabledAppendOnlyLater(),
		Loaded:     in.number("rdb_last_load_keys_loaded") > 0 || in.number("rdb_last_load_keys_expired") > 0,
		MayEvict:   policy != "" && policy != "noeviction",
		NearlyFull: limit > 0 && in.number("used_memory") >= limit/10*9,
		Evicted:    in.number("evicted_keys"),
	}
	if r.Evicted > 0 { // what such a server hides counts against it
		r.MayEvict = policy != "noeviction"
		r.NearlyFull = r.NearlyFull || in.field("maxmemory") == ""
	}
	if sharded || cmp.Or(in.field("redis_mode"), in.field("server_mode")) == "cluster" {
		r.Node = cmp.Or(in.field("tcp_port"), "unknown")
	}
	return r
}

// ShowsRestarts reports whether a reply to INFO has the fields that a delay after a restart needs.
func ShowsRestarts(text string) bool { return info(text).has("uptime_in_seconds", "aof_enabled") }

// ShowsEvictions is like [ShowsRestarts], for a delay after an eviction.
func ShowsEvictions(text string) bool {
	return info(text).has("evicted_keys", "maxmemory", "maxmemory_policy")
}

// An info is the text of an INFO reply.
type info string

// enabledAppendOnlyLater reports whether the server seems to have got its append-only file from
// CONFIG SET, which does not bring back the locks lost in the restart. That command rewrites the
// file. The two other common reasons for a rewrite are a replica's first sync, and growth, which by
// default takes at least 32 MB of writes. But those writes may have come before a clean restart, and
// BGREWRITEAOF looks the same too, so this is only a guess; see [rewriteDoubt].
func (in info) enabledAppendOnlyLater() bool {
	const leastGrowth = 32 << 20
	lastRewrite := in.field("aof_last_rewrite_time_sec")
	rewritten := lastRewrite != "" && lastRewrite != "-1" ||
		in.number("aof_rewrite_in_progress") > 0 || in.number("aof_rewrite_scheduled") > 0
	if !rewritten {
		return false
	}
	wasReplica := in.number("second_repl_offset") > 0
	return !wasReplica && in.number("total_net_input_bytes") < leastGrowth
}

// field returns the value of a field, or "" if it is missing.
func (in info) field(name string) string {
	_, rest, _ := strings.Cut(string(in), "\n"+name+":")
	value, _, _ := strings.Cut(rest, "\r\n")
	return value
}

func (in info) has(fields ...string) bool {
	return !slices.ContainsFunc(fields, func(name string) bool { return in.field(name) == "" })
}

// number returns the value of a numeric field, or 0 if it is missing.
func (in info) number(name string) (n int64) {
	if digits := in.field(name); digits != "" { // the error for "" would be an allocation
		n, _ = strconv.ParseInt(digits, 10, 64)
	}
	return n
}
