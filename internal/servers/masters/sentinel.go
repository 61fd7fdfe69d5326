package masters

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"

	"github.com/redis/go-redis/v9"
)

// Containers is implemented by kinds that run their masters in containers, which take much longer
// to start than processes.
type Containers interface {
	Kind
	RunsContainers()
}

// StartDisposable starts a redis-server without persistence, for uses that a reset cannot undo. The
// caller must close it. Even a container pool starts it as a process if the machine allows. If the
// pool does not start real Redis servers, the error wraps [ErrKind].
func (p *Pool) StartDisposable(ctx context.Context, name string) (*Master, error) {
	if p.IsExisting() {
		return nil, fmt.Errorf("%w be given replicas or Sentinels: the harness does not manage them", ErrKind)
	}
	start, err := p.forDisposables(ctx).prepare(ctx, NoPersistence)
	if err != nil {
		return nil, err
	}
	m, err := start(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("start server %s: %w", name, err)
	}
	if _, ok := m.backend.(*redisServer); !ok {
		return nil, errors.Join(fmt.Errorf("%w have replicas or Sentinels", ErrKind), m.Close())
	}
	return m, nil
}

// forDisposables returns the pool that starts disposable servers: a process pool if p uses
// containers and a local server works, and p itself otherwise.
func (p *Pool) forDisposables(ctx context.Context) *Pool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.disposables == nil {
		p.disposables = p
		if _, slow := p.kind.(Containers); slow {
			if server, err := findProgram(ctx); err == nil && server.canStart(ctx) {
				p.disposables = NewPool(Process, p.dir)
			}
		}
	}
	return p.disposables
}

// A Sentinel is a redis-server in Sentinel mode.
type Sentinel struct {
	*Server
	ID string // as reported by SENTINEL MYID

	runner      Runner
	root        string
	client      *redis.Client
	reservation io.Closer // reserves the port
}

// NewSentinel returns an unstarted Sentinel that will run the same way as m, a master from
// [Pool.StartDisposable]. Its address and ID are assigned up front so that other Sentinels'
// configurations can refer to it. The caller must close it.
func (m *Master) NewSentinel(name string) (_ *Sentinel, err error) {
	group := m.backend.(*redisServer).group
	addr, reservation, err := ReservePort()
	if err != nil {
		return nil, err
	}
	// A Sentinel ID has 40 characters. Deriving it from the reserved address makes it unique.
	s := &Sentinel{ID: fmt.Sprintf("%040x", addr), runner: group.runner, root: group.Path, reservation: reservation}
	if s.Server, err = group.NewServer(name, addr); err == nil {
		s.client, err = NewClient(s.URL(addr))
	}
	if err != nil {
		return nil, errors.Join(err, reservation.Close())
	}
	return s, nil
}

// URL returns the URL of the Sentinel for a client that reaches it at addr.
func (s *Sentinel) URL(addr string) string { return "redis://" + addr }

// Client returns the harness's own client for the Sentinel.
func (s *Sentinel) Client() *redis.Client { return s.client }

// Start starts the Sentinel with the given configuration lines and waits until it replies.
func (s *Sentinel) Start(ctx context.Context, config string) (err error) {
	file := filepath.Join(s.Dir, "sentinel.conf")
	if err := os.WriteFile(file, []byte("sentinel myid "+s.ID+"\n"+config), 0o600); err != nil {
		return err
	}
	host, port, _ := net.SplitHostPort(s.addr)
	args := []string{file, "--sentinel", "--port", port, "--bind", host, "--dir", s.Dir}
	launch := Launch{
		Master: s.name,
		Addr:   s.addr,
		Args:   args,
		Root:   s.root,
		Dir:    s.Dir,
		Log:    filepath.Join(s.Dir, "sentinel.log"),
	}
	if s.Process, err = s.runner.Run(ctx, launch); err != nil {
		return err
	}
	if err := AwaitReply(ctx, s.client, s.Ended); err != nil {
		return fmt.Errorf("start Sentinel %s: %w; its log:\n%s", s.name, err, s.Process.Log())
	}
	if id, err := s.client.Do(ctx, "SENTINEL", "MYID").Text(); id != s.ID {
		return errors.Join(fmt.Errorf("%w: another server is listening on %s", ErrPortTaken, s.addr), err)
	}
	return nil
}

// Close terminates the Sentinel and removes its files.
func (s *Sentinel) Close() error {
	return errors.Join(s.Server.Close(), s.client.Close(), s.reservation.Close())
}
