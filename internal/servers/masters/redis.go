package masters

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/await"
	"github.com/quorumlock/quorumlock/internal/servers/masters/proxy"
)

// A Runner starts redis-server, either as a process or in a container. The server must be reachable
// from the harness at Launch.Addr and must see the folder Launch.Root at the same path.
type Runner interface {
	Run(ctx context.Context, l Launch) (ServerProcess, error)
	String() string
}

// Launch describes a redis-server to start.
type Launch struct {
	Master string   // server name
	Addr   string   // host:port on the harness's loopback interface
	Args   []string // arguments, excluding the program name
	Env    []string // additional environment variables
	Root   string   // folder the server needs access to
	Dir    string   // working directory, inside Root
	Log    string   // output file, if the Runner needs one
}

// serverGroup holds the state shared by all servers from one call to Prepare.
type serverGroup struct {
	*Folder
	runner      Runner
	persistence Persistence
	containers  *containerGroup // nil if the servers are processes
}

// PrepareServers returns a function that uses r to start redis-server masters. If fixedClock is
// true, their clocks cannot be stepped.
func PrepareServers(ctx context.Context, dir string, persistence Persistence, r Runner, fixedClock bool) (StartFunc, error) {
	folder, err := OpenFolder(ctx, dir, fixedClock)
	g := serverGroup{Folder: folder, runner: r, persistence: persistence}
	if engine, ok := r.(containerRunner); ok {
		g.containers = &containerGroup{engine: engine}
	}
	return g.start, err
}

func (g serverGroup) start(ctx context.Context, name string) (*Master, error) {
	m, err := StartOnFreePort(ctx, name, func(addr string, client *redis.Client) (Backend, error) {
		server, err := g.NewServer(name, addr)
		if err != nil {
			return nil, err
		}
		s := &redisServer{Server: server, group: g, client: client}
		if g.persistence == AOFEverysec {
			s.aof = &aof{dir: s.Dir}
		}
		return s, s.createOldFile()
	})
	if g.containers != nil {
		err = g.containers.explainStart(ctx, g.Path, err)
	}
	return m, err
}

// redisServer is the Backend for a real redis-server.
type redisServer struct {
	*Server
	group  serverGroup
	client *redis.Client
	aof    *aof // nil unless persistence is AOFEverysec

	settings map[string]string // configuration at startup
	relays   []*proxy.Proxy    // created by Expose

	snapshotFailed bool // set by FailWrites; the server can then no longer be reset
}

// createOldFile gives a durable server an append-only file without keys, so that it stands for a master
// that has been in use. A client gives no vote to a server that has found no file, if the other masters
// look older, as they do in a pool or after a clock step. All supported versions load this layout.
func (s *redisServer) createOldFile() error {
	if s.group.persistence == NoPersistence {
		return nil
	}
	const selectFirstDatabase = "*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n"
	return os.WriteFile(filepath.Join(s.Dir, "appendonly.aof"), []byte(selectFirstDatabase), 0o600)
}

// args returns the server's arguments. They pin every setting a lock depends on, so that results
// are unaffected by configuration files and version-specific defaults.
func (s *redisServer) args() []string {
	appendonly, appendfsync := "yes", "always"
	switch s.group.persistence {
	case NoPersistence:
		appendonly = "no"
	case AOFEverysec:
		appendfsync = "everysec"
	}
	host, port, _ := net.SplitHostPort(s.addr)
	return []string{
		"--port", port,
		"--bind", host,
		"--daemonize", "no",
		"--dir", s.Dir,
		"--logfile", "", // log to standard output, where configuration errors also appear
		"--save", "",
		"--appendonly", appendonly,
		"--appendfsync", appendfsync,
		"--no-appendfsync-on-rewrite", "no",
		"--auto-aof-rewrite-percentage", "0",
		"--aof-load-truncated", "yes",
		"--maxmemory", "0",
		"--maxmemory-policy", "noeviction",
		"--repl-diskless-sync", "yes",
		"--repl-diskless-sync-delay", "0",
	}
}

func (s *redisServer) Start(ctx context.Context) error {
	l := Launch{
		Master: s.name,
		Addr:   s.addr,
		Args:   s.args(),
		Root:   s.group.Path,
		Dir:    s.Dir,
		Log:    filepath.Join(s.Dir, "redis.log"),
	}
	if lib := s.group.ClockLibrary; lib != "" {
		// Use a relative path, since LD_PRELOAD cannot handle spaces or colons.
		l.Dir = filepath.Dir(lib)
		l.Env = s.Clock.Env("./" + filepath.Base(lib))
	}
	var err error
	if s.Process, err = s.group.runner.Run(ctx, l); err != nil {
		return err
	}
	err = s.awaitReady(ctx)
	if err == nil && s.aof != nil {
		err = s.aof.watch()
	}
	if err != nil {
		err = errors.Join(s.withLog(err), s.Kill(context.WithoutCancel(ctx)))
	}
	return err
}

// awaitReady waits until this server, and not another process at its address, replies to PING.
func (s *redisServer) awaitReady(ctx context.Context) error {
	if err := AwaitReply(ctx, s.client, s.Ended); err != nil {
		// A process may have exited because its port was taken. Skip this check for a container: it
		// did get its port, and the engine may keep accepting connections after the server exits.
		if s.Ended() != nil && s.group.containers == nil {
			err = errors.Join(err, probePort(s.addr))
		}
		return err
	}
	settings, err := s.client.ConfigGet(ctx, "*").Result()
	// Our server would not refuse CONFIG GET, so let an error reply fail the next check instead.
	if err != nil && !errors.As(err, new(redis.Error)) {
		return err
	}
	if settings["dir"] != s.Dir {
		return fmt.Errorf("%w: another server is listening on %s", ErrPortTaken, s.addr)
	}
	s.settings = settings
	version, err := info(ctx, s.client, "server", "redis_version")
	if err != nil {
		return err
	}
	return checkVersion(s.group.runner, version)
}

// withLog appends the tail of the server's log to err.
func (s *redisServer) withLog(err error) error {
	return fmt.Errorf("%s: %w; last lines of its log:\n%s", s.group.runner, err, LogTail(s.Process.Log(), 5))
}

// LogTail returns the last n lines of a server's log, each indented by a tab.
func LogTail(log string, n int) string {
	lines := strings.Split(strings.TrimSpace(log), "\n")
	return "\t" + strings.Join(lines[max(0, len(lines)-n):], "\n\t")
}

func (s *redisServer) Kill(ctx context.Context) error {
	s.aof.unwatch()
	return s.Server.Kill(ctx)
}

// LosePower kills the server and, with appendfsync everysec, truncates its append-only file.
// SIGKILL alone would rarely lose anything, since the writes are usually in the kernel's page cache.
func (s *redisServer) LosePower(ctx context.Context) (string, error) {
	switch s.group.persistence {
	case NoPersistence:
		return "it had nothing on disk", s.Kill(ctx)
	case AOFAlways:
		return "everything was on disk (appendfsync always)", s.Kill(ctx)
	}
	// A postponed write is lost too, although the file may never show it. If it reaches the file
	// before the kill, cut removes it, because the watcher no longer counts anything as on disk.
	s.aof.unwatch()
	at := time.Now()
	postponed, err := postponedBytes(ctx, s.client)
	if err := errors.Join(err, s.Kill(ctx)); err != nil {
		return "", err
	}
	from, to, err := s.aof.cut(at)
	proof := fmt.Sprintf("emulated: the append-only file is truncated by %v, from %d to %d bytes", lossWindow, from, to)
	if postponed > 0 {
		proof += fmt.Sprintf(", and %d bytes in the server's buffer are lost", postponed)
	} else if err == nil && from == to {
		err = NoEffect("the master had written nothing for %v", lossWindow)
	}
	return proof, err
}

func (s *redisServer) Pause(ctx context.Context) (string, error) { return "", s.Server.Pause(ctx) }
func (s *redisServer) Log() string                               { return s.Process.Log() }

// Reset implements Backend. It disconnects previous clients because their connections may still
// contain pending commands.
func (s *redisServer) Reset(ctx context.Context) error {
	if s.snapshotFailed {
		return errors.New("it would keep reporting its failed snapshot")
	}
	err := errors.Join(
		s.Clock.Reset(),
		s.client.Do(ctx, "REPLICAOF", "NO", "ONE").Err(),
		s.limitMemory(ctx, "noeviction", 0),
		s.client.Do(ctx, "CLIENT", "KILL", "TYPE", "normal").Err(),
		s.client.Do(ctx, "CLIENT", "KILL", "TYPE", "pubsub").Err(),
		s.client.FlushAll(ctx).Err(),
		s.client.ScriptFlush(ctx).Err(),
		s.proveSettings(ctx),
	)
	if err != nil || s.aof == nil {
		return err
	}
	return s.aof.syncAll(ctx, s.client)
}

// proveSettings returns an error if a fault or a lock program left the configuration modified.
func (s *redisServer) proveSettings(ctx context.Context) error {
	settings, err := s.client.ConfigGet(ctx, "*").Result()
	if err == nil && !maps.Equal(settings, s.settings) {
		return errors.New("its settings have changed")
	}
	return err
}

func (s *redisServer) Close() error {
	s.aof.unwatch()
	return errors.Join(s.Server.Close(), await.Each(s.relays, (*proxy.Proxy).Close))
}
