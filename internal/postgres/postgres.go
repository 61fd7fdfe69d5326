// Package postgres starts PostgreSQL servers for tests and for the chaos harness.
package postgres

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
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
	"github.com/quorumlock/quorumlock/internal/child"
)

const (
	owner      = "quorumlock" // of the database
	systemUser = "postgres"   // runs the server if this process is root, because PostgreSQL refuses to run as root

	port = 5432 // only a part of the socket's name

	startTimeout = time.Minute
	stopTimeout  = 10 * time.Second
)

// Server is a PostgreSQL server that listens only on a socket in its own folder. It ends with its parent process.
type Server struct {
	process *child.Process
	dir     string // for the socket
	fsync   bool
}

// Programs returns the folder with PostgreSQL's programs, or an error if this machine cannot run them.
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

// serverFolder returns the real folder of the initdb in dir, if the server is there too. A package of
// client programs, such as Homebrew's libpq, has only initdb.
func serverFolder(dir string) (_ string, ok bool) {
	initdb, err := filepath.EvalSymlinks(filepath.Join(dir, "initdb"))
	if err != nil || !filepath.IsAbs(initdb) {
		return "", false
	}
	dir = filepath.Dir(initdb)
	_, err = exec.LookPath(filepath.Join(dir, "postgres"))
	return dir, err == nil
}

// debianFolders returns the folders that Debian has for each version's programs, the newest first.
func debianFolders() []string {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin") // the pattern is valid
	version := func(dir string) int {
		n, _ := strconv.Atoi(filepath.Base(filepath.Dir(dir)))
		return n
	}
	slices.SortFunc(found, func(a, b string) int { return version(b) - version(a) })
	return found
}

// Version returns the name and version of PostgreSQL, or an error if this machine cannot run it.
func Version() (string, error) {
	dir, err := Programs()
	if err != nil {
		return "", err
	}
	out, err := child.Version(filepath.Join(dir, "postgres"), "--version")
	if err != nil {
		return "", fmt.Errorf("the version of PostgreSQL: %w", err)
	}
	words := strings.Fields(string(out)) // "postgres (PostgreSQL) 15.18 (Debian 15.18-0+deb12u1)"
	if len(words) < 3 {
		return "", fmt.Errorf("PostgreSQL has no version: %q", out)
	}
	return "PostgreSQL " + words[2], nil
}

// Start starts a server with an empty database, and returns when it accepts connections.
func Start(ctx context.Context) (*Server, error) { return Open(ctx, "") }

// Open starts a server with the database in a folder, and returns when it accepts connections. It creates the folder unless it exists.
// The system user must be able to enter the folder above it.
// If data is "", the database ends with the server, which then does not wait for the disk.
func Open(ctx context.Context, data string) (*Server, error) {
	dir, err := child.TempDir() // its path is short, as the path of a socket must be
	if err != nil {
		return nil, err
	}
	s := &Server{dir: dir, fsync: data != ""}
	if err := s.start(ctx, cmp.Or(data, filepath.Join(dir, "data"))); err != nil {
		return nil, errors.Join(fmt.Errorf("start PostgreSQL: %w", err), s.Close())
	}
	return s, nil
}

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
	// The processes of a killed server end within a moment. PostgreSQL refuses to start before that.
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

// removeLockFile removes the lock file of a server that has ended. PostgreSQL does that itself, but not before the parent of the server has
// waited for it, which never happens in some containers.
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

// createDatabase creates a folder with an empty database. If it is interrupted, the folder does not exist.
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
	initdb.WaitDelay = time.Second            // a server that hangs keeps the output open
	process, err := child.StartMember(initdb) // a signal to the group must also reach the servers that initdb runs
	if err == nil {
		<-process.Done()
		err = process.Err()
	}
	if err != nil {
		return fmt.Errorf("initdb: %w: %s", errors.Join(context.Cause(ctx), err), &out)
	}
	return os.Rename(part, data)
}

// systemUserAttr lets a process run as the system user, and own the folder, if this process is root.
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

// URL returns what database/sql needs to connect, with the driver "postgres".
func (s *Server) URL() string {
	return fmt.Sprintf("host=%s user=%s port=%d dbname=postgres sslmode=disable", s.dir, owner, port)
}

// Config returns the settings of URL. Unlike a URL, they do not yield to variables such as PGSERVICE,
// which would lead to one of the user's databases.
func (s *Server) Config() pq.Config {
	return pq.Config{Host: s.dir, Port: port, User: owner, Database: "postgres", SSLMode: pq.SSLModeDisable}
}

// run starts the server's process and waits until it replies.
func (s *Server) run(ctx context.Context, programs, data string, attr *syscall.SysProcAttr) error {
	connector, err := pq.NewConnectorConfig(s.Config())
	if err != nil {
		return err
	}
	db := sql.OpenDB(connector)
	defer db.Close()
	cmd := exec.Command(filepath.Join(programs, "postgres"), "-D", data, "-k", s.dir, "-p", strconv.Itoa(port),
		"-c", "listen_addresses=", "-c", "fsync="+strconv.FormatBool(s.fsync))
	cmd.Dir, cmd.SysProcAttr = s.dir, attr
	var log child.Tail
	cmd.Stdout, cmd.Stderr = &log, &log
	cmd.WaitDelay = time.Second // its children may keep the log open
	if s.process, err = child.Start(cmd); err != nil {
		return err
	}
	late := await.Until(ctx, 10*time.Millisecond, func() bool {
		err = db.PingContext(ctx) // it accepts connections before it replies
		return err == nil || s.process.Ended()
	})
	switch {
	case late != nil:
		return fmt.Errorf("%w: %w: %s", late, err, &log)
	case err != nil:
		return fmt.Errorf("it has ended: %v: %s", s.process.Err(), &log)
	}
	return nil
}

// Close ends the server. It removes the data of a server that Start has started.
func (s *Server) Close() error {
	if s.process != nil && !s.process.Ended() {
		syscall.Kill(s.process.PID(), syscall.SIGQUIT) // an immediate shutdown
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
