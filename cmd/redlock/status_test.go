//go:build unix

package main

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

func TestStatusShowsTheStateOfALock(t *testing.T) {
	c := startMasters(t, 5)
	status := func(want int, state redlock.State, texts ...string) (p lockStatus) {
		t.Helper()
		execute(c.env(), "status", "k").assertExit(t, want, texts...)
		got := execute(c.env(), "status", "k", "--json")
		if err := json.Unmarshal([]byte(got.stdout), &p); err != nil || got.status != want || p.State != state || len(p.Masters) != 5 || p.Quorum != 3 {
			t.Errorf("%v: %v", err, got)
		}
		return p
	}
	status(0, redlock.StateFree, "k: free on 5 of 5 masters (quorum 3)")
	l := c.acquire("k")
	host, err := os.Hostname()
	must(t, err)
	owner := fmt.Sprintf("%s:%d", host, os.Getpid())
	p := status(0, redlock.StateHeld, "k: held by "+owner+" on 5 of 5 masters (quorum 3), for another ")
	if random := c.masters[0].Client().Get(bounded(t), "k").Val()[:8]; strings.Contains(fmt.Sprint(p), random) {
		t.Errorf("%+v contains the value of the key", p)
	}
	for _, m := range p.Masters {
		if m.State != redlock.StateHeld || m.Holder != owner || m.Counter != l.Token() || m.LeftMS == nil || *m.LeftMS <= 0 {
			t.Errorf("%+v", m)
		}
	}
	c.do("DEL k", 3, 4)
	status(0, redlock.StateHeld, "on 3 of 5")
	c.do("DEL k", 2)
	status(0, redlock.StateFree, "free on 3 of 5 masters", "a pending or failed attempt")
	c.do("SET k other", 2, 3)
	status(0, redlock.StateSplit, "split: ", "held by an unknown client on 2", "free on 1", "never")
	c.do("SET k other", 4)
	status(0, redlock.StateHeld, "held by an unknown client on 3 of 5 masters (quorum 3), without an expiry", "another library")
	c.kill(4)
	if p := status(exitNoQuorum, redlock.StateUnknown, "unknown: ", "errors from 1", "connection refused"); p.Masters[4].Error == "" {
		t.Errorf("%+v", p)
	}
	c.do("DEL k", 0, 1, 2, 3)
	c.do("LPUSH k 1", 0)
	status(0, redlock.StateFree, "free on 3 of 5", "has unrelated data under the lock's key", "WRONGTYPE")
}

func TestStatusAnswersDespiteAStalledMaster(t *testing.T) {
	useRealAnswerTimeout(t)
	c := startMasters(t, 3)
	_, err := c.masters[0].Pause(bounded(t))
	must(t, err)
	execute(c.env(), "status", "k").assertExit(t, 0, "free on 2 of 3", "no answer within")
	must(t, c.masters[0].Resume(bounded(t)))
}

func TestStatusShowsAReservation(t *testing.T) {
	c := startMasters(t, 1)
	value := transport.ReservedPrefix + transport.ReservingTicket(1, time.Second, "quorumlock:a")
	must(t, c.masters[0].Client().Set(bounded(t), "k", value, time.Hour).Err())
	execute(c.env(), "status", "k").assertExit(t, 0, "(reserved)", "k: reserved for a waiting client on 1 of 1")
	execute(c.env(), "status", "k", "--json").assertExit(t, 0, `"state": "reserved"`)
}

func TestStatusAndDoctorNameAKeyThatBlocksTheLock(t *testing.T) {
	c := startMasters(t, 3)
	for _, bad := range []struct {
		command, doctor, status string
		exit                    int
	}{
		{"SET {k}:fence wood", `other than a counter under the key "{k}:fence"`, "the lock's counter key", exitNoQuorum},
		{"HSET {k}:fence a 1", `other than a counter under the key "{k}:fence"`, "unrelated data", exitNoQuorum},
		{"HSET k a 1", `another type under the key "k"`, "another type", exitNoQuorum},
		{"SET k theirs", `no expiry on the key "k"`, "without an expiry", 0},
	} {
		c.do("FLUSHALL")
		c.do(bad.command, 0)
		execute(c.env(), "doctor", "--key=k").assertExit(t, exitWarning, bad.doctor)
		c.do(bad.command, 1, 2)
		execute(c.env(), "doctor", "--key=k").assertExit(t, exitCritical, bad.doctor, "a lock named by --key cannot be acquired")
		execute(c.env(), "status", "k").assertExit(t, bad.exit, bad.status)
	}
	c.do("DEL k")
	c.do("HSET k a 1")
	c.do("EXPIRE k 600")
	execute(c.env(), "doctor", "--key=k").assertExit(t, exitWarning, "until that key expires")
}
