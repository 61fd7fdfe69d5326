//go:build long && linux

package masters

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// buildProbe compiles a program that prints the offset in seconds of every clock that it can read.
// Its forked child prints the same.
func buildProbe(t *testing.T) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "probe")
	testenv.DependsOnFiles(t, "testdata/probe.c")
	out, err := exec.Command(testenv.Compiler(t), "-o", path, filepath.Join("testdata", "probe.c")).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return path
}

func TestClockLibraryChangesEveryWallClockAndNoOther(t *testing.T) {
	probe := buildProbe(t)
	dir := t.TempDir()
	lib, err := clockLibrary(testenv.Bounded(t), dir)
	require.NoError(t, err)
	clock := ClockFile(filepath.Join(dir, "clock"))

	assertOffset := func(when string, file ClockFile, seconds int) {
		t.Helper()
		cmd := exec.CommandContext(testenv.Bounded(t), probe)
		cmd.Env = append(os.Environ(), file.Env(lib)...)
		out, err := cmd.CombinedOutput()
		require.NoError(t, err)

		got := strings.ReplaceAll(strings.TrimSpace(string(out)), "-0", "0") // rounding can yield -0
		perProcess := fmt.Sprintf("gettimeofday %[1]d\nrealtime %[1]d\ncoarse %[1]d\ntime %[1]d\nmonotonic 0", seconds)
		assert.Equal(t, perProcess+"\n"+perProcess, got, when)
	}

	require.NoError(t, clock.Create())
	assertOffset("at the start", clock, 0)

	// Steps add up, including their fractions of a second.
	require.NoError(t, clock.Step(time.Hour+700*time.Millisecond))
	require.NoError(t, clock.Step(-700*time.Millisecond))
	assertOffset("an hour ahead", clock, 3600)

	require.NoError(t, clock.Step(-2*time.Hour))
	assertOffset("an hour behind", clock, -3600)

	require.NoError(t, clock.Reset())
	assertOffset("after a reset", clock, 0)

	assertOffset("without a file", "", 0)
	assertOffset("with a missing file", ClockFile(filepath.Join(dir, "none")), 0)
}

func TestClockLibraryWithABrokenCompilerIsUnsupported(t *testing.T) {
	const brokenCompiler = "#!/bin/sh\necho no such header >&2\nexit 1\n"
	bin := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(bin, "cc"), []byte(brokenCompiler), 0o700))
	t.Setenv("PATH", bin)
	dir := t.TempDir()

	_, err := clockLibrary(testenv.Bounded(t), dir)

	require.ErrorIs(t, err, ErrUnsupported)
	require.ErrorContains(t, err, "no such header")
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	assert.Empty(t, left, "files left behind")
}
