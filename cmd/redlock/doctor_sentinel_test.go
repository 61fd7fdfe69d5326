//go:build unix

package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/chaos/live/sentinel"
	"github.com/quorumlock/quorumlock/redlock"
)

func TestDoctorChecksARealSentinelGroup(t *testing.T) {
	t.Parallel()
	g, err := sentinel.Start(t.Context(), processPool(t), chaos.Sentinel{DownAfter: time.Hour})
	must(t, err)
	defer g.Close()
	first := "redis://" + g.Sentinels[0].Addr() + "?dial_timeout=1m&master_name=" + g.Addresses().Options().MasterName
	all := fmt.Sprintf("%s&addr=%s&addr=%s", first, g.Sentinels[1].Addr(), g.Sentinels[2].Addr())
	check := func(url string) result { return execute(envWith(url), "doctor") }
	servers := append([]*masters.Master{g.Master}, g.Replicas...)
	set := func(name, value string) {
		for _, server := range servers {
			must(t, server.Client().ConfigSet(bounded(t), name, value).Err())
		}
	}
	set("appendfsync", "always")
	set("appendonly", "yes")
	check(all).assertExit(t, exitWarning, "min-replicas-to-write is off")

	set("min-replicas-to-write", "1")
	set("min-replicas-max-lag", "10")
	check(all).assertExit(t, exitWarning, "min-replicas-max-lag is 10", "min-replicas-max-lag 2"+onEveryServer)

	set("min-replicas-max-lag", "2")
	var got result
	eventually(t, "the group is fine", func() bool {
		got = check(all)
		return got.status == exitHealthy && strings.Count(got.stdout, "up: 3 of 3, needed: 2; replicas that could take over: 2") == 3
	})
	got.assertExit(t, exitHealthy, "the master is 127.0.0.1:", "found no problems, but only stopping the master proves that failover works")
	check(first).assertExit(t, exitHealthy, "the URL omits", "&addr="+g.Sentinels[1].Addr(), "&addr="+g.Sentinels[2].Addr())

	must(t, g.Master.Client().Do(bounded(t), "ACL", "SETUSER", "app", "on", ">pw", "~*", "allchannels", "+@all").Err())
	check(all+"&username=app&password=pw").assertExit(t, exitWarning, "set it up like the master")
	for _, r := range g.Replicas {
		must(t, r.Client().Do(bounded(t), "ACL", "SETUSER", "app", "on", ">pw", "~*", "+@all", "-evalsha").Err())
	}
	check(all+"&username=app&password=pw").assertExit(t, exitWarning, "may not run EVALSHA", "set it up like the master")

	// One replica differs from the master in one thing. The remedy makes the group healthy again.
	asApp := strings.Replace(all, "?", "/2?", 1) + "&username=app&password=pw"
	for _, server := range servers {
		masterstest.Do(t, server.Client(), masterstest.Words("ACL SETUSER app reset on >pw ~* allchannels +@all")...)
	}
	for _, c := range []struct{ change, finding, remedy string }{
		{"ACL SETUSER app resetkeys ~quorumlock:*", `may not use the keys ["report"`, "ACL SETUSER app ~*"},
		{"ACL SETUSER app -select", "may not run SELECT", "ACL SETUSER app +select"},
		{"ACL SETUSER app -publish", "channels that wake waiters", "ACL SETUSER app +publish"},
		{"CONFIG SET maxmemory 1", "its maxmemory is 1", "CONFIG SET maxmemory 0"},
		{"CONFIG SET maxmemory-policy allkeys-lru", "allkeys-lru may evict locks", "CONFIG SET maxmemory-policy noeviction"},
		{"CONFIG SET appendfsync no", "appendfsync is no", "CONFIG SET appendfsync always"},
		{"CONFIG SET min-replicas-max-lag 0", "min-replicas-to-write is off", "CONFIG SET min-replicas-max-lag 2"},
	} {
		replica := g.Replicas[0]
		masterstest.Do(t, replica.Client(), masterstest.Words(c.change)...)
		execute(envWith(asApp), append(doctor, "--key=report")...).assertExit(t, exitWarning, "the replica "+replica.Addr(), c.finding, onEveryServer)
		masterstest.Do(t, replica.Client(), masterstest.Words(c.remedy)...)
	}
	execute(envWith(asApp), append(doctor, "--key=report")...).assertExit(t, exitHealthy)

	// A user without CONFIG cannot see the settings for a cut, but one without INFO can.
	masterstest.Do(t, g.Master.Client(), masterstest.Words("ACL SETUSER app -config")...)
	check(asApp).assertExit(t, exitHealthy, "unknown: appendfsync, min-replicas-to-write, min-replicas-max-lag")
	masterstest.Do(t, g.Replicas[0].Client(), masterstest.Words("ACL SETUSER app -info")...)
	masterstest.Do(t, g.Replicas[0].Client(), masterstest.Words("CONFIG SET min-replicas-to-write 2")...)
	check(asApp).assertExit(t, exitWarning, "a new master would refuse all locks")
	set("min-replicas-to-write", "1")

	for _, server := range servers { // monitoring takes this command for an attack
		if stats := masterstest.Do(t, server.Client(), "INFO", "commandstats"); strings.Contains(stats, "cmdstat_slaveof") {
			t.Errorf("doctor has sent SLAVEOF:\n%s", stats)
		}
	}

	for _, s := range g.Sentinels {
		must(t, s.Client().Do(bounded(t), "ACL", "SETUSER", "locks", "on", ">pw").Err())
	}
	got = check(strings.Replace(all, "//", "//locks:pw@", 1))
	got.assertExit(t, exitCritical, "this Sentinel needs", "+sentinel|get-master-addr-by-name")
	if strings.Contains(got.stdout, "+eval") {
		t.Errorf("doctor blames the master: %v", got)
	}

	for _, s := range g.Sentinels {
		must(t, s.Client().Do(bounded(t), "ACL", "SETUSER", "locks", "on", ">pw", "+sentinel|get-master-addr-by-name").Err())
	}
	check(strings.Replace(all, "//", "//locks:pw@", 1)).assertExit(t, exitHealthy, "no details available", "see the notes for what could not be checked")

	for _, s := range g.Sentinels[1:] {
		must(t, s.Client().Do(bounded(t), "SENTINEL", "REMOVE", g.Addresses().Options().MasterName).Err())
	}
	check(all).assertExit(t, exitWarning, "does not know this master_name", "needs 2 Sentinels, but the group has only 1")
}

func TestSubcommandsSayWhereThePasswordOfAGroupsMasterGoes(t *testing.T) {
	t.Parallel()
	master, s := startSentinel(t)
	must(t, master.Client().Do(bounded(t), "ACL", "SETUSER", "default", "resetpass", ">s3cr3t").Err())
	env := envWith("redis://:s3cr3t@" + s.Addr() + "?dial_timeout=1m&master_name=main")
	execute(env, "doctor").assertExit(t, exitCritical, "the master rejected the credentials", "username and password parameters")
	execute(env, "run", "--key", "job", "true").assertExit(t, exitNoQuorum, "username and password parameters")
}

func TestDoctorAsksForMinReplicasOnlyWithSeveralReplicas(t *testing.T) {
	for replicas, note := range []bool{true, true, false, false} {
		if isNote(redlock.FindingNoMinReplicas, redlock.MasterHealth{Replicas: replicas}, true) != note {
			t.Errorf("%d replicas: want a note: %v", replicas, note)
		}
	}
}
