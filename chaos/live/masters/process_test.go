//go:build long

package masters_test

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// startProcess starts one redis-server, or skips the test.
func startProcess(t *testing.T) *masters.Master {
	t.Helper()
	testenv.RedisServer(t)
	return start(t, masters.Config{Kind: masters.Process, N: 1, Dir: t.TempDir()})[0]
}

func TestKillAndCloseWaitForTheProcess(t *testing.T) {
	m := startProcess(t)
	first := m.ServerProcess()
	if group, err := syscall.Getpgid(first.PID()); err != nil || group == syscall.Getpgrp() {
		t.Errorf("the server is in the process group that gets Ctrl-C: %v", err)
	}
	must(t, m.Kill(bounded(t)))
	must(t, m.Restart(bounded(t)))
	second := m.ServerProcess()
	must(t, m.Close())
	if !first.Ended() || !second.Ended() {
		t.Error("a process runs after Kill or Close")
	}
}

const parentVar = "MASTERS_TEST_PARENT"

// TestParentOfMasters is not a test. TestMastersExitWhenTheirParentIsKilled runs and kills it.
func TestParentOfMasters(t *testing.T) {
	dir := os.Getenv(parentVar)
	if dir == "" {
		return
	}
	all, err := masters.Start(t.Context(), masters.Config{Kind: masters.Process, N: 3, Dir: dir})
	must(t, err)
	for _, m := range all {
		fmt.Println("master", m.Addr())
	}
	fmt.Println("ready")
	select {}
}

func TestMastersExitWhenTheirParentIsKilled(t *testing.T) {
	if runtime.GOOS != "linux" {
		testenv.Missing(t, "only Linux ends a child with its parent")
	}
	testenv.RedisServer(t)
	self, err := os.Executable()
	must(t, err)
	parent := exec.CommandContext(bounded(t), self, "-test.run=^TestParentOfMasters$")
	parent.Env = append(os.Environ(), parentVar+"="+t.TempDir())
	out, err := parent.StdoutPipe()
	must(t, err)
	must(t, parent.Start())
	var addrs []string
	for lines := bufio.NewScanner(out); lines.Scan() && lines.Text() != "ready"; {
		if addr, ok := strings.CutPrefix(lines.Text(), "master "); ok {
			addrs = append(addrs, addr)
		}
	}
	must(t, parent.Process.Kill())
	parent.Wait()
	if len(addrs) != 3 {
		t.Fatalf("the parent started %d masters, want 3", len(addrs))
	}
	for _, addr := range addrs {
		eventually(t, "the server at "+addr+" has ended", func() bool { return masters.ProbePort(addr) == nil })
	}
}

func TestStartReportsTheLogOfAServerThatFails(t *testing.T) {
	bin := t.TempDir()
	script := "#!/bin/sh\n[ \"$1\" = --version ] && echo v=7.0.0 && exit\necho no such setting\nexit 1\n"
	must(t, os.WriteFile(filepath.Join(bin, "redis-server"), []byte(script), 0o700))
	t.Setenv(testenv.ServerVar, filepath.Join(bin, "redis-server"))
	testenv.LeavesNoGoroutine(t)
	_, err := masters.Start(bounded(t), masters.Config{Kind: masters.Process, N: 1, Dir: t.TempDir()})
	mustSay(t, err, "no such setting")
}

func TestProcessUsesTheProgramThatTheEnvironmentNames(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv(testenv.ServerVar, "./my server")
	_, err := masters.Process.Available(bounded(t))
	mustSay(t, err, testenv.ServerVar)
	must(t, os.WriteFile("my server", []byte("#!/bin/sh\necho Valkey server v=9.1.2\n"), 0o700))
	if about, err := masters.Process.Available(bounded(t)); about != "valkey-server 9.1.2" {
		t.Errorf("%q, %v", about, err)
	}
}

func TestStartReportsATakenPort(t *testing.T) {
	m := startProcess(t)
	mustBe(t, m.StartRival(bounded(t), "B"), masters.ErrPortTaken)
}

func TestKillReportsAServerThatHasAlreadyExited(t *testing.T) {
	m := startProcess(t)
	must(t, m.ServerProcess().Signal(syscall.SIGTERM))
	<-m.ServerProcess().Done()
	mustSay(t, m.Kill(bounded(t)), "exited unexpectedly")
	must(t, m.Restart(bounded(t)))
}

func TestMastersOfOneFolderShareTheClockLibrary(t *testing.T) {
	needClock(t, masters.Process)
	dir := filepath.Join(t.TempDir(), "with space: and colon")
	must(t, os.Mkdir(dir, 0o700))
	for range 2 {
		m := start(t, masters.Config{Kind: masters.Process, N: 1, Dir: dir})[0]
		must(t, errorOf(m.StepClock(bounded(t), time.Minute)))
	}
	libs, err := filepath.Glob(filepath.Join(dir, "clock-*"))
	must(t, err)
	if len(libs) != 1 {
		t.Errorf("found %q, want one library", libs)
	}
}

func TestStepClockAppliesToForkedServers(t *testing.T) {
	needClock(t, masters.Process)
	m := startProcess(t)
	must(t, errorOf(m.StepClock(bounded(t), time.Hour)))
	do(t, m, "SET", "lock", "1", "PX", "600000")
	do(t, m, "BGSAVE")
	eventually(t, "the forked server has saved", func() bool {
		info := do(t, m, "INFO", "persistence")
		return strings.Contains(info, "rdb_bgsave_in_progress:0") && strings.Contains(info, "rdb_last_bgsave_status:ok")
	})
	dump, err := os.Stat(filepath.Join(m.ServerDir(), "dump.rdb"))
	if err != nil || dump.Size() == 0 {
		t.Errorf("the forked server has saved nothing: %v", err)
	}
}

func TestStepClockWithoutACompilerIsUnsupported(t *testing.T) {
	needClock(t, masters.Process) // so that the compiler is the only lack
	path := testenv.RedisServer(t)
	t.Setenv(testenv.ServerVar, path)
	t.Setenv("PATH", t.TempDir())
	m := start(t, masters.Config{Kind: masters.Process, N: 1, Dir: t.TempDir()})[0]
	_, err := m.StepClock(bounded(t), time.Minute)
	mustBe(t, err, masters.ErrUnsupported)
	mustSay(t, err, "no C compiler")
}

func TestStepClockReportsThatTheClockDidNotChange(t *testing.T) {
	needClock(t, masters.Process)
	m := startProcess(t)
	ctx := bounded(t)
	must(t, m.Kill(ctx))
	m.WithoutClockLibrary()
	must(t, m.Restart(ctx))
	for _, d := range []time.Duration{500 * time.Millisecond, -500 * time.Millisecond, time.Hour} {
		_, err := m.StepClock(ctx, d)
		mustBe(t, err, masters.ErrNoEffect)
		if errors.Is(err, masters.ErrUnsupported) {
			t.Errorf("a step without effect is also reported as unsupported: %v", err)
		}
	}
}
