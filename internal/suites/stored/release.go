package stored

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// LastRelease is the commit of the last release. Each release updates it.
const LastRelease = "04603fd9"

// BuildRelease builds programs of the release with the given commit, and returns their folder.
// module is the folder of a module in that release, such as "." or "internal/suites/sql". args are
// the flags and packages for go build, or the absolute path of a program's source. It skips the
// test if the history lacks the release.
func BuildRelease(t testing.TB, commit, module string, args ...string) (bin string) {
	t.Helper()
	if err := exec.Command("git", "cat-file", "-e", commit).Run(); err != nil {
		testenv.Missing(t, fmt.Sprintf("the test needs git and a history with commit %s: %v", commit, err))
	}
	root, release := checkout(t), t.TempDir()
	mustRun(t, root, "git", "archive", "-o", filepath.Join(release, "source.tar"), commit)
	mustRun(t, release, "tar", "-xf", "source.tar")

	// The release gets the checkout's dependencies, so that the test needs no network.
	for _, dir := range []string{".", module} {
		mustRun(t, filepath.Join(root, dir), "cp", "go.mod", "go.sum", filepath.Join(release, dir))
	}
	return build(t, filepath.Join(release, module), args...)
}

// checkout returns the folder of the root module.
func checkout(t testing.TB) string {
	t.Helper()
	return mustRun(t, ".", "go", "list", "-m", "-f", "{{.Dir}}", "github.com/quorumlock/quorumlock")
}

func build(t testing.TB, dir string, args ...string) (bin string) {
	t.Helper()
	testenv.DependsOnPackages(t, dir, args...)
	bin = t.TempDir()
	mustRun(t, dir, append([]string{"go", "build", "-buildvcs=false", "-ldflags=-s -w", "-o", bin}, args...)...)
	return bin
}

// mustRun runs a command that must succeed, and returns its standard output. Only go test's own
// timeout limits it, because a build with an empty cache can take minutes.
func mustRun(t testing.TB, dir string, command ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", command, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}
