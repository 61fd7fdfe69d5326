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

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// With the command cat, redlock write stores its standard input, which is "input\n" under execute.

// withToken returns an environment that contains only this fencing token. In these tests, 33 is usually a stale
// holder's token, and 34 its successor's.
func withToken(token string) []string { return []string{tokenVar + "=" + token} }

// onPath returns the arguments that read a file, or that write the standard input to it.
func onPath(command, path string) []string {
	if command == "write" {
		return []string{command, path, "--", "cat"}
	}
	return []string{command, path}
}

// assertFile checks the contents of a file.
func assertFile(t *testing.T, path, want string) {
	t.Helper()
	got, err := os.ReadFile(path)
	if assert.NoError(t, err) {
		assert.Equal(t, want, string(got), "contents of %s", path)
	}
}

func TestReadAndWriteHaveAStatusForEachOutcome(t *testing.T) {
	path := filepath.Join(t.TempDir(), "report")

	// A read records its token even if the file does not exist yet.
	execute(withToken("34"), "read", path).assertExit(t, exitNoFile, "no such file")
	execute(withToken("33"), "write", path, "--", "cat").assertExit(t, exitStale, "33 is below 34")
	execute(withToken("34"), "write", path, "--", "cat").assertExit(t, 0)

	// The next holder reads what was written, which makes token 34 stale in turn.
	execute(withToken("35"), "read", path).assertExit(t, 0, "input\n")
	staleRead := execute(withToken("34"), "read", path)
	staleRead.assertExit(t, exitStale)
	assert.Empty(t, staleRead.stdout)
	assertFile(t, path, "input\n")
}

func TestReadAndWriteRefuseASecondHolderOfAToken(t *testing.T) {
	path := filepath.Join(t.TempDir(), "report")
	withHolder := func(holder string) []string { return append(withToken("34"), "REDLOCK_HOLDER="+holder) }
	first, second := withHolder("34-0123456789abcdef"), withHolder("34-fedcba9876543210")
	execute(first, "write", path, "--", "cat").assertExit(t, 0)

	for _, command := range []string{"read", "write"} {
		got := execute(second, onPath(command, path)...)

		got.assertExit(t, exitStale, "another holder has already used 34")
		assert.NotContains(t, got.stderr, "larger")
		assert.Empty(t, got.stdout)

		execute(first, onPath(command, path)...).assertExit(t, 0)
		execute(withToken("34"), onPath(command, path)...).assertExit(t, 0)
		// An inner run of an earlier release replaces the token, but passes the outer holder on.
		execute(withHolder("33-fedcba9876543210"), onPath(command, path)...).assertExit(t, 0)
	}
}

func TestReadAndWriteKeepTheFileAfterAnInvalidCall(t *testing.T) {
	path := filepath.Join(t.TempDir(), "report")
	execute(withToken("35"), "write", path, "--", "cat").assertExit(t, 0)

	folder, inMissingFolder := filepath.Dir(path), path+".d/report"
	for _, command := range []string{"read", "write"} {
		t.Run(command+" without a valid token", func(t *testing.T) {
			execute(nil, onPath(command, path)...).assertExit(t, exitUsage, tokenVar, "redlock run")
			execute(withToken("0"), onPath(command, path)...).assertExit(t, exitUsage, "not a fencing token")
		})

		t.Run(command+" without a valid file", func(t *testing.T) {
			execute(withToken("35"), command).assertExit(t, exitUsage)
			execute(withToken("35"), onPath(command, folder)...).assertExit(t, exitUsage, "not a regular file")
			execute(withToken("35"), onPath(command, inMissingFolder)...).assertExit(t, exitFileError, "no such file")
		})
	}

	assertFile(t, path, "input\n")
}

func TestWriteThatIsStoppedNeitherBlocksNorOverwrites(t *testing.T) {
	path := filepath.Join(t.TempDir(), "report")
	p, input := startRedlockWithInputPipe(t, append(os.Environ(), withToken("33")...), "write", path, "--", "cat")

	// 2 MiB is more than a pipe holds, so this returns only after the file has accepted token 33.
	_, err := io.WriteString(input, strings.Repeat("late", (2<<20)/len("late")))
	require.NoError(t, err)

	// The successor would hang here if the stopped process kept the file locked.
	p.signal(syscall.SIGSTOP)
	execute(withToken("34"), "write", path, "--", "cat").assertExit(t, 0)

	// The first write resumes, and must not replace the successor's data.
	require.NoError(t, input.Close())
	p.signal(syscall.SIGCONT)

	p.wait().assertExit(t, exitStale, "33 is below 34")
	assertFile(t, path, "input\n")
}

// Run usually reports a lost lock with exitLockLost, but exitStale from its job takes precedence.
func TestRunPassesOnTheStatusOfAStaleWrite(t *testing.T) {
	const script = `
		redlock=$0 file=$1
		"$redlock" write "$file" -- echo first
		"$redlock" read "$file"
		"$redlock" write "$file" -- cat # blocks until the test closes its input`
	const largestToken = "9007199254740991" // 2^53 - 1, which exceeds whatever token the job gets

	tests := []struct {
		name string
		lost bool
	}{
		{name: "lock is held", lost: false},
		{name: "lock is lost", lost: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := startMasters(t, 1)
			path := filepath.Join(t.TempDir(), "report")
			p, input := startRedlockWithInputPipe(t, c.env(), "run", "--key", "report", longTTL, "--",
				"sh", "-ec", script, testBinary(t), path)
			p.requireLine("first")

			// A later holder reads the file, which makes the job's token stale.
			if tt.lost {
				c.do("DEL report")
			}
			execute(withToken(largestToken), "read", path).assertExit(t, 0, "first")

			require.NoError(t, input.Close())
			got := p.wait()

			got.assertExit(t, exitStale, "another holder of the lock has used the file")
			assertContainsIf(t, tt.lost, got.stderr, "was lost before the command exited")
			assertFile(t, path, "first\n")
		})
	}
}

func TestWritePublishesOnlyAfterStatusZero(t *testing.T) {
	t.Chdir(t.TempDir())
	write := func(command ...string) result {
		env := append(os.Environ(), withToken("34")...)
		return execute(env, append([]string{"write", "report", "--"}, command...)...)
	}

	// The file gets all output, including that of a background process.
	write("sh", "-c", "cat; (echo late) & echo $REDLOCK_TOKEN >&2").assertExit(t, 0, "34")

	// The command fails after it has printed a part of its output.
	write("sh", "-c", "echo half; exit 5").assertExit(t, 5, "not replaced")
	write("sh", "-c", "echo half; kill -KILL $$").assertExit(t, exitSIGKILL)

	// The command cannot start.
	write("./missing").assertExit(t, exitNotFound)
	write("./report").assertExit(t, exitNotExecutable)

	// The command line lacks the command, or the -- before it.
	write().assertExit(t, exitUsage)
	execute(withToken("34"), "write", "report", "true").assertExit(t, exitUsage)

	// The token is stale.
	execute(withToken("33"), "write", "report", "--", "touch", "started").assertExit(t, exitStale)
	assert.NoFileExists(t, "started", "a stale token must not start the command")

	// None of these failures has replaced the output of the first command.
	assertFile(t, "report", "input\nlate\n")
}

func TestWriteAcceptsAFileNameThatStartsWithADash(t *testing.T) {
	t.Chdir(t.TempDir())

	// The first -- ends the flags, the second precedes the command, and the third is an argument of echo.
	got := execute(withToken("34"), "write", "--", "-f", "--", "echo", "--")

	got.assertExit(t, 0)
	assertFile(t, "-f", "--\n")
}

// politeProducer is a script that prints half of its output, and exits with 0 on SIGTERM.
const politeProducer = `
	trap 'exit 0' TERM
	echo half
	echo started >&2
	while true; do sleep 0.05; done`

func TestWriteKeepsTheFileAfterASignalEvenIfItsCommandSucceeds(t *testing.T) {
	path := filepath.Join(t.TempDir(), "report")
	require.NoError(t, os.WriteFile(path, []byte("old"), 0o644))
	p := startRedlockWith(t, mergeOutput, append(os.Environ(), withToken("33")...),
		"write", path, "--", "sh", "-c", politeProducer)
	p.requireLine("started")

	p.signal(syscall.SIGTERM)

	p.wait().assertExit(t, exitSIGTERM)
	assertFile(t, path, "old")
}

// runInShell runs a script in a folder whose file "report" contains "old". The script can call redlock, and has a
// token. runInShell returns its result and the file's path.
func runInShell(t *testing.T, script string) (got result, path string) {
	t.Helper()
	dir := t.TempDir()
	path = filepath.Join(dir, "report")
	require.NoError(t, os.WriteFile(path, []byte("old"), 0o644))
	require.NoError(t, os.Symlink(testBinary(t), filepath.Join(dir, "redlock")))
	shell := exec.CommandContext(bounded(t), testenv.Program(t, "bash"), "-c", script)
	shell.Dir = dir
	shell.Env = append(os.Environ(), tokenVar+"=33", runAsRedlock+"=1", "PATH="+dir+":"+os.Getenv("PATH"))

	output, _ := shell.CombinedOutput()
	return result{args: shell.Args, status: shell.ProcessState.ExitCode(), stderr: string(output)}, path
}

func TestWriteRefusesAnInputWhoseEndProvesNothing(t *testing.T) {
	scripts := map[string]string{
		"a failed producer":    `{ echo half; exit 1; } | redlock write report`,
		"a killed producer":    `sh -c 'echo half; kill -KILL $$' | redlock write report`,
		"a FIFO":               `mkfifo fifo; echo half >fifo & redlock write report <fifo`,
		"process substitution": `redlock write report < <(echo half; exit 1)`,
		"/dev/null":            `redlock write report </dev/null`,
		"a closed input":       `redlock write report <&-`,
	}
	for name, script := range scripts {
		t.Run(name, func(t *testing.T) {
			got, path := runInShell(t, script)

			got.assertExit(t, exitUsage, "redlock write report -- COMMAND")
			assertFile(t, path, "old")
		})
	}

	t.Run("a socket", func(t *testing.T) {
		path := fileWith(t, "old")
		ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
		require.NoError(t, err)
		require.NoError(t, syscall.Close(ends[1]))
		socket := os.NewFile(uintptr(ends[0]), "socket")
		defer socket.Close()

		status := run([]string{"write", path}, withToken("33"), socket, io.Discard, io.Discard)

		assert.Equal(t, exitUsage, status)
		assertFile(t, path, "old")
	})
}

func TestWriteCopiesARegularFile(t *testing.T) {
	got, path := runInShell(t, `echo new >draft && redlock write report <draft`)

	got.assertSilentExit(t, 0)
	assertFile(t, path, "new\n")
}

func TestWriteAdvisesFormsThatWork(t *testing.T) {
	refusal, _ := runInShell(t, `echo new | redlock write report`)
	advice := testenv.NewPage(t, "the refusal", refusal.stderr)
	command := advice.Find(`(redlock write report -- COMMAND)`)
	pipeline := advice.Find(`(redlock write report -- bash .*)`)
	text := advice.Find(`(redlock write report -- cat)`)

	tests := map[string]struct {
		script, want string
		status       int
	}{
		"a command":         {script: strings.Replace(command, "COMMAND", "echo new", 1), want: "new\n"},
		"a failed command":  {script: strings.Replace(command, "COMMAND", "false", 1), want: "old", status: 1},
		"a pipeline":        {script: strings.Replace(pipeline, "A | B", "echo new | cat", 1), want: "new\n"},
		"a failed pipeline": {script: strings.Replace(pipeline, "A | B", "false | cat", 1), want: "old", status: 1},
		"a here-document":   {script: text + " <<END\nnew\nEND", want: "new\n"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			got, path := runInShell(t, tt.script)

			got.assertExit(t, tt.status)
			assertFile(t, path, tt.want)
		})
	}
}

// Readers share a token, so the file cannot keep them from overwriting each other's data. The token is that of the
// innermost run.
func TestWriteRefusesTheTokenOfAReader(t *testing.T) {
	masters := fileWith(t, strings.Join(startMasters(t, 1).urls(), "\n"))
	run := "redlock run " + longTTL + " --masters-file " + shellWord(masters)
	reader, writer := run+" --key catalog --shared -- ", run+" --key report -- "

	tests := map[string]struct {
		runs, want string
		status     int
	}{
		"a reader":                 {runs: reader, want: "old", status: exitUsage},
		"a reader inside a writer": {runs: writer + reader, want: "old", status: exitUsage},
		"a writer inside a reader": {runs: reader + writer, want: "new\n"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			got, path := runInShell(t, tt.runs+"redlock write report -- echo new")

			got.assertExit(t, tt.status)
			assertContainsIf(t, tt.status != 0, got.stderr, "without --shared")
			assertFile(t, path, tt.want)
		})
	}
}
