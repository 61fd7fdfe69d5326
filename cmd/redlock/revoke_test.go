//go:build unix

package main

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
	"unicode"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
)

// Revoking marks a holder, which notices at its next extension but blocks the lock until it releases it or its lease
// expires. A revoke with --wait=0 therefore exits with exitNotGranted even though it has marked the holder.

// The revoked job is slow to exit. Its release then frees the lock before the lease expires.
func TestRevokeTerminatesAJobBeforeTheNextOneStarts(t *testing.T) {
	t.Parallel()
	c := startMasters(t, 5)

	const script = `
		exit_when_allowed() {
			echo term
			until [ -e "$MAY_EXIT" ]; do sleep 0.2; done
			exit
		}
		trap exit_when_allowed TERM
		echo started
		while true; do sleep 0.2; done`
	mayExit := t.TempDir() + "/go"
	job := startRedlock(t, append(c.env(), "MAY_EXIT="+mayExit),
		"run", "--key=k", "--ttl=20s", "--grace=10s", "--owner=web", "sh", "-c", script)
	job.requireLine("started")
	c.waitUntilHeld("k")
	c.killMaster(4) // revoking needs only a quorum

	// Revoke spares a holder that does not match its flags.
	execute(c.env(), "revoke", "k", "--finished").assertExit(t, exitNotGranted, "web has not finished")
	execute(c.env(), "revoke", "k", "--token=7").assertExit(t, 0, "nothing to revoke")

	// A revoked holder keeps the lock until its job exits.
	execute(c.env(), "revoke", "k", "--wait=0").assertExit(t, exitNotGranted, "revoking web", "web is revoked, but")
	execute(c.env(), "status", "k").assertExit(t, 0, "held by web (revoked) on 4 of 5", "SINCE ABOUT", "s ago)")
	execute(c.env(), "run", "--key=k", "--wait=0", "true").assertExit(t, exitNotGranted, "(revoked)")
	job.requireLine("term")

	// Once the job has exited, the next one gets the lock without waiting.
	require.NoError(t, os.WriteFile(mayExit, nil, 0o600))
	job.wait().assertExit(t, exitLockLost, "revoked by an operator", "exited within its lease")
	execute(c.env(), "run", "--key=k", longTTL, "--wait=0", "true").assertExit(t, 0)
}

func TestRunReportsNoOverlapIfOnlyItsReleaseFindsARevocation(t *testing.T) {
	c := startMasters(t, 1)

	// The job revokes its own lock, and exits before the next extension.
	got := execute(append(c.env(), runAsRedlock+"=1"),
		"run", "--key=k", longTTL, testBinary(t), "revoke", "k", "--wait=0", "--masters", c.urls()[0])

	got.assertExit(t, exitLockLost, "exited within its lease")
	assert.NotContains(t, got.stderr, "another command")
}

// Each command fails even though it has the flag that is the usual remedy: no flag shortens a reader's lease, both
// slots have the same owner, and the key "lasting" never expires.
func TestMessagesDoNotAdviseAFlagThatWasGiven(t *testing.T) {
	c := startMasters(t, 1)
	for range 2 {
		c.acquire("readers", redlock.WithShared(), redlock.WithOwner("web"))
		c.acquire("slots", redlock.WithSlots(2), redlock.WithOwner("web"))
	}
	c.do("SET lasting theirs")

	tests := []struct {
		line, flag string
		wantStatus int
	}{
		{
			line:       "revoke readers --all --wait=0 --dead-at-my-risk",
			flag:       "--dead-at-my-risk",
			wantStatus: exitNotGranted,
		},
		{line: "revoke slots --owner=web", flag: "--owner", wantStatus: exitUsage},
		{
			line:       "run --key=lasting --skip-if-held --stuck-after=0 true",
			flag:       "--stuck-after",
			wantStatus: exitNotGranted,
		},
	}
	for _, tt := range tests {
		t.Run(tt.flag, func(t *testing.T) {
			got := execute(c.env(), strings.Fields(tt.line)...)

			got.assertExit(t, tt.wantStatus)
			assert.NotContains(t, got.stderr, tt.flag)
		})
	}
}

func TestRevokeCancelsAMinimumHoldAndWakesTheWaiter(t *testing.T) {
	c := startMasters(t, 3)

	execute(c.env(), "run", "--key=k", longTTL, "--min-hold=22h", "true").assertExit(t, 0)

	waiter := startRedlock(t, c.env(), "run", "--key=k", longTTL, "--wait=forever", "true")
	eventually(t, "the waiter is listed", func() bool { return c.status("k").Waiters == 1 })

	execute(c.env(), "revoke", "k", "--finished").assertExit(t, 0, "(minimum hold)", "gone")
	waiter.wait().assertExit(t, 0)
}

func TestRevokeChoosesAmongSeveralHolders(t *testing.T) {
	kinds := map[string]redlock.Option{"slots": redlock.WithSlots(2), "readers": redlock.WithShared()}
	for name, kind := range kinds {
		t.Run(name, func(t *testing.T) {
			c := startMasters(t, 3)
			a := c.acquire("k", kind, redlock.WithOwner("a"))
			b := c.acquire("k", kind, redlock.WithOwner("b"))

			// Without a flag, revoke refuses to choose.
			execute(c.env(), "revoke", "k").assertExit(t, exitUsage, "has 2 holders", "--all")

			// Selecting by owner revokes only a.
			execute(c.env(), "revoke", "k", "--owner=a", "--wait=0").assertExit(t, exitNotGranted)
			require.ErrorIs(t, a.Extend(bounded(t)), redlock.ErrLost)
			require.NoError(t, b.Extend(bounded(t)), "b is not revoked yet")

			// Selecting by slot revokes b. Readers are all in the same slot, so they need --all too.
			execute(c.env(), "revoke", "k", "--all", "--slot="+fmt.Sprint(b.Slot()), "--wait=0").
				assertExit(t, exitNotGranted)
			require.ErrorIs(t, b.Extend(bounded(t)), redlock.ErrLost)

			// The releases report the loss, but still free the lock.
			require.ErrorIs(t, a.Release(bounded(t)), redlock.ErrLost)
			require.ErrorIs(t, b.Release(bounded(t)), redlock.ErrLost)
			execute(c.env(), "revoke", "k").assertExit(t, 0, "nothing to revoke")
		})
	}
}

// A lock is split if several clients have keys, but none has a quorum. These owners never release their keys, so only
// --dead-at-my-risk removes them.
func TestRevokeSucceedsOnASplitOnlyWhenTheKeysAreGone(t *testing.T) {
	c := startMasters(t, 5)
	ownerByMaster := []string{"a", "a", "b", "b", "c"}
	for i, owner := range ownerByMaster {
		value := strings.Repeat(owner, 40) + " " + owner // 40 hex digits, followed by the owner
		require.NoError(t, c.masters[i].Client().Set(bounded(t), "k", value, time.Hour).Err())
	}

	execute(c.env(), "revoke", "k", "--all", "--wait=0").
		assertExit(t, exitNotGranted, "a is revoked, but", "c is revoked, but")
	execute(c.env(), "revoke", "k", "--owner=c", "--dead-at-my-risk").assertExit(t, 0, "gone; the lock is now split")
	execute(c.env(), "revoke", "k", "--all", "--dead-at-my-risk").assertExit(t, 0, "the next client can get the lock")
	execute(c.env(), "run", "--key=k", longTTL, "--wait=0", "true").assertExit(t, 0)
}

func TestRevokeFailsIfItCannotVerifyTheToken(t *testing.T) {
	c := startMasters(t, 3)
	l := c.acquire("k", redlock.WithOwner("web"))

	// The counters disagree, so the holder's token is unknown.
	for master := range 3 {
		c.onMaster(master).do(fmt.Sprint("SET {k}:fence ", l.Token()+int64(master+1)))
	}
	token := fmt.Sprint("--token=", l.Token())

	execute(c.env(), "revoke", "k", token).assertExit(t, exitNoQuorum, "cannot tell whether web has token")

	// An extension makes the token known again.
	require.NoError(t, l.Extend(bounded(t)))
	execute(c.env(), "revoke", "k", token, "--wait=0").assertExit(t, exitNotGranted, "web is revoked")
}

func TestRevokeFailsOnASharedKeyWithoutAReader(t *testing.T) {
	c := startMasters(t, 3)
	// The only reader expired at millisecond 1 of 1970. readers.lua describes the format.
	readerList := "shared\n1 1\n" + lockValue + " web\t1"
	for _, m := range c.masters {
		require.NoError(t, m.Client().Set(bounded(t), "readers", readerList, noExpiry).Err())
	}

	got := execute(c.env(), "revoke", "readers")

	got.assertExit(t, exitNotGranted, "no holder to revoke", "without an expiry")
}

func TestRevokeChangesNoOtherData(t *testing.T) {
	c := startMasters(t, 3)

	tests := []struct {
		name, command string
	}{
		{name: "another library's lock", command: "SET k theirs EX 600"},
		{name: "hex digits without an owner", command: "SET k " + lockValue + " EX 600"},
		{name: "a hash", command: "HSET k a 1"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c.do("DEL k")
			c.do(tt.command)
			before := c.masters[0].Client().Dump(bounded(t), "k").Val()

			got := execute(c.env(), "revoke", "k")

			got.assertExit(t, exitForeign, "stop that program")
			after := c.masters[0].Client().Dump(bounded(t), "k").Val()
			assert.Equal(t, before, after, "revoke must not change the key")
		})
	}
}

func TestRevokeFailsWithoutAnExpiryOrAQuorum(t *testing.T) {
	c := startMasters(t, 3)
	c.acquire("lasting")
	c.do("PERSIST lasting")

	execute(c.env(), "revoke", "lasting").assertExit(t, exitNotGranted, "has no expiry")

	c.killMasters(0, 1)
	execute(c.env(), "revoke", "lasting").assertExit(t, exitNoQuorum, "1 of 3 masters answered", "connection refused")
	execute(c.env(), "revoke", "free").assertExit(t, exitNoQuorum, "too few masters")
}

func TestRevokeWorksOnFullMastersAndWithFewPermissions(t *testing.T) {
	c := startServers(t, 1)

	// This user has only the permissions for basic locking.
	c.do("ACL SETUSER old on >secret ~old ~{old}:fence +eval +evalsha +get +set +del +pexpire +time")
	old := c.acquire("old")

	execute(envWith(c.urlsAs("old:secret")...), "revoke", "old", "--wait=0").assertExit(t, exitNotGranted)

	// The master runs out of memory while two more locks are held.
	locks := []*redlock.Lock{c.acquire("writer"), c.acquire("reader", redlock.WithShared())}
	c.do("CONFIG SET maxmemory 1")

	for _, l := range locks {
		execute(c.env(), "revoke", l.Name(), "--wait=0").assertExit(t, exitNotGranted)
	}

	// All three locks are revoked, and none of their leases is shortened.
	for _, l := range append(locks, old) {
		left := c.masters[0].Client().PTTL(bounded(t), l.Name()).Val()
		assert.GreaterOrEqual(t, left, l.Remaining()-time.Second, "expiry of %s", l.Name())
		require.ErrorIs(t, l.Extend(bounded(t)), redlock.ErrLost)
	}
}

// runCronJob runs a typical cron job: it has a minimum hold, and is skipped if the lock "k" is held. The job itself
// would fail, so a silent exit with status 0 means that it was skipped.
func (c *cluster) runCronJob(flags ...string) result {
	return c.runUnlessHeld(append(flags, "--min-hold=30s")...)
}

// Another library's key is stuck once a quorum of masters will not expire it.
func TestRunReportsAStuckLockInsteadOfSkipping(t *testing.T) {
	c := startMasters(t, 3)

	// The key will expire, so the job is skipped as usual.
	c.do("SET k theirs EX 600")
	c.runCronJob().assertSilentExit(t, 0)

	// It will still expire on two of three masters.
	c.onMaster(0).do("PERSIST k")
	c.runCronJob().assertSilentExit(t, 0)

	// It will never expire, which is reported even if --stuck-after=0 turns off the time limit.
	c.do("PERSIST k")
	c.runCronJob().assertExit(t, exitNotGranted, `lock "k" is stuck`, "has no expiry on 3 of 3", "another library")
	c.runCronJob("--stuck-after=0").assertExit(t, exitNotGranted, "has no expiry")

	// A distant expiry is reported only while there is a time limit, which is 24 hours by default.
	c.do("PEXPIRE k 999999999999999") // about 30,000 years
	c.runCronJob().assertExit(t, exitNotGranted, "will not expire for")
	c.runCronJob("--stuck-after=0").assertSilentExit(t, 0)
}

func TestRunReportsUnrelatedDataInsteadOfSkipping(t *testing.T) {
	c := startMasters(t, 3)

	c.do("HSET k a 1")
	c.runCronJob().assertExit(t, exitNoQuorum, `lock "k"`, "unrelated data")

	c.do("EXPIRE k 99999999") // about three years
	c.runCronJob().assertExit(t, exitNotGranted, "data of another type")
}

func TestRunReportsALockThatIsHeldForTooLongInsteadOfSkipping(t *testing.T) {
	c := startMasters(t, 3)

	c.acquire("k", redlock.WithOwner("web"))
	c.runCronJob().assertSilentExit(t, 0)

	// The counter dates the grant 72 hours back, which exceeds the default threshold of 24 hours.
	c.do(setCounter("k", time.Now().Add(-72*time.Hour)))
	c.runCronJob().assertExit(t, exitNotGranted, "has been held for about 72h", "currently by web")

	// Either flag raises the threshold above that age. With --limit, it is twice the limit, or 96 hours.
	c.runCronJob("--stuck-after=100h").assertSilentExit(t, 0)
	c.runCronJob("--limit=48h").assertSilentExit(t, 0)

	// A recent grant on another slot shows that the job still runs.
	c.acquire("k", redlock.WithSlots(2))
	c.runCronJob("--slots=2").assertSilentExit(t, 0)
}

func TestCommandsPrintNamesAsText(t *testing.T) {
	c := startServers(t, 1)

	// The name has a terminal escape sequence, control characters and invisible Unicode characters.
	const name = "a\x1b[2J\r\n\x7f\u009b\u202e\U000e0001b"
	c.acquire(name)
	c.do("ACL SETUSER locks on >secret ~other +@all")
	commands := [][]string{
		{"status", name},
		{"status", "--json", name},
		{"status", "--" + name},
		{"list"},
		{"list", "--json"},
		{"doctor", "--key", name},
		{"run", "--wait=0", "--key", name, "true"},
		{"revoke", "--wait=0", name},
	}
	unprintable := func(r rune) bool { return r != '\n' && !unicode.IsPrint(r) }

	// The restricted user may not access the lock, so that error messages are checked too.
	for _, env := range [][]string{c.env(), envWith(c.urlsAs("locks:secret")...)} {
		for _, args := range commands {
			got := execute(env, args...)

			assert.False(t, strings.ContainsFunc(got.output(), unprintable), "unprintable character in %q", got)
		}
	}

	assert.Equal(t, name, c.status(name).Key, "JSON must preserve the name")
}
