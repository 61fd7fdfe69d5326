//go:build unix

package main

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// Operators paste advised commands into a shell. The test does the same with a printf command that prints each of its
// arguments followed by a NUL, and must get the original names back.
func TestPrintedLinesReachAShellUnchanged(t *testing.T) {
	names := []string{
		"", "a b", `it's "so"`, // quoting
		"-k", "--", // flags
		"a\nb", "a\n\n", "\n", "-\ta\r", "\x1b[2J1", // control characters
		"größe 日本", "a\u00a0\u202e", "\xff%s\\n", // Unicode and invalid UTF-8
		"$HOME `id` *", "~", "#", "a!b", // shell syntax
		"https://user@host/path", "with args beginning with: x", // text that messages usually redact
	}
	var printed strings.Builder

	printMessage(&printed, shellLine(append([]string{"printf", `%s\0`}, names...)...))
	pasted := strings.TrimPrefix(printed.String(), "redlock: ")
	out, err := exec.Command("sh", "-c", pasted).Output()
	require.NoError(t, err)

	got := strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00")
	assert.Equal(t, names, got, "printed line: %s", &printed)
}

func TestKeyRulesReplaceEachUnprintableByteWithAWildcard(t *testing.T) {
	rules := transport.KeyRules("a\r\x1b\u00a0é") // U+00A0 has two bytes

	assert.Equal(t, "'~a????é'", rules)
}

func TestCommandLineWorksInAnotherFolderAndEnvironment(t *testing.T) {
	path, err := filepath.Abs("-masters")
	require.NoError(t, err)
	f := masterFlags{file: "-masters", env: []string{quorumVar + "=4"}}

	got := f.commandLine("status", "k")

	assert.Equal(t, "redlock status k --masters-file "+shellWord(path)+" --quorum 4", got)
}

func TestWriteQuotesTheFileNameInItsAdvice(t *testing.T) {
	t.Chdir(t.TempDir())
	env := []string{tokenVar + "=1"}

	got := execute(env, "write", "--", "-a b")

	got.assertExit(t, exitUsage, "redlock write './-a b' -- COMMAND")
}
