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
)

// recorder is a test that notes what is said to it.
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

// record runs ask as a test of its own would.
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

var finders = map[string]func(testing.TB) string{"redis-server": RedisServer, "chromium": Browser}

func init() {
	if runtime.GOOS == "linux" {
		finders["gcc"] = Compiler
	}
}

// withPrograms makes these scripts the only programs on PATH, and returns their folder.
func withPrograms(t *testing.T, scripts map[string]string) (bin string) {
	bin = t.TempDir()
	t.Setenv("PATH", bin)
	for _, name := range []string{ServerVar, RequireVar, skipsVar} {
		t.Setenv(name, "")
	}
	for name, script := range scripts {
		NoError(t, os.WriteFile(filepath.Join(bin, name), []byte("#!/bin/sh\n"+script), 0o700))
	}
	return bin
}

// workingProgram is a script that passes each trial.
const workingProgram = "echo Valkey version=8.1.1; echo Ready to accept connections unix"

func TestMissingProgramSkipsUnlessRequired(t *testing.T) {
	skips := filepath.Join(t.TempDir(), "skips")
	t.Setenv(skipsVar, skips)
	t.Setenv(ServerVar, "")
	t.Setenv("PATH", t.TempDir())
	for _, required := range []string{"", "1"} {
		t.Setenv(RequireVar, required)
		for name, find := range finders {
			_, r := record(t, find)
			if r.failed != (required == "1") || r.skipped == r.failed || !strings.Contains(r.output, name) {
				t.Errorf("%s, required %q: skipped %v, failed %v, said %q", name, required, r.skipped, r.failed, r.output)
			}
		}
	}
	if reasons, err := os.ReadFile(skips); strings.Count(string(reasons), "\n") != len(finders) {
		t.Errorf("the file of skips has %q: %v", reasons, err)
	}
}

func TestWorkingProgramIsFound(t *testing.T) {
	for name, find := range finders {
		want := filepath.Join(withPrograms(t, map[string]string{name: workingProgram}), name)
		if path, r := record(t, find); path != want || r.output != "" {
			t.Errorf("%s: %q, said %q", name, path, r.output)
		}
	}
}

func TestBrokenProgramSkips(t *testing.T) {
	for name, find := range finders {
		withPrograms(t, map[string]string{name: "echo a library is missing; exit 1"})
		if _, r := record(t, find); !r.skipped || !strings.Contains(r.output, "a library is missing") {
			t.Errorf("%s: skipped %v, said %q", name, r.skipped, r.output)
		}
	}
}

func TestRedisServerSkipsAnOldServer(t *testing.T) {
	withPrograms(t, map[string]string{"redis-server": "echo Redis version=6.0.16; echo Ready to accept connections"})
	if _, r := record(t, RedisServer); !r.skipped || !strings.Contains(r.output, "older than 6.2") {
		t.Errorf("skipped %v, said %q", r.skipped, r.output)
	}
}

func TestRedisServerAcceptsValkey(t *testing.T) {
	bin := withPrograms(t, map[string]string{"valkey-server": workingProgram})
	if path, r := record(t, RedisServer); path != filepath.Join(bin, "valkey-server") {
		t.Errorf("%q, said %q", path, r.output)
	}
}

func TestRedisServerFailsIfTheNamedProgramIsMissing(t *testing.T) {
	t.Setenv(RequireVar, "")
	t.Setenv(ServerVar, "no-such-server")
	if _, r := record(t, RedisServer); !r.failed || !strings.Contains(r.output, "no-such-server") {
		t.Errorf("failed %v, said %q", r.failed, r.output)
	}
}

func TestMissingKeepsTheResultOutOfTheCache(t *testing.T) {
	for range 2 {
		out, err := exec.Command("go", "test", "-vet=off", "-run", "TestMissingProgramSkipsUnlessRequired", ".").CombinedOutput()
		if err != nil || strings.Contains(string(out), "(cached)") {
			t.Fatalf("%v: %s", err, out)
		}
	}
}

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
	out, _ := exec.Command(os.Args[0], "-test.run", t.Name(), "-test.count", "2").CombinedOutput()
	if !strings.Contains(string(out), "the tests were waiting here") || strings.Count(string(out), "--- FAIL") != 1 {
		t.Errorf("want one failure with the stacks, got:\n%s", out)
	}
}
