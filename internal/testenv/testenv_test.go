package testenv

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// recorder is a test that notes what is said to it.
type recorder struct {
	testing.TB
	said            string
	failed, skipped bool
}

func (r *recorder) Helper() {}

func (r *recorder) Logf(format string, args ...any) { r.said += fmt.Sprintf(format, args...) }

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

// watch runs ask as a test of its own would.
func watch(t *testing.T, ask func(testing.TB) string) (path string, r *recorder) {
	r = &recorder{TB: t}
	done := make(chan struct{})
	go func() {
		defer close(done)
		path = ask(r)
	}()
	<-done
	return path, r
}

var asks = map[string]func(testing.TB) string{
	"redis-server": RedisServer, "gcc": Compiler, "chromium": Browser,
}

func TestWhatIsMissingSkipsOrFails(t *testing.T) {
	skips := filepath.Join(t.TempDir(), "skips")
	t.Setenv(skipsVar, skips)
	t.Setenv(ServerVar, "")
	t.Setenv("PATH", t.TempDir())
	for _, required := range []string{"", "1"} {
		t.Setenv(RequireVar, required)
		for name, ask := range asks {
			_, r := watch(t, ask)
			if r.failed != (required == "1") || r.skipped == r.failed || !strings.Contains(r.said, name) {
				t.Errorf("%s, required %q: skipped %v, failed %v, said %q", name, required, r.skipped, r.failed, r.said)
			}
		}
	}
	if reasons, err := os.ReadFile(skips); strings.Count(string(reasons), "\n") != len(asks) {
		t.Errorf("the file of skips has %q: %v", reasons, err)
	}
}

func TestWhatIsThereIsFound(t *testing.T) {
	t.Setenv(ServerVar, "")
	bin := t.TempDir()
	t.Setenv("PATH", bin)
	for name, ask := range asks {
		want := filepath.Join(bin, name)
		if err := os.WriteFile(want, []byte("#!/bin/sh\n"), 0o700); err != nil {
			t.Fatal(err)
		}
		if path, r := watch(t, ask); path != want || r.said != "" {
			t.Errorf("%s: %q, said %q", name, path, r.said)
		}
	}
}

func TestRedisServerFailsIfTheNamedProgramIsMissing(t *testing.T) {
	t.Setenv(RequireVar, "")
	t.Setenv(ServerVar, "no-such-server")
	if _, r := watch(t, RedisServer); !r.failed || !strings.Contains(r.said, "no-such-server") {
		t.Errorf("failed %v, said %q", r.failed, r.said)
	}
}

func TestMissingKeepsTheResultOutOfTheCache(t *testing.T) {
	for range 2 {
		out, err := exec.Command("go", "test", "-vet=off", "-run", "TestWhatIsMissingSkipsOrFails", ".").CombinedOutput()
		if err != nil || strings.Contains(string(out), "(cached)") {
			t.Fatalf("%v: %s", err, out)
		}
	}
}
