package testenv

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"
)

// RedisServer returns the path found by [FindRedisServer]. If there is no working server, it skips
// the test, or fails it if [ServerVar] is set.
func RedisServer(t testing.TB) string {
	t.Helper()
	path, err := FindRedisServer()
	if err != nil && os.Getenv(ServerVar) != "" {
		// Passing on miniredis alone would vouch for a server that never ran.
		t.Fatalf("%s: %v", ServerVar, err)
	}
	skipOnError(t, err)
	return path
}

// FindRedisServer returns the path of a working server: the program named by [ServerVar] if that is
// set, and otherwise redis-server or valkey-server.
func FindRedisServer() (string, error) {
	if name := os.Getenv(ServerVar); name != "" {
		return find(tryServer, name)
	}
	return find(tryServer, "redis-server", "valkey-server")
}

// Compiler returns the path of a C compiler that can build LD_PRELOAD libraries. It skips the test
// if there is none, or if the system is not Linux.
func Compiler(t testing.TB) string {
	t.Helper()
	if runtime.GOOS != "linux" {
		Missing(t, "a server's clock can only be changed on Linux")
	}
	path, err := find(tryCompiler, "cc", "gcc", "clang")
	skipOnError(t, err)
	return path
}

// Browser returns the path of Chromium or Chrome. It skips the test if neither is available.
func Browser(t testing.TB) string {
	t.Helper()
	return Program(t, "chromium", "chromium-browser", "google-chrome")
}

// Python returns a Python 3 interpreter that can import module. It skips the test if there is none.
func Python(t testing.TB, module string) string {
	t.Helper()
	// Debian packages install their modules for /usr/bin/python3.
	for _, name := range []string{"python3", "/usr/bin/python3"} {
		if exec.Command(name, "-c", "import "+module).Run() == nil {
			return name
		}
	}
	Missing(t, "no python3 has the module "+module)
	return ""
}

// Program returns the path of the first named program that is on PATH and runs successfully with
// --version. It skips the test if there is none.
func Program(t testing.TB, names ...string) string {
	t.Helper()
	path, err := find(tryVersion, names...)
	skipOnError(t, err)
	return path
}

func skipOnError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		Missing(t, err.Error())
	}
}

// A trial checks that the program at path works. It may use dir as scratch space.
type trial func(ctx context.Context, path, dir string) error

var trials sync.Map // maps each path to a func() error, so that a program is tried only once

// find returns the path of the first named program that passes try.
func find(try trial, names ...string) (string, error) {
	var failure error
	for _, name := range names {
		path, err := exec.LookPath(name)
		if err != nil {
			continue
		}
		track(path) // an upgrade may replace the program
		result, _ := trials.LoadOrStore(path, sync.OnceValue(func() error { return try.run(path) }))
		if err = result.(func() error)(); err == nil {
			return path, nil
		}
		failure = cmp.Or(failure, fmt.Errorf("%s does not work: %w", path, err))
	}
	return "", cmp.Or(failure, fmt.Errorf("no %s on PATH", strings.Join(names, " or ")))
}

func (try trial) run(path string) error {
	path, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "trial")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return try(ctx, path, dir)
}

func tryVersion(ctx context.Context, path, _ string) error {
	return runCommand(exec.CommandContext(ctx, path, "--version"))
}

func tryCompiler(ctx context.Context, path, dir string) error {
	cmd := exec.CommandContext(ctx, path, "-shared", "-fPIC", "-o", filepath.Join(dir, "trial.so"), "-x", "c", "-")
	cmd.Stdin = strings.NewReader("#include <time.h>\ntime_t now(void) { return time(0); }\n")
	return runCommand(cmd)
}

// runCommand runs cmd. If cmd fails, the error includes the first line of its output.
func runCommand(cmd *exec.Cmd) error {
	cmd.WaitDelay = 10 * time.Second // a child process may hold the output pipe open
	out, err := cmd.CombinedOutput()
	if err != nil {
		line, _, _ := strings.Cut(string(out), "\n")
		return fmt.Errorf("%w: %s", err, line)
	}
	return nil
}

var oldServer = regexp.MustCompile(`redis version=([0-5]|6\.[01])\.`)

// tryServer starts a server and reads its log until it is ready. It rejects versions before 6.2.
func tryServer(ctx context.Context, path, dir string) error {
	cmd := exec.CommandContext(ctx, path, "--port", "0", "--unixsocket", "socket", "--save", "")
	log, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	cmd.Dir, cmd.Stderr = dir, cmd.Stdout
	if err := cmd.Start(); err != nil {
		return err
	}
	defer cmd.Wait()
	defer cmd.Process.Kill()
	defer context.AfterFunc(ctx, func() { log.Close() })()
	last := ""
	for lines := bufio.NewScanner(log); lines.Scan(); last = lines.Text() {
		switch line := strings.ToLower(lines.Text()); {
		case oldServer.MatchString(line):
			return errors.New("it is older than 6.2")
		case strings.Contains(line, "ready to accept connections"):
			return nil
		}
	}
	return fmt.Errorf("it did not start: %s", last)
}
