//go:build long

package masters_test

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// startProcess starts one redis-server, or skips the test.
func startProcess(t *testing.T) *masters.Master {
	t.Helper()
	testenv.RedisServer(t)
	return masterstest.Start(t, masters.Config{Kind: masters.Process, N: 1, Dir: t.TempDir()})[0]
}

func TestKillAndCloseWaitForTheProcess(t *testing.T) {
	m := startProcess(t)
	first := m.ServerProcess()
	group, err := syscall.Getpgid(first.PID())
	require.NoError(t, err)
	assert.NotEqual(t, syscall.Getpgrp(), group, "the server must not be in the process group that receives Ctrl-C")

	require.NoError(t, m.Kill(testenv.Bounded(t)))
	require.NoError(t, m.Restart(testenv.Bounded(t)))
	second := m.ServerProcess()
	require.NoError(t, m.Close())

	assert.True(t, first.Ended(), "the process must exit after Kill")
	assert.True(t, second.Ended(), "the process must exit after Close")
}

// parentVar enables TestParentOfMasters, and names the folder for its masters.
const parentVar = "MASTERS_TEST_PARENT"

// TestParentOfMasters is not a test. TestMastersExitWhenTheirParentIsKilled runs and kills it.
func TestParentOfMasters(t *testing.T) {
	dir := os.Getenv(parentVar)
	if dir == "" {
		return
	}

	all, err := masters.Start(t.Context(), masters.Config{Kind: masters.Process, N: 3, Dir: dir})
	require.NoError(t, err)
	for _, m := range all {
		fmt.Println("master", m.Addr())
	}
	fmt.Println("ready")
	select {}
}

// readMasterAddrs returns the addresses that TestParentOfMasters prints before it is ready.
func readMasterAddrs(output io.Reader) (addrs []string) {
	lines := bufio.NewScanner(output)
	for lines.Scan() && lines.Text() != "ready" {
		if addr, ok := strings.CutPrefix(lines.Text(), "master "); ok {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

func TestMastersExitWhenTheirParentIsKilled(t *testing.T) {
	if runtime.GOOS != "linux" {
		testenv.Missing(t, "only Linux ends a child with its parent")
	}
	testenv.RedisServer(t)

	// Run this test binary as the parent, and read the addresses of its three masters.
	self, err := os.Executable()
	require.NoError(t, err)
	parent := exec.CommandContext(testenv.Bounded(t), self, "-test.run=^TestParentOfMasters$")
	parent.Env = append(os.Environ(), parentVar+"="+t.TempDir())
	out, err := parent.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, parent.Start())
	addrs := readMasterAddrs(out)

	require.NoError(t, parent.Process.Kill())
	parent.Wait()

	require.Len(t, addrs, 3)
	for _, addr := range addrs {
		portIsFree := func() bool { return masters.ProbePort(addr) == nil }
		testenv.Eventually(t, "the server at "+addr+" has exited", portIsFree)
	}
}

func TestStartReportsTheServerLogOnFailure(t *testing.T) {
	bin := t.TempDir()
	// This fake redis-server passes the version check, but then fails to start.
	const script = `#!/bin/sh
[ "$1" = --version ] && echo v=7.0.0 && exit
echo no such setting
exit 1
`
	require.NoError(t, os.WriteFile(filepath.Join(bin, "redis-server"), []byte(script), 0o700))
	t.Setenv(testenv.ServerVar, filepath.Join(bin, "redis-server"))
	testenv.LeavesNoGoroutine(t)

	_, err := masters.Start(testenv.Bounded(t), masters.Config{Kind: masters.Process, N: 1, Dir: t.TempDir()})

	require.ErrorContains(t, err, "no such setting")
}

func TestProcessUsesTheProgramThatTheEnvironmentNames(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv(testenv.ServerVar, "./my server")

	_, err := masters.Process.Available(testenv.Bounded(t))
	require.ErrorContains(t, err, testenv.ServerVar, "the program does not exist yet")

	require.NoError(t, os.WriteFile("my server", []byte("#!/bin/sh\necho Valkey server v=9.1.2\n"), 0o700))
	version, err := masters.Process.Available(testenv.Bounded(t))
	require.NoError(t, err)
	assert.Equal(t, "valkey-server 9.1.2", version)
}

func TestStartReportsATakenPort(t *testing.T) {
	m := startProcess(t)

	err := m.StartRival(testenv.Bounded(t), "B") // starts a second server on the port of m

	assert.ErrorIs(t, err, masters.ErrPortTaken)
}

func TestKillReportsAServerThatHasAlreadyExited(t *testing.T) {
	m := startProcess(t)
	require.NoError(t, m.ServerProcess().Signal(syscall.SIGTERM))
	<-m.ServerProcess().Done()

	require.ErrorContains(t, m.Kill(testenv.Bounded(t)), "exited unexpectedly")
	require.NoError(t, m.Restart(testenv.Bounded(t)))
}

// The clock library is compiled into the masters' folder, and preloaded into each server to shift its
// clock. The folder's name has a space and a colon, because both separate paths in LD_PRELOAD.
func TestMastersInOneFolderShareTheClockLibrary(t *testing.T) {
	masterstest.NeedClock(t, masters.Process)
	dir := filepath.Join(t.TempDir(), "with space: and colon")
	require.NoError(t, os.Mkdir(dir, 0o700))

	for range 2 {
		m := masterstest.Start(t, masters.Config{Kind: masters.Process, N: 1, Dir: dir})[0]
		mustStepClock(t, m, time.Minute)
	}

	libs, err := filepath.Glob(filepath.Join(dir, "clock-*"))
	require.NoError(t, err)
	assert.Len(t, libs, 1)
}

// BGSAVE forks the server, and the child inherits the clock library. This test checks that the child
// can still save. TestClockLibraryChangesEveryWallClockAndNoOther checks the time that a child sees.
func TestBackgroundSaveSucceedsAfterStepClock(t *testing.T) {
	masterstest.NeedClock(t, masters.Process)
	m := startProcess(t)
	mustStepClock(t, m, time.Hour)
	do(t, m, "SET", "lock", "1", "PX", "600000")

	do(t, m, "BGSAVE")
	testenv.Eventually(t, "the forked server has saved", func() bool {
		info := do(t, m, "INFO", "persistence")
		return strings.Contains(info, "rdb_bgsave_in_progress:0") && strings.Contains(info, "rdb_last_bgsave_status:ok")
	})

	dump, err := os.Stat(filepath.Join(m.ServerDir(), "dump.rdb"))
	require.NoError(t, err)
	assert.Positive(t, dump.Size())
}

func TestStepClockWithoutACompilerIsUnsupported(t *testing.T) {
	masterstest.NeedClock(t, masters.Process) // so that only the compiler is missing
	path := testenv.RedisServer(t)
	t.Setenv(testenv.ServerVar, path)
	t.Setenv("PATH", t.TempDir())
	m := masterstest.Start(t, masters.Config{Kind: masters.Process, N: 1, Dir: t.TempDir()})[0]

	_, err := m.StepClock(testenv.Bounded(t), time.Minute)

	require.ErrorIs(t, err, masters.ErrUnsupported)
	require.ErrorContains(t, err, "no C compiler")
}

// The server restarts without the clock library, so it ignores every step. StepClock must notice that.
func TestStepClockReportsThatTheClockDidNotChange(t *testing.T) {
	masterstest.NeedClock(t, masters.Process)
	m := startProcess(t)
	ctx := testenv.Bounded(t)
	require.NoError(t, m.Kill(ctx))
	m.WithoutClockLibrary()
	require.NoError(t, m.Restart(ctx))

	for _, d := range []time.Duration{500 * time.Millisecond, -500 * time.Millisecond, time.Hour} {
		_, err := m.StepClock(ctx, d)

		assert.ErrorIs(t, err, masters.ErrNoEffect, "a step of %v", d)
		assert.NotErrorIs(t, err, masters.ErrUnsupported, "a step of %v", d)
	}
}
