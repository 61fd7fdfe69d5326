//go:build unix

package property

// This file selects and starts the real masters, and stops them at the end or on a signal.

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/internal/nodes"
	"github.com/quorumlock/quorumlock/chaos/internal/property/execute"
	"github.com/quorumlock/quorumlock/internal/await"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/servers/masters/probe"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// OpenServers returns the masters that -nodes selects. The first call opens them, and prints its
// choice.
func (env *Env) OpenServers() (execute.Servers, error) {
	s := &env.servers
	s.once.Do(func() {
		go s.closeAtInterrupt()
		s.pools, s.err = s.openPools(env.Flags.Nodes)
	})
	return s.pools, s.err
}

// StopServers stops the masters that earlier runs have started. Call it after the last property that
// needs them.
func (env *Env) StopServers(t *testing.T) {
	s := &env.servers
	s.mu.Lock()
	defer s.mu.Unlock()
	testenv.NoError(t, await.Each(s.opened, (*nodes.Masters).Clear))
}

// servers owns the real masters of an Env.
type servers struct {
	once  sync.Once // sets pools and err
	pools execute.Servers
	err   error

	mu     sync.Mutex       // a signal can arrive while masters are being opened
	opened []*nodes.Masters // what close must stop
}

// openPools selects the masters the same way as make chaos. If they do not support clock jumps, it
// also opens the next kinds of master until one does, or none is left.
func (s *servers) openPools(kind string) (execute.Servers, error) {
	candidates := nodes.PreferProcesses()
	if kind == "" { // go test must not download an image
		candidates = []masters.Kind{masters.Process, embedded.Kind}
	}
	chosen, next, err := s.open(kind, candidates)
	if err != nil {
		return execute.Servers{}, err
	}

	withClock := chosen
	for len(next) > 0 {
		unsupported := probe.Clock(context.Background(), withClock.Masters)
		if unsupported == nil {
			break
		}
		fmt.Fprintln(os.Stderr, "WARNING: the clock jump cases need a different kind of master:", unsupported)
		if unsupported.OfMachine { // containers need the same compiler as processes
			next = []masters.Kind{embedded.Kind}
		}
		if withClock, next, err = s.open("auto", next); err != nil {
			return execute.Servers{}, err
		}
	}
	return execute.Servers{Chosen: chosen, WithClock: withClock}, nil
}

// open returns masters of the wanted kind, or else of the first candidate that is available. It
// also returns the kinds that remain as fallbacks.
func (s *servers) open(want string, candidates []masters.Kind) (execute.Pool, []masters.Kind, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	const agreed = true // nothing is written to existing masters
	m, err := nodes.Open(context.Background(), os.Stderr, want, candidates, agreed, nil)
	if err != nil {
		return execute.Pool{}, nil, err
	}
	s.opened = append(s.opened, m)
	if m.IsExisting() {
		return execute.Pool{}, nil, errors.New(
			"the properties kill masters, so they cannot use yours: choose NODES=process, docker or embedded")
	}

	name, err := m.Kind.Available(context.Background())
	if m.Kind == embedded.Kind {
		name = "miniredis"
	}
	return execute.Pool{Masters: m.Pool, Name: name}, m.Next, err
}

// close stops all masters that open has returned.
func (s *servers) close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return await.Each(s.opened, (*nodes.Masters).Close)
}

// closeAtInterrupt stops the masters on a signal, so that no container outlives the tests.
func (s *servers) closeAtInterrupt() {
	interrupted := make(chan os.Signal, 1)
	signal.Notify(interrupted, os.Interrupt, syscall.SIGTERM)
	<-interrupted
	fmt.Fprintln(os.Stderr, "interrupted: stopping the masters")
	if err := s.close(); err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	os.Exit(130) // the shell's status for SIGINT
}
