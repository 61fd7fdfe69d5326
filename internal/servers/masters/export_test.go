//go:build long

package masters

import (
	"context"
	"os"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/servers/child"
)

// This file exports what the long tests need. The quick tests use only package masters_test, because
// a test file in this package makes go test compile it again, along with its test helpers.

var ProbePort = probePort

const Headroom = headroom

func (m *Master) server() *redisServer { return m.backend.(*redisServer) }

// ServerProcess returns the process of a redis-server.
func (m *Master) ServerProcess() *child.Process { return m.server().Process.(loggedProcess).Process }

// ServerDir returns the folder of a redis-server.
func (m *Master) ServerDir() string { return m.server().Dir }

// SyncAOF writes the append-only file to disk.
func (m *Master) SyncAOF() error { return m.server().aof.syncAll(context.Background(), m.client) }

// ReplaceClockFile gives the master a clock file that its running server does not read.
func (m *Master) ReplaceClockFile() error {
	file := m.server().Clock
	if err := os.Remove(string(file)); err != nil {
		return err
	}
	return file.Create()
}

// WithoutClockLibrary makes later starts of the server ignore its clock file.
func (m *Master) WithoutClockLibrary() {
	m.server().group.ClockLibrary, m.server().clockErr = "", nil
}

// Preload makes later starts of the server load this library instead of the clock library.
func (m *Master) Preload(library string) { m.server().group.ClockLibrary = library }

// StartRival starts another server on the master's port.
func (m *Master) StartRival(ctx context.Context, name string) error {
	s := m.server()
	_, err := startAt(ctx, name, m.Addr(), func(addr string, client *redis.Client) (Backend, error) {
		rival, err := s.group.NewServer(name, addr)
		return &redisServer{Server: rival, group: s.group, client: client}, err
	})
	return err
}

// Idle returns how many masters of that name without persistence are idle.
func (p *Pool) Idle(name string) int {
	isOther := func(e stockEntry) bool { return !e.idle || e.key != slot{name, NoPersistence} }
	return len(slices.DeleteFunc(slices.Clone(p.stock.entries), isOther))
}
