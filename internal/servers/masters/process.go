package masters

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"

	"github.com/quorumlock/quorumlock/internal/servers/child"
	"github.com/quorumlock/quorumlock/internal/servers/prereq"
)

// Process runs each master as a child process. It uses the Redis or Valkey executable named by
// REDLOCK_REDIS_SERVER or, if that is unset, the redis-server or valkey-server on PATH.
var Process Kind = processKind{}

// ProcessForBenchmarks is like [Process] but omits support for stepping the masters' clocks,
// because that support adds a little overhead to every command.
var ProcessForBenchmarks Kind = processKind{fixedClock: true}

type processKind struct{ fixedClock bool }

func (processKind) String() string { return "process" }

func (processKind) Available(ctx context.Context) (string, error) {
	p, err := findProgram(ctx)
	if err != nil {
		return "", err
	}
	return p.name + " " + p.version, nil
}

func (k processKind) Prepare(ctx context.Context, dir string, persistence Persistence) (StartFunc, error) {
	p, err := findProgram(ctx)
	if err != nil {
		return nil, err
	}
	return PrepareServers(ctx, dir, persistence, p, k.fixedClock)
}

// A program is a Redis or Valkey server executable.
type program struct{ name, path, version string }

func (p program) String() string { return fmt.Sprintf("%s %s at %s", p.name, p.version, p.path) }

// versionPattern matches the version in output like "Redis server v=7.0.15 sha=00000000:0 ...".
var versionPattern = regexp.MustCompile(`\bv=(\d{1,6}\.\d{1,6}\S*)`)

// serverVar is the environment variable that selects the server executable.
const serverVar = "REDLOCK_REDIS_SERVER"

// findProgram locates the server executable. When searching PATH, it falls back to valkey-server if
// redis-server is missing or broken. Any error wraps ErrUnsupported.
func findProgram(ctx context.Context) (program, error) {
	if named := os.Getenv(serverVar); named != "" {
		path, err := exec.LookPath(named)
		if err != nil {
			return program{}, prereq.With(Unsupported("%s: %w", serverVar, err), "unset "+serverVar)
		}
		return programAt(path)
	}
	path := prereq.Find("redis-server", "valkey-server")
	spare := prereq.Find("valkey-server")
	if path == "" {
		return program{}, Unsupported("no redis-server on PATH")
	}
	p, err := programAt(path)
	if spare != "" && spare != path && (err != nil || !p.canStart(ctx)) {
		if valkey, err := programAt(spare); err == nil {
			return valkey, nil
		}
	}
	return p, err
}

// canStart reports whether p can actually start a server. Printing a version does not prove that it
// works.
func (p program) canStart(ctx context.Context) bool {
	dir, err := child.TempDir()
	if err != nil {
		return false
	}
	defer os.RemoveAll(dir)
	start, err := PrepareServers(ctx, dir, NoPersistence, p, true)
	if err != nil {
		return false
	}
	m, err := start(ctx, Name(0))
	return err == nil && m.Close() == nil
}

// programAt identifies the executable at path and checks its version. Any error wraps
// ErrUnsupported.
func programAt(path string) (program, error) {
	path, err := filepath.Abs(path) // each master runs in its own folder
	if err != nil {
		return program{}, Unsupported("%w", err)
	}
	out, err := child.Version(path, "--version")
	if err != nil {
		return program{}, Unsupported("%s --version failed: %w", path, err)
	}
	match := versionPattern.FindSubmatch(out)
	if match == nil {
		return program{}, Unsupported("%s --version did not print a version", path)
	}
	p := program{name: "redis-server", path: path, version: string(match[1])}
	if bytes.HasPrefix(out, []byte("Valkey")) || filepath.Base(path) == "valkey-server" {
		p.name = "valkey-server"
	}
	return p, checkVersion(p, p.version)
}

// checkVersion returns an error wrapping ErrUnsupported if version is too old for the locks under
// test.
func checkVersion(server fmt.Stringer, version string) error {
	const minMajor, minMinor = 6, 2
	var major, minor int
	if _, err := fmt.Sscanf(version, "%d.%d", &major, &minor); err != nil {
		return Unsupported("%s: the version %q is invalid", server, version)
	}
	if major < minMajor || major == minMajor && minor < minMinor {
		return Unsupported("%s: version %s is too old; the minimum is %d.%d", server, version, minMajor, minMinor)
	}
	return nil
}

// Run starts a redis-server process.
func (p program) Run(_ context.Context, l Launch) (ServerProcess, error) {
	log, err := os.OpenFile(l.Log, os.O_CREATE|os.O_WRONLY|os.O_TRUNC|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	cmd := exec.Command(p.path, l.Args...)
	cmd.Dir, cmd.Env = l.Dir, append(os.Environ(), l.Env...)
	cmd.Stdout, cmd.Stderr = log, log
	process, err := child.Start(cmd)
	if err != nil {
		return nil, err
	}
	return loggedProcess{process, l.Log}, nil
}

// A loggedProcess is a ServerProcess whose output goes to a file.
type loggedProcess struct {
	*child.Process
	logFile string
}

func (p loggedProcess) Log() string {
	text, err := os.ReadFile(p.logFile)
	if err != nil {
		return err.Error()
	}
	return string(text)
}
