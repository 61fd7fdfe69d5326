//go:build unix

package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv/testnet"
)

func TestRunReturnsTheCommandsExitStatus(t *testing.T) {
	c := startMasters(t, 5)
	for script, want := range map[string]int{
		"exit 0": 0, "exit 7": 7, "exit 64": 64, "exit 75": 75, "kill -KILL $$": 137, "kill -TERM $$": 143,
	} {
		got := execute(c.env(), "run", "--key", "k", longTTL, "--", "sh", "-c", script)
		if got.status != want || got.stderr != "" {
			t.Errorf("%s: %v", script, got)
		}
	}
	c.waitUntilFree("k")
}

func TestRunReturnsTheStatusOfACommandThatWasPaused(t *testing.T) {
	t.Parallel()
	const script = `(while sleep 0.3; do kill -CONT $$; done) & kill -STOP $$; kill $!; exit 7`
	execute(startMasters(t, 3).env(), "run", "--key", "k", longTTL, "sh", "-c", script).assertExit(t, 7)
}

func TestRunConnectsTheCommandsInputAndOutput(t *testing.T) {
	c := startMasters(t, 3)
	got := execute(c.env(), "run", "--key", "k", longTTL, "sh", "-c", "cat; echo error >&2") // works without --
	if got != (result{0, "input\n", "error\n"}) {
		t.Error(got)
	}
}

func TestRunGivesEachCommandALargerToken(t *testing.T) {
	c := startMasters(t, 3)
	var last uint64
	for range 5 {
		got := execute(c.env(), "run", "--key", "my key", longTTL, "--", "sh", "-c", `echo "$REDLOCK_TOKEN $REDLOCK_KEY"; env`)
		var token uint64
		if _, err := fmt.Sscanf(got.stdout, "%d my key\n", &token); err != nil || token <= last {
			t.Errorf("%v: token after %d", got, last)
		}
		if strings.Contains(got.stdout, mastersVar) {
			t.Errorf("the command sees the URLs of the masters: %v", got)
		}
		last = token
	}
}

func TestRunStartsNothingWhileTheLockIsHeld(t *testing.T) {
	c := startMasters(t, 5)
	l := c.acquire("k")
	for _, wait := range []string{"0", "200ms"} {
		got := execute(c.env(), "run", "--key", "k", "--wait", wait, longTTL, "--", "echo", "started")
		if got.status == exitNoQuorum || strings.Contains(got.stdout, "started") {
			t.Errorf("wait %s: %v", wait, got)
		}
		got.assertExit(t, exitNotGranted, `lock "k"`)
	}
	p := startRedlock(t, c.env(), "run", "--key", "k", "--wait", "forever", longTTL, "--", "echo", "started")
	must(t, l.Release(bounded(t)))
	p.requireLine("started")
	p.wait().assertExit(t, 0)
}

func TestRunKeepsTheLockForItsMinimumHold(t *testing.T) {
	c := startMasters(t, 3)
	for _, want := range []int{0, exitNotGranted} {
		execute(c.env(), "run", "--key", "k", "--wait", "0", "--min-hold", "10m", "--", "true").assertExit(t, want)
	}
}

func TestRunStartsNothingWithoutAQuorum(t *testing.T) {
	t.Parallel()
	c := startMasters(t, 5)
	c.kill(0, 1)
	execute(c.env(), "run", "--key", "k", longTTL, "--", "echo", "started").assertExit(t, 0, "started")
	c.kill(2)
	for wait, need := range map[string]string{"0": "a lock needs 3", "1s": "(need 3)"} {
		got := execute(c.env(), "run", "--key", "k", "--wait", wait, longTTL, "--", "echo", "started")
		if got.stdout != "" || wait == "0" && strings.Contains(got.stderr, "retrying") {
			t.Error(got)
		}
		got.assertExit(t, exitNoQuorum, need, c.masters[0].Addr(), "connection refused", "redlock doctor")
	}
}

func TestRunWarnsThatItWaitsForTheMasters(t *testing.T) {
	c := startMasters(t, 3)
	c.kill(0, 1)
	mergeOutput := func(cmd *exec.Cmd) { cmd.Stderr = cmd.Stdout }
	p := startRedlockWith(t, mergeOutput, c.env(), "run", "--key", "k", "--wait", "forever", longTTL, "--", "true")
	for line, ok := "", true; !strings.Contains(line, "retrying"); {
		if line, ok = p.nextLine(); !ok {
			t.Fatal("redlock has ended without a warning")
		}
	}
	p.signal(syscall.SIGTERM)
	p.wait().assertExit(t, 128+int(syscall.SIGTERM))
}

func TestRunAndLeadAnnounceNoRetryAfterAWrongPassword(t *testing.T) {
	c := startServers(t, 1)
	c.do("ACL SETUSER locks on >right ~* &* +@all")
	for _, command := range []string{"run", "lead"} {
		got := execute(envWith(c.urls("locks:wrong")...), command, "--key", "k", longTTL, "--", "echo", "started")
		got.assertExit(t, exitNoQuorum, "WRONGPASS")
		if got.stdout != "" || strings.Contains(got.stderr, "retrying") {
			t.Error(got)
		}
	}
}

func TestRunReportsAMasterThatRefusesTheLock(t *testing.T) {
	c := startMasters(t, 3)
	c.do("RPUSH k data")
	got := execute(c.env(), "run", "--key", "k", "--wait", "200ms", longTTL, "--", "echo", "started")
	got.assertExit(t, exitNoQuorum, "has unrelated data under the lock's key")
	if strings.Contains(got.stdout, "started") || strings.Contains(got.stderr, "may keep") {
		t.Error(got)
	}
}

func TestRunRefusesAServerGivenTwice(t *testing.T) {
	c := startMasters(t, 2)
	urls := append(c.urls(""), c.urls("")[0])
	execute(envWith(urls...), "run", "--key", "k", longTTL, "--", "echo", "started").
		assertExit(t, exitUnfit, "is the same server as", "redlock doctor")
	if keys := c.keys(); len(keys) > 0 {
		t.Errorf("the masters have keys: %q", keys)
	}
}

func TestRunWarnsOfAMasterThatTurnsOutUnfit(t *testing.T) {
	c := startMasters(t, 2)
	held, answer := context.WithCancel(t.Context())
	defer answer()
	alias := testnet.Serve(t, func(conn net.Conn) { <-held.Done(); testnet.RelayTo(c.masters[0].Addr())(conn) })
	p := startRedlockWith(t, func(cmd *exec.Cmd) { cmd.Stderr = cmd.Stdout }, envWith(append(c.urls(""), alias)...),
		"run", "--key", "k", "--ttl=1m", "--", testBinary(t), "child:polite")
	p.requireLine("started")
	answer()
	p.requireLine("redlock: warning: " + alias + ": is the same server as " + c.masters[0].Addr() + " (master 1)")
	p.signal(syscall.SIGTERM)
	p.wait().assertExit(t, 0)
}

func TestRunReportsACommandThatCannotStart(t *testing.T) {
	c := startMasters(t, 3)
	file := func(name, text string, mode os.FileMode) string {
		path := filepath.Join(t.TempDir(), name)
		must(t, os.WriteFile(path, []byte(text), mode))
		return path
	}
	for i, test := range []struct {
		command  string
		status   int
		acquires bool // whether redlock finds out only after it has acquired the lock
	}{
		{"no-such-command-anywhere", exitNotFound, false},
		{"/no/such/command", exitNotFound, false},
		{file("data", "data", 0o600), exitNotExecutable, false},
		{t.TempDir(), exitNotExecutable, false},
		{file("nonsense", "\x01\x02\x03", 0o700), exitNotExecutable, true},
		{file("script", "#!/no/such/interpreter\n", 0o700), exitNotFound, true},
	} {
		name := fmt.Sprint("k", i)
		got := execute(c.env(), "run", "--key", name, longTTL, "--", test.command)
		got.assertExit(t, test.status, "redlock: "+test.command)
		if acquired := slices.Contains(c.keys(), "{"+name+"}:fence"); acquired != test.acquires {
			t.Errorf("%s: acquired the lock: %v", test.command, acquired)
		}
		c.waitUntilFree(name)
	}
}

func TestCommandLineErrorsExitWith64(t *testing.T) {
	env := envWith(testnet.UnusedAddr(t))
	empty := fileWith(t, "# nothing\n\n")
	for _, args := range []string{
		"no-such-command", "run", "run --key k", "run true", "run --key k --no-such-flag true", "run --key k --ttl x true",
		"run --key k --ttl 1ms true", "run --key k --wait x true", "run --key k --wait -1s true", "run --key k --grace 6s true",
		"run --key k --grace -1s true", "run --key k --min-hold -1s true", "lead", "lead --key k", "lead --key k --limit 1h true",
		"run --key k --limit 1s true", "run --key k --limit -1s true", "run --key k --quorum 2 true",
		"run --key k:fence true", "run --key= true", "run --key k --masters-file /no/such/file true",
		"run --key k --masters-file " + empty + " true", "run --key k --masters-file " + empty + " --masters redis://h true",
		"run --key k --masters http://h true", "run --key k --masters redis:h true", "run --key k --masters unix://h/path true",
		"run --key k --password-file /no/such/file true", "run --key k --password-file /dev/null true",
		"run --key k --tls-ca " + empty + " true", "run --key k --tls-cert " + empty + " true",
		"run --key k --tls-cert " + empty + " --tls-key " + empty + " true",
		"status", "status a b", "status k:fence", "doctor x", "doctor --ttl 1ms",
		"bench x", "bench --clients 0", "bench --clients 257", "bench --count 0", "bench --count 1000001",
		"bench --duration 0", "bench --duration 11m", "bench --ttl 1ms",
		"revoke", "revoke k --slot -1", "revoke k --slot 256", "revoke k --token 0", "revoke k --owner=", "revoke {k}:slot:1",
		"run --key k --stuck-after -1s true", "doctor --min-hold 1m", "list a b", "init x --longest-ttl 1m",
	} {
		got := execute(env, strings.Fields(args)...)
		got.assertExit(t, exitUsage, "redlock: ", "See redlock")
		if strings.Contains(got.stderr, "redlock: redlock") || got.stdout != "" {
			t.Errorf("%s: %v", args, got)
		}
	}
	execute(os.Environ(), "status", "k").assertExit(t, exitUsage, "no masters: use --masters")
}

func TestHelpHasExamplesAndFitsATerminal(t *testing.T) {
	for _, args := range []string{
		"--help", "run --help", "lead --help", "status --help", "doctor --help", "bench --help",
		"--version", "completion bash", "completion zsh", "completion fish",
	} {
		got := execute(nil, strings.Fields(args)...)
		if got.status != 0 || got.stdout == "" || got.stderr != "" {
			t.Errorf("%s: %v", args, got)
		}
		if strings.HasSuffix(args, "--help") && !strings.Contains(got.stdout, "Examples:") {
			t.Errorf("%s has no examples", args)
		}
		for _, line := range strings.Split(got.stdout, "\n") {
			if strings.HasSuffix(args, "--help") && len(line) > 130 {
				t.Errorf("%s has a long line: %s", args, line)
			}
		}
	}
}

func loseQuorum(c *cluster) { c.kill(1, 2, 4) }

// takeOver gives the lock to another client.
func takeOver(c *cluster) { c.do("SET k other", 1, 2, 4) }

func TestRunEndsTheCommandWhenTheLockIsLost(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		child  string
		lose   func(*cluster)
		reason string
		ending string
	}{
		{"child:polite", loseQuorum, "connection refused", "the command exited with status 0"},
		{"child:stubborn", loseQuorum, "connection refused", "the command exited with status 137"},
		{"child:polite", takeOver, "lock lost to another client", "the command exited with status 0"},
		{"child:stubborn", takeOver, "lock lost to another client", "the command exited with status 137"},
	} {
		t.Run(test.child+" "+test.reason, func(t *testing.T) {
			t.Parallel()
			c := startMasters(t, 5)
			p := startRedlock(t, c.env(), "run", "--key", "k", shortTTL, "--", testBinary(t), test.child)
			p.requireLine("started")
			test.lose(c)
			p.requireLine("received terminated")
			p.waitForOutputEnd()
			p.wait().assertExit(t, exitLockLost, `lock "k"`, "terminating the command; it will be killed in ", test.reason, test.ending)
		})
	}
}

func TestRunEndsChildProcessesWhenTheLockIsLost(t *testing.T) {
	t.Parallel()
	c := startMasters(t, 3)
	p := startRedlock(t, c.env(), "run", "--key", "k", shortTTL, "--", "sh", "-c", `"$0" child:stubborn & wait`, testBinary(t))
	p.requireLine("started")
	c.do("SET k other")
	p.waitForOutputEnd()
	p.wait().assertExit(t, exitLockLost)
}

func TestRunEndsTheCommandAtItsLimit(t *testing.T) {
	t.Parallel()
	c := startMasters(t, 3)
	p := startRedlock(t, c.env(), "run", "--key", "k", shortTTL, "--limit", "8s", "--", testBinary(t), "child:stubborn")
	p.requireLine("started")
	p.requireLine("received terminated")
	p.waitForOutputEnd()
	p.wait().assertExit(t, exitLockLost, `lock "k" reached --limit 8s`, "status 137")
}

func TestRunReportsNoOverlapIfItsCommandExitsWithinTheLease(t *testing.T) {
	t.Parallel()
	c := startMasters(t, 3)
	r := startRedlock(t, c.env(), "run", "--key", "k", "--ttl=12s", "--limit=12s", "--grace=6s", "--", "sleep", "60").wait()
	r.assertExit(t, exitLockLost, `lock "k" could not be kept, but its lease had time left when the command exited with status 143`)
	if strings.Contains(r.stderr, "another command") {
		t.Error(r)
	}
}

func TestRunReportsALossThatTheReleaseFinds(t *testing.T) {
	c := startMasters(t, 3)
	for _, lose := range []string{"SET k other", "DEL k"} {
		p := startRedlock(t, c.env(), "run", "--key", "k", longTTL, "--", testBinary(t), "child:polite")
		p.requireLine("started")
		c.do(lose)
		p.signal(syscall.SIGTERM)
		p.wait().assertExit(t, exitLockLost, `lock "k" was lost before the command exited with status 0`)
		c.do("DEL k")
	}
}

func TestRunForwardsSignals(t *testing.T) {
	c := startMasters(t, 3)
	p := startRedlock(t, c.env(), "run", "--key", "k", longTTL, "--", testBinary(t), "child:polite")
	p.requireLine("started")
	for s, want := range map[syscall.Signal]string{
		syscall.SIGHUP: "received hangup", syscall.SIGUSR1: "received user defined signal 1", syscall.SIGQUIT: "received quit",
	} {
		p.signal(s)
		p.requireLine(want)
	}
	p.signal(syscall.SIGINT)
	p.requireLine("received interrupt")
	if got := p.wait(); got != (result{status: 3}) {
		t.Error(got)
	}
	c.waitUntilFree("k")

	p = startRedlock(t, c.env(), "run", "--key", "k", longTTL, "--", "sh", "-c", "echo started; exec cat /dev/zero >/dev/null")
	p.requireLine("started")
	p.signal(syscall.SIGTERM)
	if got := p.wait(); got != (result{status: 143}) {
		t.Error(got)
	}
	c.waitUntilFree("k")
}

func TestRunStopsWaitingOnASignal(t *testing.T) {
	c := startMasters(t, 3)
	l := c.acquire("k")
	p := startRedlock(t, c.env(), "run", "--key", "k", "--wait", "forever", longTTL, "--", "echo", "started")
	eventually(t, "redlock waits", func() bool { return c.status("k").Waiters == 1 })
	p.signal(syscall.SIGTERM)
	p.waitForOutputEnd()
	p.wait().assertExit(t, 143, "redlock: interrupted by a signal: terminated")
	must(t, l.Release(bounded(t)))
}

func TestRunReadsMastersFromAFileOrFlags(t *testing.T) {
	c := startMasters(t, 3)
	file := fileWith(t, "# the masters\n\n  "+strings.Join(c.urls(""), "\r\n")+"\n")
	unused := envWith(testnet.UnusedAddr(t))
	execute(unused, "run", "--masters-file", file, "--key", "k", longTTL, "true").assertExit(t, 0)
	args := []string{"run", "--key", "k", longTTL}
	for _, url := range c.urls("") {
		args = append(args, "--masters", url)
	}
	execute(unused, slices.Concat(args, []string{"true"})...).assertExit(t, 0)
	execute(unused, slices.Concat(args, []string{"--quorum", "3", "true"})...).assertExit(t, 0)
	c.kill(0)
	execute(unused, slices.Concat(args, []string{"--quorum", "3", "--wait", "0", "true"})...).assertExit(t, exitNoQuorum, "needs 3")
}

func TestRunAcceptsALockNameThatLooksLikeAQueueKey(t *testing.T) {
	c := startMasters(t, 1)
	execute(c.env(), "run", "--key", "{a}:wait", longTTL, "echo", "started").assertExit(t, 0, "started")
}

func TestRunHoldsNothingForACommandThatNeverRan(t *testing.T) {
	c := startMasters(t, 1)
	for text, status := range map[string]int{"#!/no/such/shell\n": exitNotFound, "\x7fELF\x02\x01": exitNotExecutable} {
		command := fileWith(t, text)
		must(t, os.Chmod(command, 0o700))
		execute(c.env(), "run", "--key=k", "--wait=0", longTTL, "--limit=1h", "--min-hold=22h", command).assertExit(t, status)
		c.waitUntilFree("k")
	}
}
