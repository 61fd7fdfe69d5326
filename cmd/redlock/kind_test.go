//go:build unix

package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

func (c *cluster) status(name string) (s lockStatus) {
	c.t.Helper()
	must(c.t, json.Unmarshal([]byte(execute(c.env(), "status", "--json", name).stdout), &s))
	return s
}

func TestCommandsRefuseAWrongKindBeforeTheyNeedMasters(t *testing.T) {
	for args, text := range map[string]string{
		"run --key=k --slots=0 true":              "--slots 0 is not between 1 and 256",
		"lead --key=k --slots=257 true":           "--slots 257",
		"doctor --slots=-1":                       "--slots -1",
		"run --key=k --slots=2 --shared true":     "cannot be used with --slots",
		"run --key=k --shared --min-hold=1s true": "cannot be used with --min-hold",
		"run --key=k --shared --strict true":      "--strict cannot be used with",
		"run --key=k --slots=2 --strict true":     "--strict cannot be used with",
		"lead --key=k --shared true":              "unknown flag",
	} {
		execute(nil, strings.Fields(args)...).assertExit(t, exitUsage, text)
	}
}

func TestCommandsUseAndShowSlots(t *testing.T) {
	c := startMasters(t, 1)
	var held [3]*redlock.Lock
	for range held {
		l := c.acquire("k", redlock.WithSlots(3), redlock.WithOwner("web"))
		held[l.Slot()] = l
	}
	execute(c.env(), "run", longTTL, "--key=k", "--slots=3", "--wait=0", "true").assertExit(t, 75)
	must(t, held[1].Release(bounded(t)))
	for _, command := range []string{"run", "lead"} {
		execute(append(c.env(), slotVar+"=7"), command, longTTL, "--key=k", "--slots=3", "sh", "-c", "echo slot $REDLOCK_SLOT").assertExit(t, 0, "slot 1\n")
	}
	must(t, held[0].Release(bounded(t)))
	execute(c.env(), "status", "k").assertExit(t, 0, "2     held   web", fmt.Sprint(held[2].Token()), "k: held slots: 1; slot 0 is free")
	if s := c.status("k"); s.State != redlock.StateFree || len(s.Slots) != 3 || s.Slots[2].Token != held[2].Token() || s.Slots[2].Slot != 2 {
		t.Errorf("%+v", s)
	}
	execute(c.env(), "list", "k").assertExit(t, 0, "k (slot 2)  held   web", "locks: 1\n")
	c.acquire(transport.SlotKey("k", redlock.MaxSlots-1))
	execute(c.env(), "status", "k").assertExit(t, 0, "255   held", "held slots: 2")
}

func TestCommandsUseAndShowReaders(t *testing.T) {
	c := startMasters(t, 3)
	a, b := c.acquire("k", redlock.WithShared(), redlock.WithOwner("a")), c.acquire("k", redlock.WithShared(), redlock.WithOwner("b"))
	token := fmt.Sprint(a.Token())
	execute(c.env(), "run", longTTL, "--key=k", "--shared", "sh", "-c", "echo $REDLOCK_TOKEN").assertExit(t, 0, token)
	execute(c.env(), "status", "k").assertExit(t, 0, "READER", token, "k: held by readers on", "readers: 2 (a client's readers", "reader b (with all readers")
	if s := c.status("k"); s.State != redlock.StateHeld || len(s.Readers) != 2 || s.Readers[1].Holder != "b" || s.Token != a.Token() || s.GateClosed {
		t.Errorf("%+v", s)
	}
	c.do("SET " + transport.LastSharedKey("k") + " " + token + " EX 600")
	execute(c.env(), "list").assertExit(t, 0, "k     held   readers: 2", "count as one", "locks: 1\n")
	writer := startRedlock(t, c.env(), "run", longTTL, "--key=k", "--wait=forever", "true")
	eventually(t, "the writer has priority", func() bool { return c.status("k").GateClosed })
	must(t, a.Release(bounded(t)))
	must(t, b.Release(bounded(t)))
	writer.wait().assertExit(t, 0)
}

func TestDoctorNamesThePermissionsForSlotsAndReaders(t *testing.T) {
	c := startServers(t, 1)
	c.do("ACL SETUSER locks on >secret ~k ~{k}:fence ~{k}:wait ~quorumlock:check:fence &* +@all")
	env := envWith(c.urls("locks:secret")...)
	eventually(t, "doctor accepts the user", func() bool { return execute(env, append(doctor, "--key=k")...).status == exitHealthy })
	execute(env, "status", "k").assertExit(t, 0, "k: free")
	execute(env, "doctor", "--key=k", "--slots=2").assertExit(t, exitCritical, "<user> '~{k}:slot:1' '~{k}:slot:1:fence'")
	execute(env, "doctor", "--key=k", "--shared").assertExit(t, exitCritical, "<user> '~{k}:fence:shared'")
}
