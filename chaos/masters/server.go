package masters

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

// A Runner starts redis-server: as a process, or in a container. The server must see the harness's loopback interface, and
// the folder Launch.Root at the same path.
type Runner interface {
	Run(ctx context.Context, l Launch) (ServerProcess, error)
	String() string
}

// Launch describes a redis-server to start.
type Launch struct {
	Master string   // its name
	Args   []string // without the name of the program
	Env    []string // beyond the environment of every server
	Root   string   // the folder that the server needs to reach
	Dir    string   // to run in; inside Root
	Log    string   // a file for its output, if the Runner needs one
}

// ServerProcess is a redis-server that a Runner has started.
type ServerProcess interface {
	Done() <-chan struct{}              // closed when it has ended
	Err() error                         // how it ended; valid when Done is closed
	Kill(ctx context.Context) error     // returns when nothing of it is left; nil if it had ended before
	Stop(ctx context.Context) error     // like SIGSTOP; returns when it has stopped
	Continue(ctx context.Context) error // like SIGCONT
	Log() string                        // its output
}

// serverGroup is what the redis-servers of one Prepare share.
type serverGroup struct {
	runner      Runner
	persistence Persistence
	dir         string // absolute
	clockLib    string // the library that changes a server's clock
	clockErr    error  // why there is no such library
}

// PrepareServers returns the function that starts masters as redis-servers.
func PrepareServers(ctx context.Context, dir string, persistence Persistence, r Runner) (StartFunc, error) {
	g, err := newServerGroup(dir, persistence, r)
	if err != nil {
		return nil, err
	}
	g.clockLib, g.clockErr = ClockLibrary(ctx, g.dir)
	return g.start, nil
}

func newServerGroup(dir string, persistence Persistence, r Runner) (*serverGroup, error) {
	if dir == "" {
		return nil, errors.New("no folder to work in")
	}
	dir, err := filepath.Abs(dir)
	if err == nil {
		dir, err = filepath.EvalSymlinks(dir) // a server is identified by its folder
	}
	if err != nil {
		return nil, err
	}
	return &serverGroup{runner: r, persistence: persistence, dir: dir}, nil
}

func (g *serverGroup) start(ctx context.Context, name string) (*Master, error) {
	return StartOnFreePort(ctx, name, func(addr string, client *redis.Client) (Backend, error) {
		dir, err := os.MkdirTemp(g.dir, name+"-")
		if err != nil {
			return nil, err
		}
		s := &server{group: g, name: name, addr: addr, client: client, dir: dir}
		if g.persistence == AOFEverysec {
			s.aof = &aof{dir: dir}
		}
		return s, s.clockFile().Create()
	})
}

// server is the Backend of a master that is a redis-server.
type server struct {
	group      *serverGroup
	name, addr string
	client     *redis.Client
	dir        string        // of its own, for the append-only file, the log and the clock
	aof        *aof          // with AOFEverysec only
	process    ServerProcess // nil while it is down
}

func (s *server) clockFile() ClockFile { return ClockFile(filepath.Join(s.dir, "clock")) }

// args sets everything that a lock depends on, so that no configuration file and no version's default changes a result.
func (s *server) args() []string {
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
		"--dir", s.dir,
		"--logfile", "", // standard output, which also gets errors in the settings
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

func (s *server) Start(ctx context.Context) error {
	l := Launch{Master: s.name, Args: s.args(), Root: s.group.dir, Dir: s.dir, Log: filepath.Join(s.dir, "redis.log")}
	if lib := s.group.clockLib; lib != "" {
		// The path of the library must have no space and no colon, so it is relative.
		l.Dir = filepath.Dir(lib)
		l.Env = s.clockFile().Env("./" + filepath.Base(lib))
	}
	var err error
	if s.process, err = s.group.runner.Run(ctx, l); err != nil {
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
func (s *server) awaitReady(ctx context.Context) error {
	if err := AwaitReply(ctx, s.client, s.Ended); err != nil {
		if s.Ended() != nil {
			err = errors.Join(err, probePort(s.addr)) // it may have ended because the port is taken
		}
		return err
	}
	dir, err := s.client.ConfigGet(ctx, "dir").Result()
	if err != nil && !errors.As(err, new(redis.Error)) { // this server would not refuse the command
		return err
	}
	if dir["dir"] != s.dir {
		return fmt.Errorf("%w: another server replies at %s", ErrPortTaken, s.addr)
	}
	version, err := info(ctx, s.client, "server", "redis_version")
	if err != nil {
		return err
	}
	return checkVersion(s.group.runner, version)
}

// withLog adds the end of the server's log to an error.
func (s *server) withLog(err error) error {
	const last = 5
	lines := strings.Split(strings.TrimSpace(s.process.Log()), "\n")
	return fmt.Errorf("%w; its log ends:\n\t%s", err, strings.Join(lines[max(0, len(lines)-last):], "\n\t"))
}

func (s *server) Ended() error {
	select {
	case <-s.process.Done():
		return fmt.Errorf("%s has ended: %v", s.group.runner, s.process.Err())
	default:
		return nil
	}
}

func (s *server) Kill(ctx context.Context) error {
	if s.aof != nil {
		s.aof.unwatch()
	}
	return s.process.Kill(ctx)
}

// LosePower cuts the append-only file back if it is written once a second. SIGKILL alone does not lose what was written,
// because the kernel has it.
func (s *server) LosePower(ctx context.Context) (string, error) {
	at := time.Now()
	if err := s.Kill(ctx); err != nil {
		return "", err
	}
	switch s.group.persistence {
	case NoPersistence:
		return "it had nothing on disk", nil
	case AOFAlways:
		return "all was on disk (appendfsync always)", nil
	}
	from, to, err := s.aof.cut(at)
	if err == nil && from == to {
		err = NoEffect("it had written nothing for %v", atRisk)
	}
	return fmt.Sprintf("emulated: the append-only file is cut back by %v, from %d to %d bytes", atRisk, from, to), err
}

func (s *server) Pause(ctx context.Context) (string, error) { return "", s.process.Stop(ctx) }
func (s *server) Resume(ctx context.Context) error          { return s.process.Continue(ctx) }
func (s *server) Log() string                               { return s.process.Log() }

func (s *server) StepClock(d time.Duration) error {
	if s.group.clockErr != nil {
		return s.group.clockErr
	}
	return s.clockFile().Step(d)
}

// Reset closes the connections of earlier clients, because commands may still wait in them.
func (s *server) Reset(ctx context.Context) error {
	err := errors.Join(
		s.clockFile().Reset(),
		s.client.Do(ctx, "REPLICAOF", "NO", "ONE").Err(),
		s.limitMemory(ctx, "noeviction", 0),
		s.client.Do(ctx, "CLIENT", "KILL", "TYPE", "normal").Err(),
		s.client.Do(ctx, "CLIENT", "KILL", "TYPE", "pubsub").Err(),
		s.client.FlushAll(ctx).Err(),
		s.client.ScriptFlush(ctx).Err(),
	)
	if err != nil || s.aof == nil {
		return err
	}
	return s.aof.syncAll(ctx, s.client)
}

func (s *server) Close() error {
	var err error
	if s.process != nil {
		err = s.Kill(context.Background())
	}
	return errors.Join(err, os.RemoveAll(s.dir))
}
