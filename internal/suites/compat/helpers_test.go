//go:build unix && outside

package compat

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9/logging"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

const root = "../../.."

var must = testenv.NoError

// releases returns the folder of each release.
func releases(t *testing.T) []string {
	// The cache of go test does not see the files that other processes read.
	for _, source := range []string{"Makefile", "chaos", "clock", "cmd", "internal", "quorum", "redlock"} {
		must(t, filepath.WalkDir(filepath.Join(root, source), func(_ string, _ fs.DirEntry, err error) error { return err }))
	}
	return mustGlob(t, "testdata/[0-9]*")
}

func onEachRelease(t *testing.T, test func(t *testing.T, folder string)) {
	for _, folder := range releases(t) {
		t.Run(filepath.Base(folder), func(t *testing.T) { test(t, folder) })
	}
}

// mustGlob returns at least one absolute path.
func mustGlob(t *testing.T, pattern string) []string {
	t.Helper()
	pattern, err := filepath.Abs(pattern)
	must(t, err)
	paths, err := filepath.Glob(pattern)
	if len(paths) == 0 {
		t.Fatalf("no file matches %s: %v", pattern, err)
	}
	return paths
}

func readLines(t *testing.T, path string) []string {
	t.Helper()
	data, err := os.ReadFile(path)
	must(t, err)
	return strings.Split(strings.TrimSpace(string(data)), "\n")
}

// mustRun runs a command that must succeed.
func mustRun(t *testing.T, dir string, command ...string) {
	t.Helper()
	cmd := exec.CommandContext(testenv.Bounded(t), command[0], command[1:]...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", command, err, out)
	}
}

// build builds programs with the module in dir, and returns their folder.
func build(t *testing.T, dir string, sources ...string) string {
	t.Helper()
	testenv.Modules(t, dir, sources...)
	bin := t.TempDir()
	mustRun(t, dir, append([]string{"go", "build", "-buildvcs=false", "-ldflags=-s -w", "-o", bin}, sources...)...)
	return bin
}

// startMasters starts five servers, and names them in REDLOCK_NODES.
func startMasters(t *testing.T, persistence masters.Persistence) []*masters.Master {
	logging.Disable()
	all := masterstest.Start(t, masters.Config{Kind: masters.Process, N: 5, Persistence: persistence, Dir: t.TempDir()})
	var urls []string
	for _, m := range all {
		urls = append(urls, m.URL(m.Addr()))
	}
	t.Setenv("REDLOCK_MASTERS", "") // redlock refuses two different lists
	t.Setenv("REDLOCK_NODES", strings.Join(urls, ","))
	return all
}
