//go:build unix

package main

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func withToken(token string) []string { return []string{tokenVar + "=" + token} }

func assertFile(t *testing.T, path, want string) {
	t.Helper()
	if got, err := os.ReadFile(path); string(got) != want || err != nil {
		t.Errorf("the file has %.40q, %v; want %q", got, err, want)
	}
}

func TestReadAndWriteHaveAStatusForEachOutcome(t *testing.T) {
	path := filepath.Join(t.TempDir(), "report")
	execute(withToken("34"), "read", path).assertExit(t, exitNoFile, "no such file")
	execute(withToken("33"), "write", path).assertExit(t, exitStale, "33 is below 34")
	execute(withToken("34"), "write", path).assertExit(t, 0)
	execute(withToken("35"), "read", path).assertExit(t, 0, "input\n")
	if r := execute(withToken("34"), "read", path); r.status != exitStale || r.stdout != "" {
		t.Errorf("a stale read: %v", r)
	}
	for _, command := range []string{"read", "write"} {
		execute(nil, command, path).assertExit(t, exitUsage, tokenVar, "redlock run")
		execute(withToken("0"), command, path).assertExit(t, exitUsage, "not a fencing token")
		execute(withToken("35"), command).assertExit(t, exitUsage)
		execute(withToken("35"), command, filepath.Dir(path)).assertExit(t, exitUsage, "not a regular file")
		execute(withToken("35"), command, path+".d/report").assertExit(t, exitFileError, "no such file")
	}
	assertFile(t, path, "input\n")
}

func TestWriteThatIsStoppedNeitherBlocksNorOverwrites(t *testing.T) {
	path := filepath.Join(t.TempDir(), "report")
	var input io.WriteCloser
	p := startRedlockWith(t, func(cmd *exec.Cmd) { input, _ = cmd.StdinPipe() }, withToken("33"), "write", path)
	_, err := io.WriteString(input, strings.Repeat("late", 1<<19)) // more than a pipe holds, so the token has been accepted
	must(t, err)
	p.signal(syscall.SIGSTOP)
	execute(withToken("34"), "write", path).assertExit(t, 0)
	must(t, input.Close())
	p.signal(syscall.SIGCONT)
	p.wait().assertExit(t, exitStale, "33 is below 34")
	assertFile(t, path, "input\n")
}

func TestRunPassesOnTheStatusOfAStaleWrite(t *testing.T) {
	for _, lost := range []bool{false, true} {
		c := startMasters(t, 1)
		path := filepath.Join(t.TempDir(), "report")
		var input io.WriteCloser
		p := startRedlockWith(t, func(cmd *exec.Cmd) { input, _ = cmd.StdinPipe() }, c.env(), "run", "--key", "report", longTTL, "--",
			"sh", "-ec", `"$0" write "$1" -- echo first; "$0" read "$1"; "$0" write "$1"`, testBinary(t), path)
		p.requireLine("first")
		if lost {
			c.do("DEL report")
		}
		execute(withToken("9007199254740991"), "read", path).assertExit(t, 0, "first")
		must(t, input.Close())
		r := p.wait()
		r.assertExit(t, exitStale, "a holder with a larger token")
		if strings.Contains(r.stderr, "was lost before the command exited") != lost {
			t.Errorf("lost %v: %v", lost, r)
		}
		assertFile(t, path, "first\n")
	}
}

func TestWritePublishesOnlyAfterStatusZero(t *testing.T) {
	t.Chdir(t.TempDir())
	write := func(command ...string) result {
		return execute(append(os.Environ(), withToken("34")...), append([]string{"write", "report", "--"}, command...)...)
	}
	write("sh", "-c", "cat; (echo late) & echo $REDLOCK_TOKEN >&2").assertExit(t, 0, "34")
	write("sh", "-c", "echo half; exit 5").assertExit(t, 5, "not replaced")
	write("sh", "-c", "echo half; kill -KILL $$").assertExit(t, exitSignal+int(syscall.SIGKILL))
	write("./missing").assertExit(t, exitNotFound)
	write("./report").assertExit(t, exitNotExecutable)
	write().assertExit(t, exitUsage)
	execute(withToken("34"), "write", "report", "true").assertExit(t, exitUsage)
	execute(withToken("33"), "write", "report", "--", "touch", "started").assertExit(t, exitStale)
	if _, err := os.Stat("started"); err == nil {
		t.Error("the command has run with a stale token")
	}
	assertFile(t, "report", "input\nlate\n")
	execute(withToken("34"), "write", "--", "-f", "--", "echo", "--").assertExit(t, 0)
	assertFile(t, "-f", "--\n")
}

// politeProducer prints half of its output, and ends with status 0 when it is asked to.
const politeProducer = `trap 'exit 0' TERM; echo half; echo started >&2; while :; do sleep 0.05; done`

func TestWriteKeepsTheFileAfterASignalEvenIfItsCommandSucceeds(t *testing.T) {
	path := filepath.Join(t.TempDir(), "report")
	must(t, os.WriteFile(path, []byte("old"), 0o644))
	p := startRedlockWith(t, func(cmd *exec.Cmd) { cmd.Stderr = cmd.Stdout }, append(os.Environ(), withToken("33")...),
		"write", path, "--", "sh", "-c", politeProducer)
	p.requireLine("started")
	p.signal(syscall.SIGTERM)
	p.wait().assertExit(t, exitSignal+int(syscall.SIGTERM))
	assertFile(t, path, "old")
}

func TestWriteWarnsIfItsInputEmptiesAFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "report")
	must(t, os.WriteFile(path, []byte("old"), 0o644))
	startRedlock(t, withToken("33"), "write", path).wait().assertExit(t, 0, "warning", "now empty")
	if r := startRedlock(t, withToken("33"), "write", path).wait(); r != (result{}) {
		t.Errorf("the file was empty before: %v", r)
	}
}

func TestWriteWarnsOnlyUnderASharedLock(t *testing.T) {
	env, path := append(startMasters(t, 1).env(), sharedVar+"=1"), filepath.Join(t.TempDir(), "report")
	for flag, warns := range map[string]bool{"--shared": true, "--shared=false": false} {
		r := startRedlock(t, env, "run", "--key", "report", longTTL, flag, "--", testBinary(t), "write", path).wait()
		if r.status != 0 || strings.Contains(r.stderr, "do not use --shared") != warns {
			t.Errorf("%s: %v", flag, r)
		}
	}
}
