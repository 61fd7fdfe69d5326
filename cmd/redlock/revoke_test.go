//go:build unix

package main

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
	"unicode"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
)

// The revoked job is slow to end. Its release then frees the lock before the lease would.
func TestRevokeEndsAJobBeforeTheNextOneStarts(t *testing.T) {
	t.Parallel()
	c := startMasters(t, 5)
	mayEnd := t.TempDir() + "/go"
	job := startRedlock(t, c.env(), "run", "--key=k", "--ttl=20s", "--grace=10s", "--owner=web", "sh", "-c",
		fmt.Sprintf(`trap 'echo term; until [ -e %s ]; do sleep 0.2; done; exit' TERM; echo started; while :; do sleep 0.2; done`, mayEnd))
	job.requireLine("started")
	c.waitUntilHeld("k")
	c.kill(4)
	execute(c.env(), "revoke", "k", "--finished").assertExit(t, exitNotGranted, "web has not finished")
	execute(c.env(), "revoke", "k", "--token=7").assertExit(t, 0, "nothing to revoke")
	execute(c.env(), "revoke", "k", "--wait=0").assertExit(t, exitNotGranted, "revoking web", "web is revoked, but")
	execute(c.env(), "status", "k").assertExit(t, 0, "held by web (revoked) on 4 of 5", "SINCE ABOUT", "s ago)")
	execute(c.env(), "run", "--key=k", "--wait=0", "true").assertExit(t, exitNotGranted, "(revoked)")
	job.requireLine("term")
	must(t, os.WriteFile(mayEnd, nil, 0o600))
	job.wait().assertExit(t, exitLockLost, "revoked by an operator", "exited within its lease")
	execute(c.env(), "run", "--key=k", longTTL, "--wait=0", "true").assertExit(t, 0)
}

func TestRunRaisesNoAlarmIfOnlyItsReleaseFindsARevocation(t *testing.T) {
	c := startMasters(t, 1)
	got := execute(append(c.env(), runAsRedlock+"=1"), "run", "--key=k", longTTL, testBinary(t), "revoke", "k", "--wait=0", "--masters", c.urls("")[0])
	if got.assertExit(t, exitLockLost, "exited within its lease"); strings.Contains(got.stderr, "another command") {
		t.Error(got)
	}
}

func TestMessagesDoNotAdviseAFlagThatWasGiven(t *testing.T) {
	c := startMasters(t, 1)
	for range 2 {
		c.acquire("readers", redlock.WithShared(), redlock.WithOwner("web"))
		c.acquire("slots", redlock.WithSlots(2), redlock.WithOwner("web"))
	}
	c.do("SET lasting theirs")
	for _, test := range []struct {
		args, flag string
		status     int
	}{
		{"revoke readers --all --wait=0", "--dead-at-my-risk", exitNotGranted},
		{"revoke slots", "--owner=web", exitUsage},
		{"run --key=lasting --skip-if-held FLAG true", "--stuck-after=0", exitNotGranted},
	} {
		before, after, _ := strings.Cut(test.args, "FLAG")
		got := execute(c.env(), strings.Fields(before+" "+test.flag+after)...)
		if name, _, _ := strings.Cut(test.flag, "="); got.status != test.status || strings.Contains(got.stderr, name) {
			t.Errorf("%s with %s: %v", test.args, test.flag, got)
		}
	}
}

func TestRevokeEndsAMinimumHoldAndWakesTheWaiter(t *testing.T) {
	c := startMasters(t, 3)
	execute(c.env(), "run", "--key=k", longTTL, "--min-hold=22h", "true").assertExit(t, 0)
	waiter := startRedlock(t, c.env(), "run", "--key=k", longTTL, "--wait=forever", "true")
	eventually(t, "the waiter is listed", func() bool { return c.status("k").Waiters == 1 })
	execute(c.env(), "revoke", "k", "--finished").assertExit(t, 0, "(minimum hold)", "gone")
	waiter.wait().assertExit(t, 0)
}

func TestRevokeChoosesAmongSeveralHolders(t *testing.T) {
	c := startMasters(t, 3)
	for _, kind := range []redlock.Option{redlock.WithSlots(2), redlock.WithShared()} {
		a, b := c.acquire("k", kind, redlock.WithOwner("a")), c.acquire("k", kind, redlock.WithOwner("b"))
		execute(c.env(), "revoke", "k").assertExit(t, exitUsage, "has 2 holders", "--all")
		execute(c.env(), "revoke", "k", "--owner=a", "--wait=0").assertExit(t, exitNotGranted)
		testenv.ErrorIs(t, a.Extend(bounded(t)), redlock.ErrLost)
		must(t, b.Extend(bounded(t)))
		execute(c.env(), "revoke", "k", "--all", "--slot="+fmt.Sprint(b.Slot()), "--wait=0").assertExit(t, exitNotGranted)
		testenv.ErrorIs(t, b.Extend(bounded(t)), redlock.ErrLost)
		testenv.ErrorIs(t, a.Release(bounded(t)), redlock.ErrLost)
		testenv.ErrorIs(t, b.Release(bounded(t)), redlock.ErrLost)
		execute(c.env(), "revoke", "k").assertExit(t, 0, "nothing to revoke")
	}
}

func TestRevokeSucceedsOnASplitOnlyWhenTheKeysAreGone(t *testing.T) {
	c := startMasters(t, 5)
	for i, owner := range []string{"a", "a", "b", "b", "c"} {
		must(t, c.masters[i].Client().Set(bounded(t), "k", strings.Repeat(owner, 40)+" "+owner, time.Hour).Err())
	}
	execute(c.env(), "revoke", "k", "--all", "--wait=0").assertExit(t, exitNotGranted, "a is revoked, but", "c is revoked, but")
	execute(c.env(), "revoke", "k", "--owner=c", "--dead-at-my-risk").assertExit(t, 0, "gone; the lock is now split")
	execute(c.env(), "revoke", "k", "--all", "--dead-at-my-risk").assertExit(t, 0, "the next client can get the lock")
	execute(c.env(), "run", "--key=k", longTTL, "--wait=0", "true").assertExit(t, 0)
}

func TestRevokeFailsIfItCannotVerifyTheToken(t *testing.T) {
	c := startMasters(t, 3)
	l := c.acquire("k", redlock.WithOwner("web"))
	for master := range 3 {
		c.do(fmt.Sprint("SET {k}:fence ", l.Token()+int64(master+1)), master)
	}
	token := fmt.Sprint("--token=", l.Token())
	execute(c.env(), "revoke", "k", token).assertExit(t, exitNoQuorum, "cannot tell whether web has token")
	must(t, l.Extend(bounded(t)))
	execute(c.env(), "revoke", "k", token, "--wait=0").assertExit(t, exitNotGranted, "web is revoked")

	for _, m := range c.masters { // its only reader has expired
		must(t, m.Client().Set(bounded(t), "readers", "shared\n1 1\n"+lockValue+" web\t1", 0).Err())
	}
	execute(c.env(), "revoke", "readers").assertExit(t, exitNotGranted, "no holder to revoke", "without an expiry")
}

func TestRevokeChangesNoOtherData(t *testing.T) {
	c := startMasters(t, 3)
	for _, command := range []string{"SET k theirs EX 600", "SET k " + lockValue + " EX 600", "HSET k a 1"} {
		c.do("DEL k")
		c.do(command)
		before := c.masters[0].Client().Dump(bounded(t), "k").Val()
		execute(c.env(), "revoke", "k").assertExit(t, exitForeign, "stop that program")
		if c.masters[0].Client().Dump(bounded(t), "k").Val() != before {
			t.Errorf("revoke has changed the key of %s", command)
		}
	}
	c.acquire("lasting")
	c.do("PERSIST lasting")
	execute(c.env(), "revoke", "lasting").assertExit(t, exitNotGranted, "has no expiry")
	c.kill(0, 1)
	execute(c.env(), "revoke", "lasting").assertExit(t, exitNoQuorum, "1 of 3 masters answered", "connection refused")
	execute(c.env(), "revoke", "free").assertExit(t, exitNoQuorum, "too few masters")
}

func TestRevokeWorksOnFullMastersAndWithFewPermissions(t *testing.T) {
	c := startServers(t, 1)
	c.do("ACL SETUSER old on >secret ~old ~{old}:fence +eval +evalsha +get +set +del +pexpire +time")
	old := c.acquire("old")
	execute(envWith(c.urls("old:secret")...), "revoke", "old", "--wait=0").assertExit(t, exitNotGranted)
	locks := []*redlock.Lock{c.acquire("writer"), c.acquire("reader", redlock.WithShared())}
	c.do("CONFIG SET maxmemory 1")
	for _, l := range locks {
		execute(c.env(), "revoke", l.Name(), "--wait=0").assertExit(t, exitNotGranted)
	}
	for _, l := range append(locks, old) {
		if left := c.masters[0].Client().PTTL(bounded(t), l.Name()).Val(); left < l.Remaining()-time.Second {
			t.Errorf("the key of %s has %v left", l.Name(), left)
		}
		testenv.ErrorIs(t, l.Extend(bounded(t)), redlock.ErrLost)
	}
}

func TestRunReportsAStuckLockInsteadOfSkipping(t *testing.T) {
	c := startMasters(t, 3)
	skip := func(flags ...string) result {
		return execute(c.env(), append(append([]string{"run", "--key=k", "--min-hold=30s", "--skip-if-held"}, flags...), "false")...)
	}
	quiet := func(flags ...string) {
		t.Helper()
		if got := skip(flags...); got != (result{}) {
			t.Errorf("an ordinary skip: %v", got)
		}
	}
	c.do("SET k theirs EX 600")
	quiet()
	c.do("PERSIST k", 0)
	quiet()
	c.do("PERSIST k")
	skip().assertExit(t, exitNotGranted, `lock "k" is stuck`, "has no expiry on 3 of 3", "another library")
	skip("--stuck-after=0").assertExit(t, exitNotGranted, "has no expiry")
	c.do("PEXPIRE k 999999999999999")
	skip().assertExit(t, exitNotGranted, "will not expire for")
	quiet("--stuck-after=0")
	c.do("DEL k")
	c.do("HSET k a 1")
	skip().assertExit(t, exitNoQuorum, `lock "k"`, "unrelated data")
	c.do("EXPIRE k 99999999")
	skip().assertExit(t, exitNotGranted, "data of another type")

	c.do("DEL k")
	c.acquire("k", redlock.WithOwner("web"))
	quiet()
	c.do(fmt.Sprint("SET {k}:fence ", time.Now().Add(-72*time.Hour).UnixMicro()))
	skip().assertExit(t, exitNotGranted, "has been held for about 72h", "currently by web")
	quiet("--stuck-after=100h")
	quiet("--limit=48h")
	c.acquire("k", redlock.WithSlots(2))
	quiet("--slots=2")
}

func TestCommandsPrintNamesAsText(t *testing.T) {
	c := startServers(t, 1)
	const name = "a\x1b[2J\r\n\x7f\u009b\u202e\U000e0001b"
	c.acquire(name)
	c.do("ACL SETUSER locks on >secret ~other +@all")
	for _, env := range [][]string{c.env(), envWith(c.urls("locks:secret")...)} {
		for _, args := range [][]string{
			{"status", name}, {"status", "--json", name}, {"list"}, {"list", "--json"}, {"doctor", "--key", name}, {"status", "--" + name},
			{"run", "--wait=0", "--key", name, "true"}, {"revoke", "--wait=0", name},
		} {
			got := execute(env, args...)
			if strings.ContainsFunc(got.stdout+got.stderr, func(r rune) bool { return r != '\n' && !unicode.IsPrint(r) }) {
				t.Errorf("%q: %q", args, got)
			}
		}
	}
	var s lockStatus
	if must(t, json.Unmarshal([]byte(execute(c.env(), "status", "--json", name).stdout), &s)); s.Key != name {
		t.Errorf("JSON has the name %q", s.Key)
	}
}
