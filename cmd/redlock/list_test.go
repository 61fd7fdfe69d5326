//go:build unix

package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// lockValue looks like the value of a lock of version 0.1.
var lockValue = strings.Repeat("5a", 20)

func (c *cluster) list(args ...string) (list lockList) {
	c.t.Helper()
	got := execute(c.env(), append([]string{"list", "--json"}, args...)...)
	got.assertExit(c.t, 0)
	must(c.t, json.Unmarshal([]byte(got.stdout), &list))
	if strings.Contains(got.stdout, lockValue) {
		c.t.Errorf("the output has a value: %v", got)
	}
	return list
}

func (list lockList) requireLocks(t *testing.T, names ...string) {
	t.Helper()
	if !list.Complete || !slices.EqualFunc(list.Locks, names, func(s lockStatus, name string) bool { return s.Key == name }) {
		t.Fatalf("want %q: %+v", names, list)
	}
}

func TestListShowsLocksAndNoOtherData(t *testing.T) {
	c := startMasters(t, 3)
	c.do("MSET {text}:fence 1 {list}:fence 1 {old}:fence 1 {garden}:fence wood {lasting}:fence 1 lasting " + lockValue)
	c.do("SET text private EX 600")
	c.do("LPUSH list private")
	for _, key := range []string{"session", "garden", "old"} {
		c.do("SET " + key + " " + lockValue + " EX 600")
	}
	must(t, c.acquire("released").Release(bounded(t)))
	names := []string{"a", "b\n*", "c{d}e", "f}", "{g}"}
	for _, name := range names {
		c.acquire(name)
	}
	c.list().requireLocks(t, slices.Insert(names, 4, "old")...)

	waiter, err := redlock.Connect(bounded(t), c.urls(""), withLongTimeout(time.Minute)...)
	must(t, err)
	defer waiter.Close()
	go waiter.Acquire(t.Context(), "a")
	eventually(t, "list shows the waiter", func() bool { return c.list("a").Locks[0].Waiters == 1 })
	a := c.list("a")
	a.requireLocks(t, "a")
	if s := a.Locks[0]; s.State != redlock.StateHeld || s.LeftMS == nil || *s.LeftMS <= 0 || !strings.Contains(s.Holder, ":") {
		t.Errorf("%+v", s)
	}
	execute(c.env(), "list").assertExit(t, 0, a.Locks[0].Holder, `"b\n*"`, "locks: 6\n")

	c.kill(0)
	execute(c.env(), "list").assertExit(t, 0, "locks: 6\n", "connection refused")
	c.kill(1)
	execute(c.env(), "list").assertExit(t, exitNoQuorum, "incomplete: 1 of 3")
}

func TestListAndStatusFindKeysThatHaveOutlivedTheirCounters(t *testing.T) {
	c := startServers(t, 1)
	for _, key := range []string{"report", "{export}:slot:2"} {
		must(t, c.masters[0].Client().Set(bounded(t), key, lockValue+" web", 0).Err())
	}
	for _, key := range []string{"a", "b", "c"} { // other data must not use up the limit
		c.do("SET " + key + " " + lockValue)
	}
	c.list("--limit=2").requireLocks(t, "{export}:slot:2", "report")
	c.do("ACL SETUSER looks on >secret ~* +get")
	for _, env := range [][]string{c.env(), envWith(c.urls("looks:secret")...)} {
		execute(env, "status", "export").assertExit(t, 0, "held slots: 1")
	}
}

func TestListIsBounded(t *testing.T) {
	c := startServers(t, 1)
	const fill = `for i = 1, 2500 do redis.call('SET', i, ARGV[1], 'EX', 600) redis.call('SET', '{' .. i .. '}:fence', 1) end return 1`
	must(t, c.masters[0].Client().Eval(bounded(t), fill, nil, lockValue).Err())
	execute(c.env(), "list", "--limit=2500").assertExit(t, 0, "locks: 2500\n")
	execute(c.env(), "list").assertExit(t, 0, "locks: 1000; incomplete")
	for _, bound := range []string{"--limit=1", "--timeout=1ns"} {
		c.do("CONFIG RESETSTAT")
		execute(c.env(), "list", bound).assertExit(t, 0, "incomplete")
		if stats := c.masters[0].Client().Info(bounded(t), "commandstats").Val(); !strings.Contains(stats, "cmdstat_scan:calls=1,") {
			t.Errorf("%s does not end the search: %s", bound, stats)
		}
	}
	execute(c.env(), "list", "--limit=0").assertExit(t, exitUsage, "--limit")
	execute(c.env(), "list", "--timeout=0").assertExit(t, exitUsage, "--timeout")
}

func TestListFindsLocksOfStrictMode(t *testing.T) {
	c := startMasters(t, 3)
	execute(c.env(), "init", "--first", "--longest-ttl=10ms").assertExit(t, 0)
	execute(c.env(), "run", "--strict", "--key=k", longTTL, "--min-hold=5m", "true").assertExit(t, 0)
	c.do("SET " + transport.SharedCounterKey("session") + " 1")
	c.do("SET session "+lockValue+" EX 600", 0)
	c.list("--strict").requireLocks(t, "k")
	execute(c.env(), "list").assertExit(t, 0, "only with --strict")
}

func TestListSaysIfItHasSeenOnlyOneShard(t *testing.T) {
	for info, want := range map[string]string{
		"cluster_size:1\r\n": "locks: 0\n", "cluster_size:12\r\n": "locks: 0; incomplete; a cluster node", "": "locks: 0; incomplete",
	} {
		node, err := server.NewServer("127.0.0.1:0")
		must(t, err)
		t.Cleanup(node.Close)
		for command, reply := range map[string]string{
			"HELLO":   "%1\r\n+mode\r\n+cluster\r\n",
			"SCAN":    "*2\r\n$1\r\n0\r\n*0\r\n",
			"CLUSTER": fmt.Sprintf("$%d\r\n%s\r\n", len(info), info),
		} {
			must(t, node.Register(command, func(p *server.Peer, _ string, _ []string) { p.WriteRaw(reply) }))
		}
		execute(envWith(node.Addr().String()), "list").assertExit(t, 0, want)
	}
}
