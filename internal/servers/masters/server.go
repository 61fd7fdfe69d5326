package masters

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// A Folder holds the files of a set of servers and the library that shifts their clocks.
type Folder struct {
	Path         string // absolute
	ClockLibrary string // path of the library, or "" if unavailable
	clockErr     error  // why the library is unavailable
}

// OpenFolder prepares an existing folder for use by servers. If fixedClock is true, their clocks
// cannot be stepped.
func OpenFolder(ctx context.Context, dir string, fixedClock bool) (*Folder, error) {
	if dir == "" {
		return nil, errors.New("no working folder was specified")
	}
	dir, err := filepath.Abs(dir)
	if err == nil {
		dir, err = filepath.EvalSymlinks(dir) // a server is identified by its folder
	}
	if err != nil {
		return nil, err
	}
	f := &Folder{Path: dir, clockErr: Unsupported("the masters were started for benchmarks, without an adjustable clock")}
	if !fixedClock {
		f.ClockLibrary, f.clockErr = clockLibrary(ctx, dir)
	}
	return f, nil
}

// A Server is an instance of Redis or another system. Its address, files and wall clock offset
// persist across restarts. It is not safe for concurrent use.
type Server struct {
	Dir      string // the server's private folder
	Clock    ClockFile
	Process  ServerProcess // most recent process; started by the caller
	Paused   bool          // set by Pause; cleared by Resume and Kill
	HadFault bool          // ever killed or paused, or had its clock stepped

	name, addr string
	clockErr   error
}

// A ServerProcess is the process or container that runs a server.
type ServerProcess interface {
	// Done returns a channel that is closed when the process exits.
	Done() <-chan struct{}
	// Err reports how the process exited. It is valid once Done is closed.
	Err() error
	// Kill terminates the process and waits until it is completely gone. It returns nil if the
	// process had already exited.
	Kill(ctx context.Context) error
	// Stop suspends the process as if by SIGSTOP and waits until it has stopped.
	Stop(ctx context.Context) error
	// Continue resumes the process as if by SIGCONT.
	Continue(ctx context.Context) error
	// Log returns the process's output.
	Log() string
}

// NewServer creates the files for a new server without starting it.
func (f *Folder) NewServer(name, addr string) (*Server, error) {
	dir, err := os.MkdirTemp(f.Path, name+"-")
	if err != nil {
		return nil, err
	}
	s := &Server{Dir: dir, Clock: ClockFile(filepath.Join(dir, "clock")), name: name, addr: addr, clockErr: f.clockErr}
	return s, s.Clock.Create()
}

// Name returns the server's name. The first server is "A".
func (s *Server) Name() string { return s.name }

// Addr returns the host:port that clients connect to.
func (s *Server) Addr() string { return s.addr }

// Ended returns an error if the server's process has exited.
func (s *Server) Ended() error {
	select {
	case <-s.Process.Done():
		return fmt.Errorf("it exited: %v", s.Process.Err())
	default:
		return nil
	}
}

// Kill terminates the server as if by SIGKILL.
func (s *Server) Kill(ctx context.Context) error {
	s.HadFault, s.Paused = true, false
	return s.Process.Kill(ctx)
}

// Pause suspends the server as if by SIGSTOP. Its connections stay open.
func (s *Server) Pause(ctx context.Context) error {
	s.HadFault, s.Paused = true, true
	return s.Process.Stop(ctx)
}

// Resume undoes [Server.Pause].
func (s *Server) Resume(ctx context.Context) error {
	s.Paused = false
	return s.Process.Continue(ctx)
}

// StepClock steps the server's wall clock by d. Verifying the effect is up to the caller.
func (s *Server) StepClock(d time.Duration) error {
	if s.clockErr != nil {
		return s.clockErr
	}
	s.HadFault = true
	return s.Clock.Step(d)
}

// Close terminates the server and removes its files.
func (s *Server) Close() (err error) {
	if s.Process != nil {
		err = s.Kill(context.Background())
	}
	return errors.Join(err, os.RemoveAll(s.Dir))
}
