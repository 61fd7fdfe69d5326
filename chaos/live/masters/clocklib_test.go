//go:build linux && long

package masters

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

// The probe reads every clock that a program may read, and its forked child does too.
func TestClockLibraryChangesEveryWallClockAndNoOther(t *testing.T) {
	cc := testenv.Compiler(t)
	dir := t.TempDir()
	probe := filepath.Join(dir, "probe")
	if out, err := exec.Command(cc, "-o", probe, filepath.Join("testdata", "probe.c")).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	lib, err := clockLibrary(bounded(t), dir)
	must(t, err)
	clock := ClockFile(filepath.Join(dir, "clock"))
	check := func(when string, file ClockFile, wall string) {
		t.Helper()
		cmd := exec.CommandContext(bounded(t), probe)
		cmd.Env = append(os.Environ(), file.Env(lib)...)
		out, err := cmd.CombinedOutput()
		must(t, err)
		got := strings.ReplaceAll(strings.ReplaceAll(strings.TrimSpace(string(out)), "\n", ", "), "-0", "0")
		one := fmt.Sprintf("gettimeofday %[1]s, realtime %[1]s, coarse %[1]s, time %[1]s, monotonic 0", wall)
		if want := one + ", " + one; got != want {
			t.Errorf("%s: got %s, want %s", when, got, want)
		}
	}

	must(t, clock.Create())
	check("at the start", clock, "0")
	must(t, clock.Step(time.Hour+700*time.Millisecond))
	must(t, clock.Step(-700*time.Millisecond))
	check("an hour ahead", clock, "3600")
	must(t, clock.Step(-2*time.Hour))
	check("an hour behind", clock, "-3600")
	must(t, clock.Reset())
	check("after a reset", clock, "0")
	check("without a file", "", "0")
	check("with a missing file", ClockFile(filepath.Join(dir, "none")), "0")
}

func TestClockLibraryWithABrokenCompilerIsUnsupported(t *testing.T) {
	bin := t.TempDir()
	must(t, os.WriteFile(filepath.Join(bin, "cc"), []byte("#!/bin/sh\necho no such header >&2\nexit 1\n"), 0o700))
	t.Setenv("PATH", bin)
	dir := t.TempDir()
	_, err := clockLibrary(bounded(t), dir)
	mustBe(t, err, ErrUnsupported)
	mustSay(t, err, "no such header")
	if left, _ := os.ReadDir(dir); len(left) != 0 {
		t.Errorf("%v is left behind", left)
	}
}
