package masters

import (
	"context"
	"os"
	"path/filepath"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/child"
)

// What the tests of this package need beyond its public face.

var ProbePort = probePort

const ClockTolerance, Headroom = clockTolerance, headroom

func (m *Master) server() *server { return m.backend.(*server) }

// ServerProcess returns the process of a redis-server.
func (m *Master) ServerProcess() *child.Process { return m.server().process.(loggedProcess).Process }

// ServerDir returns the folder of a redis-server.
func (m *Master) ServerDir() string { return m.server().dir }

// SyncAOF writes the append-only file to disk.
func (m *Master) SyncAOF() error { return m.server().aof.syncAll(context.Background(), m.client) }

// ReplaceClockFile gives the master a clock file that its running server does not read.
func (m *Master) ReplaceClockFile() error {
	file := m.server().clockFile()
	if err := os.Remove(string(file)); err != nil {
		return err
	}
	return file.Create()
}

// WithoutClockLibrary makes later starts of the server ignore its clock file.
func (m *Master) WithoutClockLibrary() {
	m.server().group.clockLib, m.server().group.clockErr = "", nil
}

// StartRival starts another server on the master's port.
func (m *Master) StartRival(ctx context.Context, name string) error {
	s := m.server()
	_, err := startAt(ctx, name, m.Addr(), func(addr string, client *redis.Client) (Backend, error) {
		dir := filepath.Join(s.dir, name)
		return &server{group: s.group, name: name, addr: addr, client: client, dir: dir}, os.Mkdir(dir, 0o700)
	})
	return err
}

// Idle returns how many masters of that name without persistence are idle.
func (p *Pool) Idle(name string) int { return len(p.idle[slot{name, NoPersistence}]) }
