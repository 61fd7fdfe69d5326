// Package testenv tells tests what their machine has, and keeps them on that machine.
//
// The whole suite passes with Go alone: a test that needs more asks here, and is skipped if it is missing. If only a part of a test needs
// a program, that part is a subtest.
package testenv

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// These environment variables control the tests.
const (
	RequireVar = "QUORUMLOCK_REQUIRE"   // 1 turns every skip into a failure
	ServerVar  = "REDLOCK_REDIS_SERVER" // a Redis or Valkey program to use in place of the one on PATH
	skipsVar   = "QUORUMLOCK_SKIPS"     // a file that gets the reason of each skip, which go test prints only with -v
)

// Modules skips the test if building these packages in a folder would need a download.
func Modules(t testing.TB, dir string, packages ...string) {
	t.Helper()
	out, _ := exec.Command("go", append([]string{"-C", dir, "list", "-deps"}, packages...)...).CombinedOutput()
	if strings.Contains(string(out), "GOPROXY=off") { // the build reports other errors
		Missing(t, "the module cache lacks dependencies, which make test-all downloads")
	}
}

// Missing skips a test that has nothing to run on, or fails it if RequireVar is set. go test does not reuse the package's result.
func Missing(t testing.TB, reason string) {
	t.Helper()
	if os.Getenv(RequireVar) == "1" {
		t.Fatalf("%s, and %s=1 demands it", reason, RequireVar)
	}
	preventCaching(t)
	if path := os.Getenv(skipsVar); path != "" {
		file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
		NoError(t, err)
		defer file.Close()
		_, err = fmt.Fprintln(file, reason)
		NoError(t, err)
	}
	t.Skipf("NOT TESTED: %s", reason)
}

var packageDir, _ = os.Getwd() // before a test changes it

// preventCaching makes the test binary an input of the test. go test deletes the binary after the run, so the inputs never match again.
// The cache ignores a path that does not begin inside the module, which is also why it does not notice a newly installed program.
func preventCaching(t testing.TB) {
	binary, err := os.Executable()
	NoError(t, err)
	const maxDepth = 64 // the parent of the root is the root
	os.Stat(packageDir + strings.Repeat("/..", maxDepth) + binary)
}
