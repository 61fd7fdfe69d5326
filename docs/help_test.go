package docs_test

import (
	"io/fs"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestMakeHelpShowsFourTargetsFirstAndEachTargetOnce(t *testing.T) {
	testenv.Program(t, "make")
	cmd := exec.CommandContext(t.Context(), "make", "--no-print-directory", "-C", "..", "help")
	cmd.Env = append(os.Environ(), "MAKEFLAGS=")
	help, err := cmd.Output()
	testenv.NoError(t, err)
	makefile, err := fs.ReadFile(checkout, "Makefile")
	testenv.NoError(t, err)
	targets := func(pattern, text string) (names []string) {
		for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
			names = append(names, match[1])
		}
		return names
	}
	const row = `(?m)^  ([a-z-]+)\b`
	first := targets(row, strings.Split(string(help), "\n\n")[1])
	if want := strings.Fields("chaos odds up test"); !slices.Equal(first, want) {
		t.Errorf("make help begins with %q, want %q", first, want)
	}
	shown, described := targets(row, string(help)), targets(`(?m)^([a-z-]+):.*## `, string(makefile))
	slices.Sort(shown)
	if slices.Sort(described); !slices.Equal(shown, described) {
		t.Errorf("make help shows\n%q\nand the Makefile describes\n%q", shown, described)
	}
}
