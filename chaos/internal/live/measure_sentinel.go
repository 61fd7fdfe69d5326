package live

import (
	"context"
	"fmt"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check/figures"
	"github.com/quorumlock/quorumlock/chaos/internal/live/agent"
	"github.com/quorumlock/quorumlock/internal/servers/masters/sentinel"
)

// MeasureSentinel kills the master of a Sentinel group and measures how long it takes a
// continuously retrying client to acquire the lock. It spends most of its time waiting, so other
// work may run concurrently. If the pool cannot start a group, the error wraps masters.ErrKind.
func MeasureSentinel(ctx context.Context, r Run, settings chaos.Sentinel) (f figures.Failover, err error) {
	r.Scenario.Sentinel = &settings
	err = measure(ctx, r, agent.Config{Direct: true}, func(b *backend, c *agent.Client) error {
		g := b.group
		detection := g.servers.Settings.Detection()
		info := g.servers.Master.Client().InfoMap(ctx, "server")
		// Warm up the connections, to mimic a long-running client.
		if _, _, err := c.Benchmark(1, 1, c.TTL); err != nil {
			return err
		}
		if _, err := b.masters[0].Kill(); err != nil {
			return err
		}
		grant, err := c.Acquire(detection+sentinel.MaxElection, "")
		if err != nil {
			return err
		}
		if !grant.Granted {
			f.Missed++
			return fmt.Errorf("no grant within %v after down-after-milliseconds: %s", sentinel.MaxElection, grant.Why)
		}
		f.MS = milliseconds(grant.At - g.lostAt)
		f.DownAfterMS = detection.Milliseconds()
		f.Redis = info.Item("Server", "redis_version")
		return g.checkDetection(grant.At - g.lostAt)
	})
	return f, err
}
