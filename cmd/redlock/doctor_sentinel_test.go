//go:build unix

package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live/sentinel"
	"github.com/quorumlock/quorumlock/redlock"
)

func TestDoctorJudgesARealSentinelGroup(t *testing.T) {
	t.Parallel()
	g, err := sentinel.Start(t.Context(), processPool(t), chaos.Sentinel{DownAfter: time.Hour})
	must(t, err)
	defer g.Close()
	first := "redis://" + g.Sentinels[0].Addr() + "?dial_timeout=1m&master_name=" + g.Addresses().Options().MasterName
	all := fmt.Sprintf("%s&addr=%s&addr=%s", first, g.Sentinels[1].Addr(), g.Sentinels[2].Addr())
	check := func(url string) result { return execute(envWith(url), "doctor") }
	set := func(name, value string) { must(t, g.Master.Client().ConfigSet(bounded(t), name, value).Err()) }
	set("appendfsync", "always")
	set("appendonly", "yes")
	check(all).want(t, exitWarning, "min-replicas-to-write is off")

	set("min-replicas-to-write", "1")
	var got result
	eventually(t, "the group is fine", func() bool {
		got = check(all)
		return got.status == exitHealthy && strings.Count(got.stdout, "up: 3 of 3, needed: 2; replicas that could take over: 2") == 3
	})
	got.want(t, exitHealthy, "the master is 127.0.0.1:", "the masters are fine")
	check(first).want(t, exitHealthy, "the URL lacks", "&addr="+g.Sentinels[1].Addr(), "&addr="+g.Sentinels[2].Addr())

	must(t, g.Master.Client().Do(bounded(t), "ACL", "SETUSER", "app", "on", ">pw", "~*", "allchannels", "+@all").Err())
	check(all+"&username=app&password=pw").want(t, exitWarning, "give it the master's users")
	for _, r := range g.Replicas {
		must(t, r.Client().Do(bounded(t), "ACL", "SETUSER", "app", "on", ">pw", "~*", "+@all", "-evalsha").Err())
	}
	check(all+"&username=app&password=pw").want(t, exitWarning, "may not run EVALSHA", "give it the master's users")

	for _, r := range g.Replicas { // a lag of 0 turns the other setting off, so the group must stay healthy below
		must(t, r.Client().ConfigSet(bounded(t), "min-replicas-to-write", "2").Err())
		must(t, r.Client().ConfigSet(bounded(t), "min-replicas-max-lag", "0").Err())
	}

	for _, s := range g.Sentinels {
		must(t, s.Client().Do(bounded(t), "ACL", "SETUSER", "locks", "on", ">pw").Err())
	}
	got = check(strings.Replace(all, "//", "//locks:pw@", 1))
	got.want(t, exitCritical, "this Sentinel needs", "+sentinel|get-master-addr-by-name")
	if strings.Contains(got.stdout, "+eval") {
		t.Errorf("doctor blames the master: %v", got)
	}

	for _, s := range g.Sentinels {
		must(t, s.Client().Do(bounded(t), "ACL", "SETUSER", "locks", "on", ">pw", "+sentinel|get-master-addr-by-name").Err())
	}
	check(strings.Replace(all, "//", "//locks:pw@", 1)).want(t, exitHealthy, "the rest is unknown", "the notes say what is unknown")

	for _, s := range g.Sentinels[1:] {
		must(t, s.Client().Do(bounded(t), "SENTINEL", "REMOVE", g.Addresses().Options().MasterName).Err())
	}
	check(all).want(t, exitWarning, "does not know this master_name", "needs 2 Sentinels, and has only 1")
}

func TestSubcommandsSayWhereThePasswordOfAGroupsMasterGoes(t *testing.T) {
	t.Parallel()
	master, s := startSentinel(t)
	must(t, master.Client().Do(bounded(t), "ACL", "SETUSER", "default", "resetpass", ">s3cr3t").Err())
	env := envWith("redis://:s3cr3t@" + s.Addr() + "?dial_timeout=1m&master_name=main")
	execute(env, "doctor").want(t, exitCritical, "the master refuses the login", "parameters username and password")
	execute(env, "run", "--key", "job", "true").want(t, exitNoQuorum, "parameters username and password")
}

func TestDoctorAsksForMinReplicasOnlyWhereMakeOddsDoes(t *testing.T) {
	for replicas, note := range []bool{true, true, false, false} {
		if isNote(redlock.FindingNoMinReplicas, redlock.MasterHealth{Replicas: replicas}, true) != note {
			t.Errorf("%d replicas: want a note: %v", replicas, note)
		}
	}
}
