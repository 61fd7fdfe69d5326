//go:build unix

package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testnet"
)

// Many of these tests run politeJob or stubbornJob. Both print "started", and then each signal that they receive,
// such as "received terminated" for SIGTERM. The polite job exits on SIGTERM or SIGINT; the stubborn one must be
// killed.

func TestRunReturnsTheCommandsExitStatus(t *testing.T) {
	c := startMasters(t, 5)

	statuses := map[string]int{
		"exit 0":        0,
		"exit 7":        7,
		"exit 64":       64, // also redlock's own exitUsage
		"exit 75":       75, // also redlock's own exitNotGranted
		"kill -KILL $$": exitSIGKILL,
		"kill -TERM $$": exitSIGTERM,
	}
	for script, want := range statuses {
		t.Run(script, func(t *testing.T) {
			got := execute(c.env(), "run", "--key", "k", longTTL, "--", "sh", "-c", script)

			got.assertExit(t, want)
			assert.Empty(t, got.stderr)
		})
	}

	c.waitUntilFree("k")
}

func TestRunReturnsTheStatusOfACommandThatWasPaused(t *testing.T) {
	t.Parallel()
	const script = `
		(while sleep 0.3; do kill -CONT $$; done) &
		resumer=$!
		kill -STOP $$
		kill $resumer
		exit 7`

	got := execute(startMasters(t, 3).env(), "run", "--key", "k", longTTL, "sh", "-c", script)

	got.assertExit(t, 7)
}

func TestRunConnectsTheCommandsInputAndOutput(t *testing.T) {
	c := startMasters(t, 3)

	got := execute(c.env(), "run", "--key", "k", longTTL, "sh", "-c", "cat; echo error >&2") // works without --

	got.assertExit(t, 0)
	assert.Equal(t, "input\n", got.stdout)
	assert.Equal(t, "error\n", got.stderr)
}

func TestRunGivesEachCommandALargerToken(t *testing.T) {
	c := startMasters(t, 3)
	var last uint64

	for range 5 {
		got := execute(c.env(), "run", "--key", "my key", longTTL, "--",
			"sh", "-c", `echo "$REDLOCK_TOKEN $REDLOCK_KEY"; env`)

		var token uint64
		_, err := fmt.Sscanf(got.stdout, "%d my key\n", &token)
		require.NoError(t, err, got.String())

		assert.Greater(t, token, last)
		assert.NotContains(t, got.stdout, mastersVar, "the job must not see the masters' URLs")
		last = token
	}
}

func TestCommandsPassOnlyTheJobsOwnHolder(t *testing.T) {
	const printHolder = `echo "$REDLOCK_TOKEN ${REDLOCK_HOLDER-unset}"`
	env := append(startMasters(t, 1).env(), "REDLOCK_HOLDER=33-0123456789abcdef")

	for _, command := range []string{"run", "lead"} {
		got := execute(env, command, "--key", command, longTTL, "sh", "-c", printHolder)

		got.assertExit(t, 0)
		token, holder, _ := strings.Cut(got.stdout, " ")
		assert.Regexp(t, "^"+token+`-[0-9a-f]{16}\n$`, holder, command)
	}

	execute(env, "run", "--key", "k", "--shared", longTTL, "sh", "-c", printHolder).assertExit(t, 0, " unset")
}

func TestRunStartsNothingWhileTheLockIsHeld(t *testing.T) {
	c := startMasters(t, 5)
	l := c.acquire("k")

	for _, wait := range []string{"0", "200ms"} {
		t.Run("--wait "+wait, func(t *testing.T) {
			got := execute(c.env(), "run", "--key", "k", "--wait", wait, longTTL, "--", "echo", "started")

			assert.NotContains(t, got.stdout, "started")
			got.assertExit(t, exitNotGranted, `lock "k"`)
		})
	}

	// The same job does start once the lock is released.
	p := startRedlock(t, c.env(), "run", "--key", "k", "--wait", "forever", longTTL, "--", "echo", "started")
	require.NoError(t, l.Release(bounded(t)))
	p.requireLine("started")

	p.wait().assertExit(t, 0)
}

func TestRunKeepsTheLockForItsMinimumHold(t *testing.T) {
	c := startMasters(t, 3)
	args := []string{"run", "--key", "k", "--wait", "0", "--min-hold", "10m", "--", "true"}

	first := execute(c.env(), args...)
	second := execute(c.env(), args...)

	first.assertExit(t, 0)
	second.assertExit(t, exitNotGranted)
}

func TestRunStartsNothingWithoutAQuorum(t *testing.T) {
	t.Parallel()
	c := startMasters(t, 5)

	// Three of five masters are still a quorum.
	c.killMasters(0, 1)
	execute(c.env(), "run", "--key", "k", longTTL, "--", "echo", "started").assertExit(t, 0, "started")

	// Two are not.
	c.killMaster(2)

	withoutWait := execute(c.env(), "run", "--key", "k", "--wait", "0", longTTL, "--", "echo", "started")
	withWait := execute(c.env(), "run", "--key", "k", "--wait", "1s", longTTL, "--", "echo", "started")

	for _, got := range []result{withoutWait, withWait} {
		got.assertExit(t, exitNoQuorum, c.masters[0].Addr(), "connection refused", "redlock doctor")
		assert.Empty(t, got.stdout)
	}
	assert.Contains(t, withoutWait.stderr, "a lock needs 3")
	assert.NotContains(t, withoutWait.stderr, "retrying")
	assert.Contains(t, withWait.stderr, "(need 3)")
}

func TestRunWarnsThatItWaitsForTheMasters(t *testing.T) {
	c := startMasters(t, 3)
	c.killMasters(0, 1)

	p := startRedlockWith(t, mergeOutput, c.env(), "run", "--key", "k", "--wait", "forever", longTTL, "--", "true")
	p.skipTo("retrying")

	p.signal(syscall.SIGTERM)
	p.wait().assertExit(t, exitSIGTERM)
}

func TestRunAndLeadAnnounceNoRetryAfterAWrongPassword(t *testing.T) {
	c := startServers(t, 1)
	c.do("ACL SETUSER locks on >right ~* &* +@all")

	for _, command := range []string{"run", "lead"} {
		t.Run(command, func(t *testing.T) {
			got := execute(envWith(c.urlsAs("locks:wrong")...), command, "--key", "k", longTTL, "--", "echo", "started")

			got.assertExit(t, exitNoQuorum, "WRONGPASS")
			assert.Empty(t, got.stdout)
			assert.NotContains(t, got.stderr, "retrying")
		})
	}
}

func TestRunReportsAMasterThatRefusesTheLock(t *testing.T) {
	c := startMasters(t, 3)
	c.do("RPUSH k data")

	got := execute(c.env(), "run", "--key", "k", "--wait", "200ms", longTTL, "--", "echo", "started")

	got.assertExit(t, exitNoQuorum, "has unrelated data under the lock's key")
	assert.NotContains(t, got.stdout, "started")
	assert.NotContains(t, got.stderr, "may keep")
}

func TestRunRefusesAServerGivenTwice(t *testing.T) {
	c := startMasters(t, 2)
	urls := append(c.urls(), c.urls()[0])

	got := execute(envWith(urls...), "run", "--key", "k", longTTL, "--", "echo", "started")

	got.assertExit(t, exitUnfit, "is the same server as", "redlock doctor")
	assert.Empty(t, c.keys())
}

func TestCommandsRefuseARepeatedURLBeforeTheyConnect(t *testing.T) {
	relay := testnet.RelayTo(startMasters(t, 1).masters[0].Addr())
	url := "redis://" + testnet.Serve(t, func(conn net.Conn) {
		t.Error("the command connected")
		relay(conn)
	})

	for _, line := range []string{"run --key k true", "lead --key k true", "bench"} {
		execute(envWith(url, url), strings.Fields(line)...).assertExit(t, exitUnfit, "master 2 is the same server as master 1")
	}
}

func TestRunWarnsOfAMasterThatTurnsOutUnfit(t *testing.T) {
	c := startMasters(t, 2)
	mayAnswer, letAliasAnswer := context.WithCancel(t.Context())
	defer letAliasAnswer()

	// The alias leads to master 0, but answers only after the job has started.
	alias := testnet.Serve(t, func(conn net.Conn) {
		<-mayAnswer.Done()
		testnet.RelayTo(c.masters[0].Addr())(conn)
	})
	p := startRedlockWith(t, mergeOutput, envWith(append(c.urls(), alias)...),
		"run", "--key", "k", "--ttl=1m", "--", testBinary(t), politeJob)
	p.requireLine("started")

	letAliasAnswer()

	// Messages number the masters from 1.
	p.requireLine("redlock: warning: " + alias + ": is the same server as " + c.masters[0].Addr() + " (master 1)")

	p.signal(syscall.SIGTERM)
	p.wait().assertExit(t, 0)
}

func TestRunReportsACommandThatCannotStart(t *testing.T) {
	file := func(name, text string, mode os.FileMode) string {
		path := filepath.Join(t.TempDir(), name)
		require.NoError(t, os.WriteFile(path, []byte(text), mode))
		return path
	}

	tests := []struct {
		name, command string
		wantStatus    int
		wantGrant     bool // whether redlock finds out only after it has acquired the lock
	}{
		{name: "not on PATH", command: "no-such-command-anywhere", wantStatus: exitNotFound, wantGrant: false},
		{name: "missing file", command: "/no/such/command", wantStatus: exitNotFound, wantGrant: false},
		{name: "not executable", command: file("data", "data", 0o600), wantStatus: exitNotExecutable, wantGrant: false},
		{name: "folder", command: t.TempDir(), wantStatus: exitNotExecutable, wantGrant: false},
		{
			name:       "unknown format",
			command:    file("nonsense", "\x01\x02\x03", 0o700),
			wantStatus: exitNotExecutable,
			wantGrant:  true,
		},
		{
			name:       "missing interpreter",
			command:    file("script", "#!/no/such/interpreter\n", 0o700),
			wantStatus: exitNotFound,
			wantGrant:  true,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := startMasters(t, 3)

			got := execute(c.env(), "run", "--key", "k", longTTL, "--", tt.command)

			got.assertExit(t, tt.wantStatus, "redlock: "+tt.command)
			acquired := slices.Contains(c.keys(), "{k}:fence") // a grant leaves its token counter behind
			assert.Equal(t, tt.wantGrant, acquired, "whether redlock acquired the lock")
			c.waitUntilFree("k")
		})
	}
}

// majority has the indexes of three of five masters.
var majority = []int{1, 2, 4}

// loseQuorum kills a majority of five masters.
func loseQuorum(c *cluster) { c.killMasters(majority...) }

// takeOver gives the lock to another client.
func takeOver(c *cluster) { c.onMasters(majority...).do("SET k other") }

func TestRunTerminatesTheCommandWhenTheLockIsLost(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name, job     string
		loseLock      func(*cluster)
		wantReason    string
		wantJobStatus int
	}{
		{
			name:          "polite job without a quorum",
			job:           politeJob,
			loseLock:      loseQuorum,
			wantReason:    "connection refused",
			wantJobStatus: 0,
		},
		{
			name:          "stubborn job without a quorum",
			job:           stubbornJob,
			loseLock:      loseQuorum,
			wantReason:    "connection refused",
			wantJobStatus: exitSIGKILL,
		},
		{
			name:          "polite job after a takeover",
			job:           politeJob,
			loseLock:      takeOver,
			wantReason:    "lock lost to another client",
			wantJobStatus: 0,
		},
		{
			name:          "stubborn job after a takeover",
			job:           stubbornJob,
			loseLock:      takeOver,
			wantReason:    "lock lost to another client",
			wantJobStatus: exitSIGKILL,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			c := startMasters(t, 5)
			p := startRedlock(t, c.env(), "run", "--key", "k", shortTTL, "--", testBinary(t), tt.job)
			p.requireLine("started")

			tt.loseLock(c)

			p.requireLine("received terminated")
			p.waitForOutputEnd()
			p.wait().assertExit(t, exitLockLost,
				`lock "k"`, "terminating the command; it will be killed in ", tt.wantReason,
				fmt.Sprint("the command exited with status ", tt.wantJobStatus))
		})
	}
}

// The shell's child survives SIGTERM and keeps the output open, so the output ends only if redlock kills that child.
func TestRunTerminatesChildProcessesWhenTheLockIsLost(t *testing.T) {
	t.Parallel()
	c := startMasters(t, 3)
	p := startRedlock(t, c.env(), "run", "--key", "k", shortTTL, "--",
		"sh", "-c", `"$0" child:stubborn & wait`, testBinary(t))
	p.requireLine("started")

	c.do("SET k other")
	p.waitForOutputEnd()

	p.wait().assertExit(t, exitLockLost)
}

func TestRunTerminatesTheCommandAtItsLimit(t *testing.T) {
	t.Parallel()
	c := startMasters(t, 3)
	p := startRedlock(t, c.env(), "run", "--key", "k", shortTTL, "--limit", "8s", "--", testBinary(t), stubbornJob)

	p.requireLine("started")

	p.requireLine("received terminated")
	p.waitForOutputEnd()
	p.wait().assertExit(t, exitLockLost, `lock "k" reached --limit 8s`, fmt.Sprint("status ", exitSIGKILL))
}

// The job would outlast --limit, so it gets SIGTERM and exits at once with status 143. Its lease is still valid then,
// so redlock must not suggest that another command may have run at the same time.
func TestRunReportsNoOverlapIfItsCommandExitsWithinTheLease(t *testing.T) {
	t.Parallel()
	c := startMasters(t, 3)

	r := startRedlock(t, c.env(),
		"run", "--key", "k", "--ttl=12s", "--limit=12s", "--grace=6s", "--", "sleep", "60").wait()

	r.assertExit(t, exitLockLost,
		`lock "k" could not be kept, but its lease had time left when the command exited with status 143`)
	assert.NotContains(t, r.stderr, "another command")
}

// No extension of the long lease is due during the test, so redlock cannot notice the loss before the job exits.
func TestRunReportsALossThatTheReleaseFinds(t *testing.T) {
	c := startMasters(t, 3)

	for _, lose := range []string{"SET k other", "DEL k"} {
		t.Run(lose, func(t *testing.T) {
			p := startRedlock(t, c.env(), "run", "--key", "k", longTTL, "--", testBinary(t), politeJob)
			p.requireLine("started")

			c.do(lose)
			p.signal(syscall.SIGTERM)
			p.wait().assertExit(t, exitLockLost, `lock "k" was lost before the command exited with status 0`)

			c.do("DEL k")
		})
	}
}

func TestRunForwardsSignals(t *testing.T) {
	c := startMasters(t, 3)
	p := startRedlock(t, c.env(), "run", "--key", "k", longTTL, "--", testBinary(t), politeJob)
	p.requireLine("started")

	wantLines := map[syscall.Signal]string{
		syscall.SIGHUP:  "received hangup",
		syscall.SIGUSR1: "received user defined signal 1",
		syscall.SIGQUIT: "received quit",
	}
	for s, want := range wantLines {
		p.signal(s)
		p.requireLine(want)
	}

	p.signal(syscall.SIGINT)

	p.requireLine("received interrupt")
	p.wait().assertSilentExit(t, exitChildInterrupted)
	c.waitUntilFree("k")
}

func TestRunReportsTheForwardedSignalThatKillsItsJob(t *testing.T) {
	c := startMasters(t, 3)
	p := startRedlock(t, c.env(), "run", "--key", "k", longTTL, "--",
		"sh", "-c", "echo started; exec cat /dev/zero >/dev/null")
	p.requireLine("started")

	p.signal(syscall.SIGTERM)

	p.wait().assertSilentExit(t, exitSIGTERM)
	c.waitUntilFree("k")
}

func TestRunStopsWaitingOnASignal(t *testing.T) {
	c := startMasters(t, 3)
	l := c.acquire("k")
	p := startRedlock(t, c.env(), "run", "--key", "k", "--wait", "forever", longTTL, "--", "echo", "started")
	eventually(t, "redlock waits", func() bool { return c.status("k").Waiters == 1 })

	p.signal(syscall.SIGTERM)
	p.waitForOutputEnd()
	p.wait().assertExit(t, exitSIGTERM, "redlock: interrupted by a signal: terminated")

	require.NoError(t, l.Release(bounded(t)))
}

func TestRunReadsMastersFromAFileOrFlags(t *testing.T) {
	c := startMasters(t, 3)
	file := fileWith(t, "# the masters\n\n  "+strings.Join(c.urls(), "\r\n")+"\n")
	unused := envWith(testnet.UnusedAddr(t)) // the flags must override this variable

	execute(unused, "run", "--masters-file", file, "--key", "k", longTTL, "true").assertExit(t, 0)

	args := []string{"run", "--key", "k", longTTL}
	for _, url := range c.urls() {
		args = append(args, "--masters", url)
	}
	execute(unused, slices.Concat(args, []string{"true"})...).assertExit(t, 0)
	execute(unused, slices.Concat(args, []string{"--quorum", "3", "true"})...).assertExit(t, 0)

	// A quorum of all three fails without one master, which shows that --quorum has taken effect.
	c.killMaster(0)
	execute(unused, slices.Concat(args, []string{"--quorum", "3", "--wait", "0", "true"})...).
		assertExit(t, exitNoQuorum, "needs 3")
}

func TestRunAcceptsALockNameThatLooksLikeAQueueKey(t *testing.T) {
	c := startMasters(t, 1)

	got := execute(c.env(), "run", "--key", "a:wait", longTTL, "echo", "started")

	got.assertExit(t, 0, "started")
}

// These programs fail to start only after redlock has acquired the lock. It must then drop the minimum hold, which
// would otherwise block the job for 22 hours.
func TestRunHoldsNothingForACommandThatNeverRan(t *testing.T) {
	c := startMasters(t, 1)

	tests := []struct {
		name, program string
		wantStatus    int
	}{
		{name: "missing interpreter", program: "#!/no/such/shell\n", wantStatus: exitNotFound},
		{name: "truncated binary", program: "\x7fELF\x02\x01", wantStatus: exitNotExecutable},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			command := programWith(t, tt.program)

			got := execute(c.env(), "run", "--key=k", "--wait=0", longTTL, "--limit=1h", "--min-hold=22h", command)

			got.assertExit(t, tt.wantStatus)
			c.waitUntilFree("k")
		})
	}
}
