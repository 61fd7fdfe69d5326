package masters

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// Folder has the files of some servers, and the library that changes their clocks.
type Folder struct {
	Path         string // absolute
	ClockLibrary string // its path, or ""
	clockErr     error  // why there is no such library
}

// OpenFolder prepares an existing folder for servers. With fixedClock their clocks cannot be changed.
func OpenFolder(ctx context.Context, dir string, fixedClock bool) (*Folder, error) {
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
	f := &Folder{Path: dir, clockErr: Unsupported("the masters are for benchmarks")}
	if !fixedClock {
		f.ClockLibrary, f.clockErr = clockLibrary(ctx, dir)
	}
	return f, nil
}

// Server is a redis-server or a server of another system. It keeps its address, files and wall clock from one process to the
// next. Its methods must not run at the same time.
type Server struct {
	Dir      string // of its own
	Clock    ClockFile
	Process  ServerProcess // the latest; the caller starts it
	Paused   bool
	HadFault bool

	name, addr string
	clockErr   error
}

// ServerProcess is a process or a container that runs a server.
type ServerProcess interface {
	Done() <-chan struct{}              // closed when it has ended
	Err() error                         // how it ended; valid when Done is closed
	Kill(ctx context.Context) error     // returns when nothing of it is left; nil if it had ended before
	Stop(ctx context.Context) error     // like SIGSTOP; returns when it has stopped
	Continue(ctx context.Context) error // like SIGCONT
	Log() string                        // its output
}

// NewServer creates the files of a server.
func (f *Folder) NewServer(name, addr string) (*Server, error) {
	dir, err := os.MkdirTemp(f.Path, name+"-")
	if err != nil {
		return nil, err
	}
	s := &Server{Dir: dir, Clock: ClockFile(filepath.Join(dir, "clock")), name: name, addr: addr, clockErr: f.clockErr}
	return s, s.Clock.Create()
}

// Name returns a letter: the first server is "A".
func (s *Server) Name() string { return s.name }

// Addr returns the server's host:port for clients.
func (s *Server) Addr() string { return s.addr }

// Ended returns an error if the server's process has ended.
func (s *Server) Ended() error {
	select {
	case <-s.Process.Done():
		return fmt.Errorf("it has ended: %v", s.Process.Err())
	default:
		return nil
	}
}

// Kill ends the server like SIGKILL.
func (s *Server) Kill(ctx context.Context) error {
	s.HadFault, s.Paused = true, false
	return s.Process.Kill(ctx)
}

// Pause stops the server like SIGSTOP. Its connections stay open.
func (s *Server) Pause(ctx context.Context) error {
	s.HadFault, s.Paused = true, true
	return s.Process.Stop(ctx)
}

// Resume ends Pause.
func (s *Server) Resume(ctx context.Context) error {
	s.Paused = false
	return s.Process.Continue(ctx)
}

// StepClock moves the server's wall clock by d. The caller proves the effect.
func (s *Server) StepClock(d time.Duration) error {
	if s.clockErr != nil {
		return s.clockErr
	}
	s.HadFault = true
	return s.Clock.Step(d)
}

// Close ends the server and removes its files.
func (s *Server) Close() (err error) {
	if s.Process != nil {
		err = s.Kill(context.Background())
	}
	return errors.Join(err, os.RemoveAll(s.Dir))
}
