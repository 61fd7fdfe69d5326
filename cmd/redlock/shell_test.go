//go:build unix

package main

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

func TestPrintedLinesReachAShellUnchanged(t *testing.T) {
	names := []string{
		"", "a b", `it's "so"`, "-k", "--", "a\nb", "a\n\n", "\n", "-\ta\r", "größe 日本", "a\u00a0\u202e", "\xff%s\\n", "\x1b[2J1",
		"$HOME `id` *", "~", "#", "a!b", "https://user@host/path", "with args beginning with: x",
	}
	var printed strings.Builder
	printMessage(&printed, shellLine(append([]string{"printf", `%s\0`}, names...)...))
	out, err := exec.Command("sh", "-c", strings.TrimPrefix(printed.String(), "redlock: ")).Output()
	must(t, err)
	if got := strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00"); !slices.Equal(got, names) {
		t.Errorf("%s gives %q", &printed, got)
	}
	if rules := transport.KeyRules("a\r\x1b\u00a0é"); rules != "'~a????é'" {
		t.Errorf("the ACL rule is %q", rules)
	}
}

func TestCommandLineWorksInAnotherFolderAndEnvironment(t *testing.T) {
	path, err := filepath.Abs("-masters")
	must(t, err)
	f := masterFlags{file: "-masters", env: []string{quorumVar + "=4"}}
	if got, want := f.commandLine("status", "k"), "redlock status k --masters-file "+shellWord(path)+" --quorum 4"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestWriteAdvisesALineThatSuitsTheFile(t *testing.T) {
	t.Chdir(t.TempDir())
	env := []string{tokenVar + "=1"}
	execute(env, "write", "--", "-a b").assertExit(t, 0)
	var stderr strings.Builder
	run([]string{"write", "--", "-a b"}, env, strings.NewReader(""), &stderr, &stderr)
	if !strings.Contains(stderr.String(), "redlock write './-a b' -- COMMAND") {
		t.Error(&stderr)
	}
}
