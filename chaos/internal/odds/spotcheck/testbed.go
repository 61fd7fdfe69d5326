package spotcheck

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/odds"
	"github.com/quorumlock/quorumlock/internal/await"
	"github.com/quorumlock/quorumlock/internal/rejoin"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/proxy"
	"github.com/quorumlock/quorumlock/internal/servers/masters/sentinel"
	"github.com/quorumlock/quorumlock/quorum"
	"github.com/quorumlock/quorumlock/redlock"
)

// A testbed holds the servers and clients for one case.
type testbed struct {
	numbers odds.Numbers
	masters []*masters.Master
	clients []*redlock.Client
	closers []func() error

	restarts int
	down     time.Duration // total downtime across all restarts

	group    *sentinel.Group
	toMaster *proxy.Proxy // route to the master for the clients on the Sentinels' side
}

func (b *testbed) close() (err error) {
	for _, closer := range slices.Backward(b.closers) {
		err = errors.Join(err, closer())
	}
	return err
}

// startMasters starts independent masters and their clients. If partitioned is set, the first half
// of the clients can reach only a bare quorum.
func (b *testbed) startMasters(ctx context.Context, pool *masters.Pool, count int, partitioned bool) (err error) {
	if b.masters, err = pool.Take(ctx, count, masters.NoPersistence); err != nil {
		return err
	}
	b.closers = append(b.closers, func() error { return pool.Return(b.masters) })
	for client := range b.numbers.Clients {
		var connections []redis.UniversalClient
		for i, m := range b.masters {
			addr := m.Addr()
			if partitioned && client < b.numbers.Clients/2 && i >= quorum.Majority(count) {
				p, err := b.proxy(m)
				if err != nil {
					return err
				}
				p.Cut()
				addr = p.Addr()
			}
			c, err := b.connect(m.URL(addr))
			if err != nil {
				return err
			}
			connections = append(connections, c)
		}
		if err := b.addClient(connections...); err != nil {
			return err
		}
	}
	return nil
}

// startGroup starts a Sentinel group and its clients. The first half of the clients will end up on
// the master's side of the partition, so they never learn about its successor.
func (b *testbed) startGroup(ctx context.Context, pool *masters.Pool) (err error) {
	settings := chaos.Sentinel{DownAfter: b.numbers.DownAfter, Lag: b.numbers.Lag}
	if b.group, err = sentinel.Start(ctx, pool, settings); err != nil {
		return err
	}
	b.closers = append(b.closers, b.group.Close)
	m := b.group.Master
	if b.toMaster, err = b.proxy(m); err != nil {
		return err
	}
	view := b.group.Addresses().Through(map[string]string{m.Addr(): b.toMaster.Addr()})
	for client := range b.numbers.Clients {
		var c *redis.Client
		if client >= b.numbers.Clients/2 {
			c = redis.NewFailoverClient(view.Options())
			b.closers = append(b.closers, c.Close)
		} else if c, err = b.connect(m.URL(m.Addr())); err != nil {
			return err
		}
		if err := b.addClient(c); err != nil {
			return err
		}
	}
	return nil
}

func (b *testbed) proxy(m *masters.Master) (*proxy.Proxy, error) {
	p, err := proxy.New(m.Addr())
	if err == nil {
		b.closers = append(b.closers, p.Close)
	}
	return p, err
}

func (b *testbed) connect(url string) (*redis.Client, error) {
	options, err := redlock.ParseURL(url)
	if err != nil {
		return nil, err
	}
	c := redis.NewClient(options)
	b.closers = append(b.closers, c.Close)
	return c, nil
}

func (b *testbed) addClient(connections ...redis.UniversalClient) error {
	// After an injected fault, a second holder can look like a client with other masters.
	quiet := redlock.WithTrace(&redlock.Trace{OtherList: func(string, error) {}, Outage: func(string, error) {}})
	c, err := redlock.New(connections, append([]redlock.Option{quiet}, b.numbers.Options()...)...)
	if err == nil {
		b.clients = append(b.clients, c)
		b.closers = append(b.closers, c.Close)
	}
	return err
}

// inject injects the i'th fault, then waits until it can cause no further violations and the queues
// have settled. For a Cut, it waits only until the failover is complete and the outage time has
// passed, and leaves the partition in place.
func (b *testbed) inject(ctx context.Context, fault odds.Fault, i int) (err error) {
	n := b.numbers
	start := time.Now()
	switch fault {
	case odds.Cut:
		b.toMaster.Cut()
		if _, err := b.group.Isolate(ctx); err != nil {
			return err
		}
		if _, err := b.group.AwaitFailover(ctx); err != nil {
			return err
		}
		return await.Sleep(ctx, n.Outage-time.Since(start))
	case odds.ClockJump:
		_, err = b.masters[i%len(b.masters)].StepClock(ctx, n.ClockStep)
	case odds.RollingRestart:
		for _, m := range b.masters {
			err = errors.Join(err, b.restart(ctx, m))
		}
	default:
		err = b.restart(ctx, b.masters[i%len(b.masters)])
	}
	if err != nil {
		return err
	}
	if fault == odds.ClockJump {
		return await.Sleep(ctx, warmUp)
	}
	return await.Sleep(ctx, rejoin.AfterStart(n.Lease, 0)+warmUp) // an empty master first has no vote
}

// restart kills m, restarts it without its data after the configured restart time, and records the
// actual downtime in b.
func (b *testbed) restart(ctx context.Context, m *masters.Master) error {
	start := time.Now()
	defer func() {
		b.restarts++
		b.down += time.Since(start)
	}()
	if err := errors.Join(m.Kill(ctx), await.Sleep(ctx, b.numbers.Restart-time.Since(start))); err != nil {
		return err
	}
	return m.Restart(ctx)
}
