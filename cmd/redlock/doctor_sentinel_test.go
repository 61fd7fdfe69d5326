//go:build unix

package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/chaos/live/sentinel"
	"github.com/quorumlock/quorumlock/redlock"
)

// healthySentinel is doctor's line for a Sentinel that sees the whole group.
const healthySentinel = "up: 3 of 3, needed: 2; replicas that could take over: 2"

// A group takes seconds to start, so the subtests share one, and each builds on the previous one's settings.
func TestDoctorChecksARealSentinelGroup(t *testing.T) {
	t.Parallel()
	g, err := sentinel.Start(t.Context(), processPool(t), chaos.Sentinel{DownAfter: time.Hour})
	require.NoError(t, err)
	defer g.Close()

	masterName := g.Addresses().Options().MasterName
	firstSentinelURL := "redis://" + g.Sentinels[0].Addr() + "?dial_timeout=1m&master_name=" + masterName
	url := fmt.Sprintf("%s&addr=%s&addr=%s", firstSentinelURL, g.Sentinels[1].Addr(), g.Sentinels[2].Addr())
	appURL := url + "&username=app&password=pw"
	appInDatabase2 := envWith(strings.Replace(appURL, "?", "/2?", 1))
	servers := append([]*masters.Master{g.Master}, g.Replicas...)
	replica := g.Replicas[0]
	sendTo(t, "CONFIG SET appendfsync always", servers...)
	sendTo(t, "CONFIG SET appendonly yes", servers...)

	t.Run("min-replicas settings", func(t *testing.T) {
		execute(envWith(url), "doctor").assertExit(t, exitWarning, "min-replicas-to-write is off")

		sendTo(t, "CONFIG SET min-replicas-to-write 1", servers...)
		sendTo(t, "CONFIG SET min-replicas-max-lag 10", servers...)
		execute(envWith(url), "doctor").
			assertExit(t, exitWarning, "min-replicas-max-lag is 10", "min-replicas-max-lag 2"+onEveryServer)
	})

	t.Run("healthy group", func(t *testing.T) {
		sendTo(t, "CONFIG SET min-replicas-max-lag 2", servers...)

		var got result
		eventually(t, "the group is healthy", func() bool {
			got = execute(envWith(url), "doctor")
			return got.status == exitHealthy && strings.Count(got.stdout, healthySentinel) == 3
		})

		got.assertExit(t, exitHealthy,
			"the master is 127.0.0.1:", "found no problems, but only stopping the master proves that failover works")
	})

	t.Run("URL omits Sentinels", func(t *testing.T) {
		execute(envWith(firstSentinelURL), "doctor").
			assertExit(t, exitHealthy, "the URL omits", "&addr="+g.Sentinels[1].Addr(), "&addr="+g.Sentinels[2].Addr())
	})

	t.Run("replicas lack the user or its permissions", func(t *testing.T) {
		sendTo(t, "ACL SETUSER app on >pw ~* allchannels +@all", g.Master)

		execute(envWith(appURL), "doctor").assertExit(t, exitWarning, "set it up like the master")

		sendTo(t, "ACL SETUSER app on >pw ~* +@all -evalsha", g.Replicas...)
		execute(envWith(appURL), "doctor").
			assertExit(t, exitWarning, "cannot run EVALSHA", "set it up like the master")
	})

	t.Run("one replica differs from the master", func(t *testing.T) {
		sendTo(t, "ACL SETUSER app reset on >pw ~* allchannels +@all", servers...)

		tests := []struct {
			change, finding, remedy string
		}{
			{
				change:  "ACL SETUSER app resetkeys ~quorumlock:*",
				finding: `lacks permission to use the keys ["report"`,
				remedy:  "ACL SETUSER app ~*",
			},
			{change: "ACL SETUSER app -select", finding: "lacks permission to run SELECT", remedy: "ACL SETUSER app +select"},
			{
				change:  "ACL SETUSER app -publish",
				finding: "channels that wake waiters",
				remedy:  "ACL SETUSER app +publish",
			},
			{change: "CONFIG SET maxmemory 1", finding: "its maxmemory is 1", remedy: "CONFIG SET maxmemory 0"},
			{
				change:  "CONFIG SET maxmemory-policy allkeys-lru",
				finding: "allkeys-lru may evict locks",
				remedy:  "CONFIG SET maxmemory-policy noeviction",
			},
			{
				change:  "CONFIG SET appendfsync no",
				finding: "appendfsync is no",
				remedy:  "CONFIG SET appendfsync always",
			},
			{
				change:  "CONFIG SET min-replicas-max-lag 0",
				finding: "min-replicas-to-write is off",
				remedy:  "CONFIG SET min-replicas-max-lag 2",
			},
		}
		for _, tt := range tests {
			sendTo(t, tt.change, replica)
			got := executeDoctor(appInDatabase2, "--key=report")
			sendTo(t, tt.remedy, replica)

			got.assertExit(t, exitWarning, "the replica "+replica.Addr(), tt.finding, onEveryServer)
		}

		executeDoctor(appInDatabase2, "--key=report").assertExit(t, exitHealthy)
	})

	t.Run("settings are unknown without CONFIG", func(t *testing.T) {
		sendTo(t, "ACL SETUSER app -config", g.Master)

		execute(appInDatabase2, "doctor").
			assertExit(t, exitHealthy, "unknown: appendfsync, min-replicas-to-write, min-replicas-max-lag")
	})

	t.Run("settings are checked without INFO", func(t *testing.T) {
		sendTo(t, "ACL SETUSER app -info", replica)
		sendTo(t, "CONFIG SET min-replicas-to-write 2", replica)
		defer sendTo(t, "CONFIG SET min-replicas-to-write 1", servers...)

		execute(appInDatabase2, "doctor").assertExit(t, exitWarning, "a new master would refuse all locks")
	})

	// Monitoring tools treat SLAVEOF as an attack.
	t.Run("SLAVEOF is never sent", func(t *testing.T) {
		for _, server := range servers {
			assert.NotContains(t, masterstest.Do(t, server.Client(), "INFO", "commandstats"), "cmdstat_slaveof")
		}
	})

	t.Run("Sentinel user lacks permissions", func(t *testing.T) {
		env := envWith(strings.Replace(url, "//", "//locks:pw@", 1))

		sendTo(t, "ACL SETUSER locks on >pw", g.Sentinels...)
		got := execute(env, "doctor")
		got.assertExit(t, exitCritical, "this Sentinel needs", "+sentinel|get-master-addr-by-name")
		assert.NotContains(t, got.stdout, "+eval", "doctor must not blame the master")

		sendTo(t, "ACL SETUSER locks on >pw +sentinel|get-master-addr-by-name", g.Sentinels...)
		execute(env, "doctor").
			assertExit(t, exitHealthy, "no details available", "see the notes for what could not be checked")
	})

	t.Run("too few Sentinels know the master", func(t *testing.T) {
		sendTo(t, "SENTINEL REMOVE "+masterName, g.Sentinels[1:]...)

		execute(envWith(url), "doctor").
			assertExit(t, exitWarning, "unknown master_name", "needs 2 Sentinels, but the group has only 1")
	})
}

// sendTo sends a command to each master, replica or Sentinel. The command must succeed.
func sendTo[S interface{ Client() *redis.Client }](t *testing.T, command string, servers ...S) {
	t.Helper()
	for _, server := range servers {
		require.NoError(t, server.Client().Do(bounded(t), masterstest.Words(command)...).Err(), command)
	}
}

func TestCommandsExplainWhereASentinelURLTakesTheMasterPassword(t *testing.T) {
	t.Parallel()
	master, s := startSentinel(t)
	sendTo(t, "ACL SETUSER default resetpass >s3cr3t", master)
	env := envWith("redis://:s3cr3t@" + s.Addr() + "?dial_timeout=1m&master_name=main")

	execute(env, "doctor").assertExit(t, exitCritical,
		"the master rejected the credentials", "username and password parameters")
	execute(env, "run", "--key", "job", "true").assertExit(t, exitNoQuorum, "username and password parameters")
}

func TestDoctorAsksForMinReplicasOnlyWithSeveralReplicas(t *testing.T) {
	tests := []struct {
		name      string
		replicas  int
		onlyANote bool
	}{
		{name: "no replica", replicas: 0, onlyANote: true},
		{name: "one replica", replicas: 1, onlyANote: true},
		{name: "two replicas", replicas: 2, onlyANote: false},
		{name: "three replicas", replicas: 3, onlyANote: false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got := isNote(redlock.FindingNoMinReplicas, redlock.MasterHealth{Replicas: tt.replicas}, true)

			assert.Equal(t, tt.onlyANote, got)
		})
	}
}
