package testenv

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// finders holds the function that looks for each optional program.
var finders = map[string]func(testing.TB) string{"redis-server": RedisServer, "chromium": Browser}

func init() {
	if runtime.GOOS == "linux" {
		finders["gcc"] = Compiler
	}
}

// workingProgram is a script whose output satisfies all finders.
const workingProgram = "echo Valkey version=8.1.1; echo Ready to accept connections unix"

func TestMissingProgramSkipsUnlessRequired(t *testing.T) {
	skips := filepath.Join(t.TempDir(), "skips")
	t.Setenv(skipsVar, skips)
	t.Setenv(ServerVar, "")
	t.Setenv("PATH", t.TempDir())

	for name, find := range finders {
		t.Run(name, func(t *testing.T) {
			t.Setenv(RequireVar, "")
			_, optional := record(t, find)
			assert.True(t, optional.skipped)
			assert.False(t, optional.failed)
			assert.Contains(t, optional.output, name)

			t.Setenv(RequireVar, "1")
			_, required := record(t, find)
			assert.False(t, required.skipped)
			assert.True(t, required.failed)
			assert.Contains(t, required.output, name)
		})
	}

	// Each skip, but no failure, appends its reason to the file that skipsVar names.
	reasons, err := os.ReadFile(skips)
	require.NoError(t, err)
	assert.Equal(t, len(finders), strings.Count(string(reasons), "\n"), "want one line for each skip:\n%s", reasons)
}

func TestWorkingProgramIsFound(t *testing.T) {
	for name, find := range finders {
		t.Run(name, func(t *testing.T) {
			bin := withPrograms(t, map[string]string{name: workingProgram})

			path, r := record(t, find)

			assert.Equal(t, filepath.Join(bin, name), path)
			assert.Empty(t, r.output)
		})
	}
}

func TestBrokenProgramSkips(t *testing.T) {
	for name, find := range finders {
		t.Run(name, func(t *testing.T) {
			withPrograms(t, map[string]string{name: "echo a library is missing; exit 1"})

			_, r := record(t, find)

			assert.True(t, r.skipped)
			assert.Contains(t, r.output, "a library is missing")
		})
	}
}

func TestRedisServerSkipsAnOldServer(t *testing.T) {
	withPrograms(t, map[string]string{"redis-server": "echo Redis version=6.0.16; echo Ready to accept connections"})

	_, r := record(t, RedisServer)

	assert.True(t, r.skipped)
	assert.Contains(t, r.output, "older than 6.2")
}

func TestRedisServerAcceptsValkey(t *testing.T) {
	bin := withPrograms(t, map[string]string{"valkey-server": workingProgram})

	path, r := record(t, RedisServer)

	assert.Equal(t, filepath.Join(bin, "valkey-server"), path, r.output)
}

// Skipping is allowed here, but the user has asked for a specific server, so its absence is a failure.
func TestRedisServerFailsIfTheNamedProgramIsMissing(t *testing.T) {
	t.Setenv(RequireVar, "")
	t.Setenv(ServerVar, "no-such-server")

	_, r := record(t, RedisServer)

	assert.True(t, r.failed)
	assert.Contains(t, r.output, "no-such-server")
}

// A cached result would keep a test skipped even after the user has installed the missing program. The
// inner test calls Missing and passes, so go test would normally answer the second run from its cache.
func TestMissingKeepsTheResultOutOfTheCache(t *testing.T) {
	for range 2 {
		goTest := exec.Command("go", "test", "-vet=off", "-run", "TestMissingProgramSkipsUnlessRequired", ".")

		out, err := goTest.CombinedOutput()

		require.NoError(t, err, "%s", out)
		require.NotContains(t, string(out), "(cached)")
	}
}

// The test runs itself in a child process, where it hangs and then fails.
// The child must print the blocked stacks, and start no further test, which -test.count 2 would reveal.
func TestBoundedReportsWhereATestWasBlocked(t *testing.T) {
	const hangVar = "QUORUMLOCK_HANG"
	if os.Getenv(hangVar) != "" {
		// Only virtual time guarantees that the stacks are taken before a short wait ends.
		synctest.Test(t, func(t *testing.T) {
			<-boundedBy(t, time.Millisecond).Done()
			t.Fatal("the wait has ended")
		})
		return
	}

	t.Setenv(hangVar, "1")
	out, err := exec.Command(os.Args[0], "-test.run", t.Name(), "-test.count", "2").CombinedOutput()

	assert.Error(t, err, "the child should fail")
	assert.Contains(t, string(out), "the tests were waiting here")
	assert.Equal(t, 1, strings.Count(string(out), "--- FAIL"), "the second run should not start:\n%s", out)
}

// A recorder is a testing.TB that records a failure or a skip instead of reporting it.
type recorder struct {
	testing.TB
	output          string
	failed, skipped bool
}

func (r *recorder) Helper() {}

func (r *recorder) Logf(format string, args ...any) { r.output += fmt.Sprintf(format, args...) }

func (r *recorder) Fatalf(format string, args ...any) {
	r.Logf(format, args...)
	r.failed = true
	runtime.Goexit()
}

func (r *recorder) Skipf(format string, args ...any) {
	r.Logf(format, args...)
	r.skipped = true
	runtime.Goexit()
}

// record calls find with a recorder. It uses a new goroutine, which a failure or a skip ends.
func record(t *testing.T, find func(testing.TB) string) (path string, r *recorder) {
	r = &recorder{TB: t}
	done := make(chan struct{})
	go func() {
		defer close(done)
		path = find(r)
	}()
	<-done
	return path, r
}

// withPrograms makes these scripts the only programs on PATH, and returns their folder.
func withPrograms(t *testing.T, scripts map[string]string) (bin string) {
	t.Helper()
	bin = t.TempDir()
	t.Setenv("PATH", bin)
	for _, name := range []string{ServerVar, RequireVar, skipsVar} {
		t.Setenv(name, "")
	}
	for name, script := range scripts {
		require.NoError(t, os.WriteFile(filepath.Join(bin, name), []byte("#!/bin/sh\n"+script), 0o700))
	}
	return bin
}
