package live

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
	"github.com/quorumlock/quorumlock/chaos/internal/live/agent"
	"github.com/quorumlock/quorumlock/chaos/internal/live/cluster"
	"github.com/quorumlock/quorumlock/chaos/internal/live/resource"
	"github.com/quorumlock/quorumlock/internal/await"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/sentinel"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// backend holds the servers, clients and protected resource of one run. It implements
// [chaos.Backend].
type backend struct {
	ctx       context.Context
	run       Run
	stopwatch agent.Stopwatch
	servers   []server
	masters   []*master         // same as servers, if they are Redis masters
	taken     []*masters.Master // borrowed from the pool
	cluster   *cluster.Cluster  // nil if the servers are Redis masters
	group     *group            // nil without Sentinel
	resource  *resource.Server
	clients   map[int]*agent.Client
}

// A server is one of the servers that back the lock: a Redis master or a cluster member.
type server interface {
	agent.Server
	chaos.BackendMaster
}

// newBackend obtains the servers that r needs: a Sentinel group, a cluster, or independent masters
// from the pool.
func newBackend(ctx context.Context, r Run) (b *backend, err error) {
	b = &backend{ctx: ctx, run: r, clients: map[int]*agent.Client{}}
	switch {
	case r.Scenario.Sentinel != nil:
		servers, err := sentinel.Start(ctx, r.Pool, *r.Scenario.Sentinel)
		if err != nil {
			return nil, err
		}
		b.group = &group{servers: servers, backend: b}
		b.addMaster(servers.Master)
	case r.Clusters != nil:
		if b.cluster, err = r.Clusters.Take(ctx); err != nil {
			return nil, err
		}
		for _, s := range b.cluster.Servers {
			b.servers = append(b.servers, clusterServer{Server: s, backend: b})
		}
	default:
		if b.taken, err = r.Pool.TakeAged(ctx, r.Scenario.MinUptime(r.Scheme), r.masters()...); err != nil {
			return nil, err
		}
		for _, taken := range b.taken {
			b.addMaster(taken)
		}
	}
	b.stopwatch = agent.StartStopwatch()
	return b, nil
}

func (b *backend) addMaster(server *masters.Master) {
	m := &master{Master: server, name: server.Name(), backend: b}
	b.masters = append(b.masters, m)
	b.servers = append(b.servers, m)
}

func (b *backend) Now() time.Duration { return b.stopwatch.Elapsed() }

func (b *backend) Wait(d time.Duration) error { return await.Sleep(b.ctx, d) }

func (b *backend) Client(number int) (chaos.BackendClient, error) {
	c, err := b.startClient(number, agent.Config{})
	if errors.Is(err, chaos.ErrNoReply) && b.run.doublings == 0 {
		// The program started in time for its probe. This error is not final, so a retry waits longer.
		return nil, fmt.Errorf("client %d's lock program was too slow to start", number)
	}
	return c, err
}

func (b *backend) startClient(number int, config agent.Config) (c *agent.Client, err error) {
	config.Name = strconv.Itoa(number)
	config.Scheme, config.Program = b.run.Scheme.Name, b.run.Scheme.Program
	config.Lock = b.lock()
	config.NoPing = b.cluster != nil
	config.TTL = b.run.Scenario.TTL
	config.Doublings = b.run.doublings
	config.Marks = b.run.Guard == chaos.GuardMark
	config.Bare = b.run.Scenario.BareTokens
	config.IsGranted = b.isGranted
	config.Stopwatch = b.stopwatch
	if b.group != nil {
		c, err = b.group.startClient(config, b.resource.Addr())
	} else {
		c, err = agent.Start(b.ctx, config, b.servers, b.resource.Addr())
	}
	if err != nil {
		return nil, err
	}
	b.clients[number] = c
	return c, nil
}

// isGranted reports whether a quorum of masters hold a key for a lock program's lock.
func (b *backend) isGranted() (bool, error) {
	if b.cluster != nil {
		return false, errRedisOnly
	}
	granted, err := b.mastersWithKey()
	return granted >= b.run.Scheme.Quorum(), err
}

// mastersWithKey returns the number of masters that hold a key for the lock. It works only for lock
// programs, because for other schemes lockKeys does not check that the key exists.
func (b *backend) mastersWithKey() (n int, err error) {
	for _, m := range b.masters {
		keys, err := m.lockKeys()
		if err != nil {
			return 0, err
		}
		if len(keys) > 0 {
			n++
		}
	}
	return n, nil
}

// lock returns the lock name.
func (b *backend) lock() string {
	if b.cluster != nil {
		return b.cluster.Lock
	}
	return b.run.Pool.Lock()
}

// counter returns the key of the lock's fencing counter.
func (b *backend) counter() string { return transport.CounterKey(b.lock()) }

func (b *backend) Master(name string) (chaos.BackendMaster, error) {
	i := slices.IndexFunc(b.servers, func(s server) bool { return s.Name() == name })
	if i < 0 {
		return nil, fmt.Errorf("there is no master %s", name)
	}
	return b.servers[i], nil
}

// UsesRedis tells [chaos.Client.TryAcquire] whether the servers have keys to inspect.
func (b *backend) UsesRedis() bool { return b.cluster == nil }

func (b *backend) Leader() (name string, err error) {
	if b.cluster == nil {
		return b.servers[0].Name(), nil
	}
	leader, err := b.cluster.Leader(b.ctx)
	if err != nil {
		return "", err
	}
	return leader.Name(), nil
}

// deliverWrites delivers any writes that the scenario left held in the network.
func (b *backend) deliverWrites() (err error) {
	for _, number := range slices.Sorted(maps.Keys(b.clients)) {
		err = errors.Join(err, b.clients[number].ReleaseWrite())
	}
	return err
}

// lockIsAvailable undoes the clients' faults and reports whether a new client can acquire the lock.
//
// The run's keys expire within three leases, but that may be as little as a second, and on a busy
// machine the masters can be too slow for that long. The client therefore waits at least ten
// seconds, unless v already shows that the lock is stuck. If the client fails during a stall, all
// its requests may have timed out, so another client retries with the lease and timeouts in b.run
// doubled.
func (b *backend) lockIsAvailable(v check.Verdict) (available bool, err error) {
	for _, c := range b.clients {
		err = errors.Join(err, c.EndFaults())
	}
	if err != nil {
		return false, err
	}
	wait := 3 * b.run.Scenario.TTL
	if v.Deadlocks > 0 {
		return b.newClientAcquires(wait)
	}
	wait = max(wait, 10*time.Second)
	for tries := 1; ; tries++ {
		stall := longestStall(func() { available, err = b.newClientAcquires(wait) })
		conclusive := available || err != nil || stall <= b.run.harmlessStall()
		if conclusive || tries == maxTries {
			return available, err
		}
		b.run = b.run.doubled()
	}
}

// newClientAcquires starts client 0, which no scenario uses, and reports whether it acquires the
// lock within wait.
func (b *backend) newClientAcquires(wait time.Duration) (bool, error) {
	c, err := b.startClient(0, agent.Config{})
	if err != nil {
		return false, err
	}
	grant, err := c.Acquire(wait, "")
	delete(b.clients, 0)
	return err == nil && grant.Granted, errors.Join(err, c.Close())
}

// logs returns the tail of each master's log. Earlier lines belong to previous runs that used the
// same master.
func (b *backend) logs() string {
	const last = 20
	var all strings.Builder
	for _, m := range b.masters {
		if log := strings.TrimSpace(m.Log()); log != "" {
			fmt.Fprintf(&all, "Last lines of master %s's log:\n%s\n", m.Name(), masters.LogTail(log, last))
		}
	}
	return all.String()
}

func (b *backend) close() error {
	var err error
	for _, c := range b.clients {
		err = errors.Join(err, c.Close())
	}
	if b.resource != nil {
		err = errors.Join(err, b.resource.Close())
	}
	if b.group != nil {
		return errors.Join(err, b.group.servers.Close())
	}
	if b.cluster != nil {
		return errors.Join(err, b.run.Clusters.Return(b.cluster))
	}
	return errors.Join(err, b.run.Pool.Return(b.taken))
}
