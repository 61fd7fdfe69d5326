package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/internal/servers/child"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
)

// A Server is a member of a [Cluster]. It is not safe for concurrent use.
type Server struct {
	*masters.Server
	system    System
	args, env []string
}

// A process is the child process that runs a server.
type process struct {
	*child.Dialog[event]
	stderr child.Tail
	leads  atomic.Bool // whether it last reported being the leader
}

func (p *process) Log() string { return p.stderr.String() }

// An event is a line of output from the process: either a status report or a reply to a request.
type event struct {
	Leader *bool  `json:"leader"` // nil in a reply
	TimeUS int64  `json:"time_us"`
	Error  string `json:"error"`
}

func (s *Server) process() *process { return s.Process.(*process) }

// URL returns the connection string for a lock program that reaches the server at addr, such as a
// proxy's address.
func (s *Server) URL(addr string) string { return addr }

// start starts the process and waits until the server is answering clients.
func (s *Server) start(ctx context.Context) (err error) {
	script := "exec " + s.system.Command + ` --dir "$0" "$@"`
	cmd := exec.Command("sh", append([]string{"-c", script, s.Dir}, s.args...)...)
	p := new(process)
	cmd.Env = append(os.Environ(), s.env...)
	cmd.Stderr = &p.stderr
	cmd.WaitDelay = time.Second // a grandchild may keep standard error open
	p.Dialog, err = child.StartDialog(cmd, func(e event) bool {
		if e.Leader != nil {
			p.leads.Store(*e.Leader)
		}
		return e.Leader == nil
	})
	if err == nil {
		s.Process = p
		_, err = s.receive(ctx) // the first reply signals readiness
	}
	if err != nil {
		return fmt.Errorf("start %s %s: %w", s.system.Name, s.Name(), err)
	}
	return nil
}

// receive waits for the next reply. If none arrives, it kills the process so that the error can
// include its complete standard error output.
func (s *Server) receive(ctx context.Context) (event, error) {
	ctx, cancel := context.WithTimeout(ctx, serverTimeout)
	defer cancel()
	select {
	case e := <-s.process().Replies:
		return e, nil
	case <-s.Process.Done():
		return event{}, fmt.Errorf("%w: %s", s.Ended(), s.Process.Log())
	case <-ctx.Done():
		err := errors.Join(context.Cause(ctx), s.Kill(context.WithoutCancel(ctx)))
		return event{}, fmt.Errorf("the server is not responding: %w: %s", err, s.Process.Log())
	}
}

// time returns the server's wall clock time.
func (s *Server) time(ctx context.Context) (time.Time, error) {
	if err := s.process().Requests.Encode(map[string]string{"do": "time"}); err != nil {
		return time.Time{}, err
	}
	e, err := s.receive(ctx)
	if err == nil && e.Error != "" {
		err = masters.Unsupported("%s", e.Error)
	}
	return time.UnixMicro(e.TimeUS), err
}

func (s *Server) leads() bool { return s.process().leads.Load() && !s.Paused && s.Ended() == nil }

// Restart brings a killed server back up with its data and wall clock offset intact, and waits
// until it is answering clients. That requires a majority of the cluster to be running, so if all
// servers were killed, they must be restarted concurrently.
func (s *Server) Restart(ctx context.Context) (err error) {
	if s.Ended() == nil {
		return fmt.Errorf("restart %s %s: it is not down", s.system.Name, s.Name())
	}
	return s.start(ctx)
}

// StepClock steps the server's wall clock by d and verifies the step by asking the server for the
// time.
func (s *Server) StepClock(ctx context.Context, d time.Duration) (proof string, err error) {
	before, err := s.time(ctx)
	if err != nil {
		return "", err
	}
	read := time.Now()
	if err := s.Server.StepClock(d); err != nil {
		return "", err
	}
	after, err := s.time(ctx)
	if err != nil {
		return "", err
	}
	moved := after.Sub(before) - time.Since(read)
	if (moved - d).Abs() > d.Abs()/2 {
		return "", masters.NoEffect("the clock of %s %s should have moved by %v, but moved by %v",
			s.system.Name, s.Name(), d, moved)
	}
	const layout = "15:04:05.000"
	return fmt.Sprintf("the server read %s and then %s", before.Format(layout), after.Format(layout)), nil
}
