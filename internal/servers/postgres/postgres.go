// Package postgres starts PostgreSQL servers for tests and for the chaos harness.
package postgres

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/lib/pq"

	"github.com/quorumlock/quorumlock/internal/await"
	"github.com/quorumlock/quorumlock/internal/servers/child"
)

const (
	owner      = "quorumlock" // database owner
	systemUser = "postgres"   // used in place of root, since PostgreSQL refuses to run as root

	socketPort = 5432 // used only in the socket name

	startTimeout = time.Minute
	stopTimeout  = 10 * time.Second
)

// A Server is a PostgreSQL server that listens on a Unix socket in a private folder. On Linux, it
// does not outlive its parent process.
type Server struct {
	process *child.Process
	dir     string // folder containing the socket
	fsync   bool
	host    string // on which it also listens for TCP, or ""
	port    uint16
}

// Programs returns the folder containing the PostgreSQL binaries, or an error if they cannot be run
// on this machine.
func Programs() (dir string, err error) {
	if os.Getuid() == 0 {
		if _, err := user.Lookup(systemUser); err != nil {
			return "", fmt.Errorf("PostgreSQL does not run as root: %w", err)
		}
	}
	for _, dir := range slices.Concat(filepath.SplitList(os.Getenv("PATH")), debianFolders()) {
		if dir, ok := serverFolder(dir); ok {
			return dir, nil
		}
	}
	return "", errors.New("no PostgreSQL: no folder on PATH or under /usr/lib/postgresql has both initdb and postgres")
}

// serverFolder resolves symbolic links in dir/initdb and returns the target's folder. It reports
// whether that folder also contains the server, since client-only packages such as Homebrew's libpq
// ship initdb without it.
func serverFolder(dir string) (_ string, ok bool) {
	initdb, err := filepath.EvalSymlinks(filepath.Join(dir, "initdb"))
	if err != nil || !filepath.IsAbs(initdb) {
		return "", false
	}
	dir = filepath.Dir(initdb)
	_, err = exec.LookPath(filepath.Join(dir, "postgres"))
	return dir, err == nil
}

// debianFolders returns Debian's per-version binary folders, newest first.
func debianFolders() []string {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin") // the pattern is valid
	version := func(dir string) int {
		n, _ := strconv.Atoi(filepath.Base(filepath.Dir(dir)))
		return n
	}
	slices.SortFunc(found, func(a, b string) int { return version(b) - version(a) })
	return found
}

// Version returns a string such as "PostgreSQL 15.18", or an error if PostgreSQL cannot be run on
// this machine.
func Version() (string, error) {
	dir, err := Programs()
	if err != nil {
		return "", err
	}
	out, err := child.Version(filepath.Join(dir, "postgres"), "--version")
	if err != nil {
		return "", fmt.Errorf("get the PostgreSQL version: %w", err)
	}
	words := strings.Fields(string(out)) // "postgres (PostgreSQL) 15.18 (Debian 15.18-0+deb12u1)"
	if len(words) < 3 {
		return "", fmt.Errorf("PostgreSQL reported no version: %q", out)
	}
	return "PostgreSQL " + words[2], nil
}

// Start starts a server with an empty, temporary database and waits until it accepts connections.
func Start(ctx context.Context) (*Server, error) { return Open(ctx, "") }

// Open starts a server that stores its database in the folder data, creating it if necessary, and
// waits until the server accepts connections. The system user that runs the server must be able to
// enter the parent folder. If data is "", the database is discarded along with the server, and
// fsync is disabled.
func Open(ctx context.Context, data string) (*Server, error) {
	return open(ctx, &Server{port: socketPort, fsync: data != ""}, data)
}

// StartOnTCP is like [Start], but the server also listens on addr, to which its URL leads.
func StartOnTCP(ctx context.Context, addr netip.AddrPort) (*Server, error) {
	return open(ctx, &Server{host: addr.Addr().String(), port: addr.Port()}, "")
}

func open(ctx context.Context, s *Server, data string) (_ *Server, err error) {
	if s.dir, err = child.TempDir(); err != nil { // short enough for a socket path
		return nil, err
	}
	if err := s.start(ctx, cmp.Or(data, filepath.Join(s.dir, "data"))); err != nil {
		return nil, errors.Join(fmt.Errorf("start PostgreSQL: %w", err), s.Close())
	}
	return s, nil
}

// start starts PostgreSQL on the given data folder, creating the database if the folder does not
// exist.
func (s *Server) start(ctx context.Context, data string) error {
	programs, err := Programs()
	if err != nil {
		return err
	}
	attr, err := systemUserAttr(s.dir)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if _, err := os.Stat(data); errors.Is(err, fs.ErrNotExist) {
		if err := createDatabase(ctx, programs, data); err != nil {
			return err
		}
		return s.run(ctx, programs, data, attr)
	}
	// A killed server's processes take a moment to exit, and PostgreSQL refuses to start until they
	// have, so retry.
	for giveUp := time.Now().Add(stopTimeout); ; time.Sleep(50 * time.Millisecond) {
		if err := removeLockFile(data); err != nil {
			return err
		}
		err := s.run(ctx, programs, data, attr)
		refused := err != nil && s.process != nil && s.process.Ended()
		if !refused || ctx.Err() != nil || time.Now().After(giveUp) {
			return err
		}
	}
}

// removeLockFile removes the lock file left by a server that has exited. PostgreSQL would do so
// itself, but only once the old server has been reaped, which never happens in some containers.
func removeLockFile(data string) error {
	file := filepath.Join(data, "postmaster.pid")
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	first, _, _ := strings.Cut(string(text), "\n")
	if pid, err := strconv.Atoi(first); err != nil || !child.PIDHasEnded(pid) {
		return err
	}
	return os.Remove(file)
}

// createDatabase initializes an empty database in the folder data. It renames the folder into place
// last, so an interruption never leaves a partial database there.
func createDatabase(ctx context.Context, programs, data string) error {
	part := data + ".part"
	if err := errors.Join(os.RemoveAll(part), os.Mkdir(part, 0o700)); err != nil {
		return err
	}
	attr, err := systemUserAttr(part)
	if err != nil {
		return err
	}
	initdb := exec.CommandContext(ctx, filepath.Join(programs, "initdb"),
		"-D", part, "-U", owner, "-A", "trust", "-E", "UTF8", "--locale=C", "--no-sync")
	var out child.Tail
	initdb.Dir, initdb.SysProcAttr = part, attr
	initdb.Stdout, initdb.Stderr = &out, &out
	initdb.WaitDelay = time.Second            // a hung server holds the output pipe open
	process, err := child.StartMember(initdb) // group signals must also reach initdb's servers
	if err == nil {
		<-process.Done()
		err = process.Err()
	}
	if err != nil {
		return fmt.Errorf("initdb: %w: %s", errors.Join(context.Cause(ctx), err), &out)
	}
	return os.Rename(part, data)
}

// systemUserAttr returns the attributes for a PostgreSQL process. If the current user is root, the
// attributes select systemUser, who is also made the owner of dir.
func systemUserAttr(dir string) (*syscall.SysProcAttr, error) {
	attr := new(syscall.SysProcAttr)
	if os.Getuid() != 0 {
		return attr, nil
	}
	u, err := user.Lookup(systemUser)
	if err != nil {
		return nil, err
	}
	uid, err1 := strconv.ParseUint(u.Uid, 10, 32)
	gid, err2 := strconv.ParseUint(u.Gid, 10, 32)
	attr.Credential = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
	return attr, errors.Join(err1, err2, os.Chown(dir, int(uid), int(gid)))
}

// URL returns the data source name to use with the "postgres" driver for database/sql.
func (s *Server) URL() string {
	return fmt.Sprintf("host=%s user=%s port=%d dbname=postgres sslmode=disable", cmp.Or(s.host, s.dir), owner, s.port)
}

// Config returns the settings for the socket. Unlike a URL, they cannot be overridden by environment
// variables such as PGSERVICE, which would redirect the connection to one of the user's own
// databases.
func (s *Server) Config() pq.Config {
	return pq.Config{Host: s.dir, Port: s.port, User: owner, Database: "postgres", SSLMode: pq.SSLModeDisable}
}

// run starts the server process and waits until it responds to a ping.
func (s *Server) run(ctx context.Context, programs, data string, attr *syscall.SysProcAttr) error {
	connector, err := pq.NewConnectorConfig(s.Config())
	if err != nil {
		return err
	}
	db := sql.OpenDB(connector)
	defer db.Close()
	cmd := exec.Command(filepath.Join(programs, "postgres"), "-D", data, "-k", s.dir, "-p", strconv.Itoa(int(s.port)),
		"-c", "listen_addresses="+s.host, "-c", "fsync="+strconv.FormatBool(s.fsync))
	cmd.Dir, cmd.SysProcAttr = s.dir, attr
	var log child.Tail
	cmd.Stdout, cmd.Stderr = &log, &log
	cmd.WaitDelay = time.Second // the server's children may hold the log pipe open
	if s.process, err = child.Start(cmd); err != nil {
		return err
	}
	waitErr := await.Until(ctx, 10*time.Millisecond, func() bool {
		err = db.PingContext(ctx) // the server accepts connections before it can answer queries
		return err == nil || s.process.Ended()
	})
	switch {
	case waitErr != nil:
		return fmt.Errorf("%w: %w: %s", waitErr, err, &log)
	case err != nil:
		return fmt.Errorf("the server exited: %v: %s", s.process.Err(), &log)
	}
	return nil
}

// Close shuts down the server. If the database is temporary, as with [Start], Close also removes
// it.
func (s *Server) Close() error {
	if s.process != nil && !s.process.Ended() {
		syscall.Kill(s.process.PID(), syscall.SIGQUIT) // immediate shutdown
		select {
		case <-s.process.Done():
		case <-time.After(stopTimeout):
		}
		if err := s.process.Kill(context.Background()); err != nil {
			return err
		}
	}
	return os.RemoveAll(s.dir)
}
