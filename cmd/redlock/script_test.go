//go:build unix

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// programWith writes text to a new executable file, and returns its path.
func programWith(t *testing.T, text string) string {
	path := fileWith(t, text)
	require.NoError(t, os.Chmod(path, 0o700))
	return path
}

// The kernel refuses a script that does not begin with a valid #! line, so redlock has to pass it to a shell.
func TestCommandsRunAScriptWithoutAnInterpreterLine(t *testing.T) {
	c := startMasters(t, 1)

	// The script prints its input, its number of arguments, $1 and whether it has a token. It exits with $2.
	const body = `read line; echo "$line $# $1 ${REDLOCK_TOKEN:+token}"; exit $2` + "\n"
	const output = "input 2 a b token\n"

	scripts := map[string]string{
		"plain":                  body,
		"non-ASCII comment":      "# März\r\n" + body,
		"#! on the second line":  "\n#!/bin/false\n" + body,
		"#! without a program":   "#!\n" + body,
		"binary data at the end": body + "\x00archive",
	}
	for name, text := range scripts {
		t.Run(name, func(t *testing.T) {
			script := programWith(t, text)

			for _, command := range []string{"run", "lead"} {
				got := execute(c.env(), command, "--key=k", longTTL, script, "a b", "7")

				got.assertExit(t, 7)
				assert.Equal(t, output, got.stdout, command)
				assert.Empty(t, got.stderr, command)
			}

			// The second write fails, so the file keeps the output of the first.
			path := filepath.Join(t.TempDir(), "report")
			execute(withToken("1"), "write", path, "--", script, "a b", "0").assertExit(t, 0)
			execute(withToken("1"), "write", path, "--", script, "other", "7").
				assertExit(t, 7, script+" exited with status 7")
			assertFile(t, path, output)
		})
	}
}

// Windows always searches the current folder. Here, a relative entry in PATH has the same effect.
func TestCommandsAdviseThePathOfAProgramInTheCurrentFolder(t *testing.T) {
	env := append(startMasters(t, 1).env(), withToken("1")...)
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "bin"), 0o700))
	require.NoError(t, os.Symlink(programWith(t, "#!/bin/sh\n"), filepath.Join(dir, "job")))
	require.NoError(t, os.Symlink("../job", filepath.Join(dir, "bin", "job")))

	for path, advised := range map[string]string{".": "./job", "bin": "./bin/job"} {
		for _, command := range []string{"run --key=k " + longTTL, "lead --key=k " + longTTL, "write report"} {
			start := func(program string) (status int, output string) {
				cmd := exec.CommandContext(bounded(t), testBinary(t), append(strings.Fields(command), "--", program)...)
				cmd.Dir = dir
				cmd.Env = slices.Concat(env, []string{runAsRedlock + "=1", "PATH=" + path})
				out, _ := cmd.CombinedOutput()
				return cmd.ProcessState.ExitCode(), string(out)
			}

			status, output := start("job")
			assert.Equal(t, exitNotExecutable, status, command)
			assert.Contains(t, output, "write "+advised+"\n", command)

			status, output = start(advised)
			assert.Zero(t, status, "%s: %s", command, output)
		}
	}
}

// Each file is a broken binary followed by a line of shell code, which would print if a shell were given the file.
func TestCommandsNeverRunABinaryAsAShellScript(t *testing.T) {
	c := startMasters(t, 1)

	executableHeaders := map[string]string{
		"Linux":   "\x7fELF\x02\x01\x01" + strings.Repeat("\x00", 57),
		"macOS":   "\xcf\xfa\xed\xfe\x0c\x00\x00\x01",
		"Windows": "MZ\x90\x00",
	}
	for name, head := range executableHeaders {
		t.Run(name, func(t *testing.T) {
			binary := programWith(t, head+"\necho started\n")

			commands := [][]string{
				{"run", "--key=k", longTTL},
				{"lead", "--key=k", longTTL},
				{"write", binary + ".out"},
			}
			for _, args := range commands {
				got := execute(append(c.env(), withToken("1")...), append(args, "--", binary)...)

				got.assertExit(t, exitNotExecutable, binary+" cannot be executed")
				assert.Empty(t, got.stdout, args[0])
			}
		})
	}
}
