package redlock

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

const (
	// minVersion is the oldest supported version of Redis.
	minVersion = "6.2"

	// maxClockOffset is the offset from which a finding warns. Clocks that differ much make tokens depend on the counters alone.
	maxClockOffset = time.Second
)

// inspect reads the version and the settings of one master, and tries the commands that locks need.
func inspect(bound context.Context, name string, client redis.UniversalClient, s *settings) MasterHealth {
	ctx, cancel := context.WithTimeout(bound, checkTimeout)
	defer cancel()
	m := MasterHealth{Node: name}
	if single, ok := transport.Unwrap(client).(*redis.Client); ok {
		client = transport.WithTimeout(single, checkTimeout)
	}

	before := time.Now()
	now, refused := client.Time(ctx).Result()
	m.RoundTrip = time.Since(before)
	err := refused
	if err == nil {
		m.ClockOffset = now.Sub(before.Add(m.RoundTrip / 2))
	} else if transport.IsAnswer(err) {
		err = nil // other commands may be allowed
	}
	for _, question := range []func(context.Context, redis.UniversalClient, *settings) error{m.readInfo, m.readConfig, m.tryRights} {
		if err == nil {
			err = question(ctx, client, s)
		}
	}
	if transport.IsAnswer(err) && refused == nil {
		m.addFinding(FindingNoScripts, "does not run Lua scripts, which locks need: %w", err)
		err = nil
	}
	if err != nil { // there is no connection
		m = MasterHealth{Node: name}
		m.findDisconnection(bound, client, err)
		return m
	}
	m.Reachable = true
	m.evaluate(s)
	return m
}

func (m *MasterHealth) readInfo(ctx context.Context, client redis.UniversalClient, _ *settings) error {
	text, err := client.Info(ctx).Result() // all sections, because before 7.0 INFO accepts at most one name
	if transport.IsAnswer(err) {
		m.addFinding(FindingNoInfo, "this user may not run INFO, so a server that is given twice is not found, "+
			"and WithRejoinDelay cannot be used (%w)", err)
		return nil
	}
	m.parseInfo(text)
	if m.Role != "" && m.Role != "master" {
		m.addFinding(FindingReplica, replicaText)
	}
	return err
}

// parseInfo reads the fields of a reply to INFO.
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
		case "uptime_in_seconds":
			seconds, _ := strconv.ParseInt(value, 10, 32)
			m.Uptime = time.Duration(seconds) * time.Second
		}
	}
}

func (m *MasterHealth) readConfig(ctx context.Context, client redis.UniversalClient, _ *settings) error {
	for _, setting := range []struct {
		name string
		into *string
	}{
		{"maxmemory-policy", &m.MaxmemoryPolicy},
		{"appendonly", &m.AppendOnly},
		{"appendfsync", &m.AppendFsync},
	} {
		values, err := client.ConfigGet(ctx, setting.name).Result()
		if transport.IsAnswer(err) {
			m.addFinding(FindingNoConfig, "this user may not run CONFIG GET, so settings that lose locks are not found (%w)", err)
			return nil
		}
		if err != nil {
			return err
		}
		*setting.into = values[setting.name]
	}
	return nil
}

// evaluate adds findings for the master's version, clock, settings and uptime.
func (m *MasterHealth) evaluate(s *settings) {
	if m.Version != "" && versionLess(m.Version, minVersion) {
		m.addFinding(FindingOldVersion, "its version %s is older than %s", m.Version, minVersion)
	}
	if off := m.ClockOffset.Abs() - m.RoundTrip; off > maxClockOffset {
		m.addFinding(FindingClock, "its clock is %v off this machine's", m.ClockOffset.Round(time.Millisecond))
	}
	if m.MaxmemoryPolicy != "" && m.MaxmemoryPolicy != "noeviction" {
		m.addFinding(FindingEviction, "maxmemory-policy %s may delete locks", m.MaxmemoryPolicy)
	}
	if s.rejoinDelay > 0 {
		if left := rejoinsIn(s.rejoinDelay, m.Uptime); m.RunID != "" && left > 0 {
			m.addFinding(FindingRejoining, "%w", &RejoinError{Left: left})
		}
		return // the rejoin delay covers the loss of data in a restart
	}
	switch {
	case m.AppendOnly == "no":
		m.addFinding(FindingNoPersistence, "appendonly is off, so a restart loses its locks, and other clients can get them")
	case m.AppendFsync != "" && m.AppendFsync != "always":
		m.addFinding(FindingLateSync, "appendfsync is %s, so a power loss loses its latest locks, and other clients can get them", m.AppendFsync)
	}
	if m.RunID != "" && m.Uptime < s.ttl {
		m.addFinding(FindingRestarted, "it started %v ago, which is less than the TTL: it may have lost locks that are still held", m.Uptime)
	}
}

// versionLess compares dotted numbers.
func versionLess(a, b string) bool {
	as, bs := strings.Split(a, "."), strings.Split(b, ".")
	for i := range bs {
		x, y := 0, 0
		if i < len(as) {
			x, _ = strconv.Atoi(as[i])
		}
		y, _ = strconv.Atoi(bs[i])
		if x != y {
			return x < y
		}
	}
	return false
}
