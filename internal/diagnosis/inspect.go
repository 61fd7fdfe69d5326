package diagnosis

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/failover"
	"github.com/quorumlock/quorumlock/internal/rejoin"
	"github.com/quorumlock/quorumlock/internal/transport"
)

const (
	// minVersion is the oldest supported version of Redis.
	minVersion = "6.2"

	// maxClockOffset is the clock offset above which a warning is reported. If the masters' clocks
	// differ by twice this amount, acquiring takes a second round trip.
	maxClockOffset = time.Second
)

// inspect reads a master's version and settings and tests the commands required for locking,
// usually in one round trip, while a census runs on separate connections. It passes the master's
// run_id on to server.
//
// A thorough inspection takes more round trips: its census is larger, and it runs extra checks that
// yield only warnings. If the host name has moved, it also tells server to follow the name.
func inspect(bound context.Context, server *transport.Redis, s *Config, thorough bool) MasterHealth {
	ctx, cancel := context.WithTimeout(bound, serverTimeout(server, s.Timeout))
	defer cancel()
	counted := make(chan *census, 1)
	go func() { counted <- takeCensus(ctx, server, s, thorough) }()

	m := MasterHealth{Node: server.Name()}
	client, err := serverBehind(ctx, server.Client(), s)
	if err == nil {
		err = m.read(askWithRetry(ctx, server, client, s), s)
	}
	_, followsRedirects := transport.Unwrap(server.Client()).(*redis.ClusterClient)
	if followsRedirects && m.find(isClusterNode) != nil {
		keyless := *s // the test key's slot is migrating to another shard
		keyless.keyless = true
		m.Findings = nil
		err = m.read(ask(ctx, server, client, &keyless), &keyless)
	}
	if err != nil {
		m = MasterHealth{Node: server.Name()}
		findConnError(bound, &m, client, err, s.Timeout)
		if cluster, ok := transport.Unwrap(server.Client()).(*redis.ClusterClient); ok {
			// Reload in the background, or later inspections would miss a failover for a minute.
			cluster.ReloadState(bound)
			shard, known := client.(*redis.Client)
			hasSlotMap := known || errors.Is(err, redis.ErrClusterTopologyUnhealthy)
			if hasSlotMap && s.anyShard { // one failed shard must not block access to the others
				shards := otherShards(bound, cluster, shard)
				if other, answered := inspectShards(bound, server, shards, *s); answered {
					return other
				}
			}
		}
		return m
	}
	if prefixed := withPrefix(ctx, *s, server, &m); prefixed != nil {
		return inspect(bound, server, prefixed, thorough)
	}
	m.Reachable = true
	if m.hasRunID() {
		server.NoteRunID(m.RunID)
	}
	if m.clustered && server.FixedAddress() != nil {
		findOtherShards(ctx, &m, client)
	}
	servers := <-counted
	moved := len(servers.runIDs) == 1 && thorough && findMove(ctx, &m, client, servers.runIDs[0])
	if moved && server.CanFollow() {
		prepareFollowing(server, s.Timeout) // there is no follower unless Start was called
		server.Follow(servers.runIDs[0])
	}
	servers.report(&m)
	if thorough {
		m.readClock(askTime(ctx, client))
	}
	m.evaluate(s)
	if thorough {
		tryChannels(ctx, &m, client, s.Timeout)
	}
	return m
}

// read fills in m's fields and findings from r. It returns an error if there is no usable
// connection.
func (m *MasterHealth) read(r *replies, s *Config) error {
	m.readClock(r.clock)
	timeErr := r.clock.Err()
	if scriptTime, _ := r.scriptTime.Int64Slice(); timeErr != nil && len(scriptTime) == 2 {
		m.ClockOffset = time.Unix(scriptTime[0], scriptTime[1]*1000).Sub(r.clock.sent.Add(m.RoundTrip / 2))
	}
	if _, fromSentinels := errors.AsType[*failover.Error](timeErr); fromSentinels {
		return timeErr
	}
	if err := r.scriptTime.Err(); deniesDatabase(err) {
		m.addFinding(FindingMissingRights, "this user may not use the client's database (0 unless the URL names another); "+
			"correct the URL or, %s (%w)", m.howToAllow("db=<every database that the user needs>"), err)
		return nil
	}
	if transport.DeniesSelect(timeErr) {
		m.addFinding(FindingMissingRights, "this user lacks permission to run SELECT, which is required for any database other than 0; "+
			"to grant access, run \"ACL SETUSER <user> +select\" (%w)", timeErr)
		return nil
	}
	// If the server merely refused TIME, it may still allow the other commands.
	if timeErr != nil && !transport.IsAnswer(timeErr) {
		return timeErr
	}
	steps := []func(*replies, *Config) error{
		m.readInfo, m.readConfig, m.readPermissions, m.readKeys,
	}
	for _, step := range steps {
		switch err := step(r, s); {
		case transport.Redirects(err):
			m.addFinding(FindingClusterNode, clusterNodeText)
			return nil
		case transport.IsAnswer(err) && timeErr == nil:
			m.addFinding(FindingNoScripts, "does not run Lua scripts, which locks need: %w", err)
			return nil
		case err != nil:
			return err
		}
	}
	return nil
}

// readClock sets RoundTrip and ClockOffset from c. If c failed, any earlier measurement is kept.
func (m *MasterHealth) readClock(c clockReading) {
	if c.Err() == nil || m.RoundTrip == 0 {
		m.RoundTrip = c.received.Sub(c.sent)
	}
	if c.Err() == nil {
		m.ClockOffset = c.Val().Sub(c.sent.Add(m.RoundTrip / 2))
	}
}

// serverBehind returns a single-server client with timeouts applied. For a cluster, every client
// picks the same server, so that a cluster listed twice is detected. A client of any other type is
// returned unchanged.
func serverBehind(ctx context.Context, client redis.UniversalClient, s *Config) (redis.UniversalClient, error) {
	switch c := transport.Unwrap(client).(type) {
	case *redis.Client:
		return withReplyTimeout(c, s.Timeout), nil
	case *redis.ClusterClient:
		server, err := c.MasterForKey(ctx, s.prefix+testKey)
		if err != nil {
			return client, err
		}
		return serverBehind(ctx, server, s)
	}
	return client, nil
}

// hasRunID reports whether the server reported a run_id. One that is all zeros does not count.
func (m *MasterHealth) hasRunID() bool { return strings.Trim(m.RunID, "0") != "" }

func (m *MasterHealth) isReplica() bool { return m.Role != "" && m.Role != "master" }

// readInfo fills in m from the INFO reply. A master that denies the command yields a finding rather
// than an error.
func (m *MasterHealth) readInfo(r *replies, _ *Config) error {
	text, err := r.info.Result()
	const effect = "so the client cannot detect a server that is listed twice, follow a DNS change, " +
		"or ignore its vote after a restart or an eviction"
	switch {
	case isUnknownCommand(err):
		m.addRenamed(FindingNoInfo, "INFO", effect, err)
		return nil
	case transport.CauseOf(err) == transport.CauseNoRights:
		m.addFinding(FindingNoInfo, "this user cannot run INFO, %s (%w)", effect, err)
		return nil
	case transport.IsAnswer(err):
		m.addRefused(FindingNoInfo, "INFO", effect, err)
		return nil
	}
	m.parseInfo(text)
	m.showsRestarts, m.showsEvictions = rejoin.ShowsRestarts(text), rejoin.ShowsEvictions(text)
	if !m.hasRunID() {
		m.addFinding(FindingNoRunID,
			"its INFO has no run_id, so it gets two votes if two addresses point to it, and the client cannot follow a DNS change")
	}
	if m.isReplica() {
		m.addFinding(FindingReplica, replicaText)
	}
	return err
}

// parseInfo fills in m's fields from an INFO reply.
func (m *MasterHealth) parseInfo(info string) {
	for line := range strings.Lines(info) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		switch key {
		case "redis_version":
			if m.Version == "" {
				m.Version = value
			}
		case "valkey_version":
			m.Version = value // Valkey also sends a redis_version, for compatibility
		case "run_id":
			m.RunID = value
		case "role":
			m.Role = value
		case "cluster_enabled":
			m.clustered = value == "1"
		case "maxmemory_policy": // managed services do not offer CONFIG
			m.MaxmemoryPolicy = value
		case "aof_enabled":
			m.AppendOnly = map[string]string{"0": "no", "1": "yes"}[value]
		case "uptime_in_seconds":
			seconds, err := strconv.ParseInt(value, 10, 32)
			m.Uptime = time.Duration(seconds) * time.Second
			m.UptimeKnown = err == nil
		case "min_slaves_good_slaves": // present only if min-replicas-to-write is in effect
			m.needsReplicas = true
		case "used_memory":
			used, _ := strconv.ParseInt(value, 10, 64)
			m.usedMemory += used
		case "mem_not_counted_for_evict":
			buffers, _ := strconv.ParseInt(value, 10, 64)
			m.usedMemory -= buffers
		case "maxmemory":
			m.maxMemory, _ = strconv.ParseInt(value, 10, 64)
		case "connected_slaves":
			m.Replicas, _ = strconv.Atoi(value)
		}
	}
}

// readConfig fills in m from the CONFIG GET replies. A master that denies the command or hides its
// settings yields a finding rather than an error.
func (m *MasterHealth) readConfig(r *replies, s *Config) error {
	values := map[string]string{}
	for _, reply := range r.config {
		found, err := reply.Result()
		if transport.CauseOf(err) == transport.CauseNoRights {
			m.addFinding(FindingNoConfig, "this user lacks permission to run CONFIG GET, so the following are unknown: %s (%w)",
				m.unknowns(s), err)
			return nil
		}
		if err != nil && !transport.IsAnswer(err) {
			return err
		}
		maps.Copy(values, found)
	}
	m.MaxmemoryPolicy = cmp.Or(values["maxmemory-policy"], m.MaxmemoryPolicy)
	m.AppendOnly = cmp.Or(values["appendonly"], m.AppendOnly)
	m.AppendFsync = values["appendfsync"]
	m.minReplicas, _ = strconv.Atoi(values["min-replicas-to-write"])
	m.maxLag, _ = strconv.Atoi(values["min-replicas-max-lag"])
	if m.minReplicas > 0 && m.maxLag > 0 { // in case the user may not run INFO
		m.needsReplicas = true
	}
	// Some providers accept CONFIG GET but omit most settings.
	m.Managed = m.AppendFsync == ""
	if m.Managed {
		m.addFinding(FindingNoConfig, "hides its settings, as a managed Redis does, so the following are unknown: %s",
			m.unknowns(s))
	}
	if values["no-appendfsync-on-rewrite"] == "yes" && m.AppendOnly == "yes" && s.Rejoining == nil {
		m.addFinding(FindingNoRewriteSync,
			"no-appendfsync-on-rewrite is yes, so a power failure during a rewrite can erase its most recent locks")
	}
	return nil
}

// unknowns lists the properties that INFO did not supply for a master without CONFIG.
func (m *MasterHealth) unknowns(s *Config) string {
	names := []string{"appendfsync"}
	for _, field := range []struct {
		name  string
		known bool
	}{
		{"appendonly", m.AppendOnly != ""}, {"maxmemory-policy", m.MaxmemoryPolicy != ""},
		{"version", m.Version != ""}, {"role", m.Role != ""}, {"uptime", m.UptimeKnown},
	} {
		if !field.known {
			names = append(names, field.name)
		}
	}
	if s.inGroup {
		names = append(names, "min-replicas-to-write", "min-replicas-max-lag")
	}
	return strings.Join(names, ", ")
}

// evaluate adds findings for the master's version, clock, settings and uptime.
func (m *MasterHealth) evaluate(s *Config) {
	if m.Version != "" && versionLess(m.Version, minVersion) {
		m.addFinding(FindingOldVersion, "its version (%s) is older than %s", m.Version, minVersion)
	}
	if off := m.ClockOffset.Abs() - m.RoundTrip; off > maxClockOffset {
		m.addFinding(FindingClock, "its clock differs from this machine's by %v", m.ClockOffset.Round(time.Millisecond))
	}
	const secondHolder = "and other clients can then acquire them"
	afterEviction, afterRestart := secondHolder, secondHolder
	if s.DelaysAfterEviction(m) {
		afterEviction = "so it has no vote for one TTL after each eviction"
	}
	if !s.TrustsMasters && m.showsRestarts {
		afterRestart = "and it then has no vote for one TTL, unless a new client takes it for a new server"
	}
	if m.MaxmemoryPolicy != "" && m.MaxmemoryPolicy != "noeviction" {
		m.addFinding(FindingEviction, "maxmemory-policy %s may evict locks, %s", m.MaxmemoryPolicy, afterEviction)
	}
	if s.Rejoining != nil {
		switch err := s.Rejoining(m.Uptime); {
		case err == nil: // the master may vote
		case m.UptimeKnown:
			m.addFinding(FindingRejoining, "%w", err)
		case m.Version != "": // INFO works but omits the uptime
			m.addFinding(FindingRejoining, "its uptime is unknown, so a rejoin delay must assume that it %w", err)
		}
		return // the rejoin delay protects against data loss on restart
	}
	switch {
	case m.AppendOnly == "no":
		m.addFinding(FindingNoPersistence, "appendonly is off, so a restart loses its locks, %s", afterRestart)
	case m.AppendFsync != "" && m.AppendFsync != "always":
		m.addFinding(FindingLateSync, "appendfsync is %s, so a power failure can erase its most recent locks, %s",
			m.AppendFsync, secondHolder)
	}
	keepsLocks := m.AppendOnly == "yes" && m.AppendFsync == "always"
	if m.UptimeKnown && m.Uptime < s.TTL && !keepsLocks {
		m.addFinding(FindingRestarted,
			"it started %v ago, which is less than the TTL: it may have lost locks that are still held",
			m.Uptime)
	}
}

// versionLess reports whether the dotted version number a is less than b.
func versionLess(a, b string) bool {
	aParts, bParts := strings.Split(a, "."), strings.Split(b, ".")
	for i := range bParts {
		x, y := 0, 0
		if i < len(aParts) {
			x, _ = strconv.Atoi(aParts[i])
		}
		y, _ = strconv.Atoi(bParts[i])
		if x != y {
			return x < y
		}
	}
	return false
}
