package sentinel

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/await"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/proxy"
)

const (
	replicas, sentinels, quorum = 2, 3, 2

	stepTimeout = 45 * time.Second   // limit for steps that take a second or two when idle
	probe       = "quorumlock-probe" // used as a channel and as a key that never exists
)

// start launches the master, its replicas and the Sentinels, and waits until they are connected.
func (g *Group) start(ctx context.Context, pool *masters.Pool) (err error) {
	if g.Master, err = pool.StartDisposable(ctx, masters.Name(0)); err != nil {
		return err
	}
	if g.front, err = proxy.New(g.Master.Addr()); err != nil {
		return err
	}
	if err := g.expose(ctx, g.front.Addr()); err != nil {
		return err
	}
	if err := g.configure(ctx, g.Master); err != nil {
		return err
	}
	for i := range replicas {
		if err := g.startReplica(ctx, pool, fmt.Sprint("replica-", i+1)); err != nil {
			return err
		}
	}
	if err := g.startSentinels(ctx); err != nil {
		return err
	}
	if err := g.AwaitReplicas(ctx); err != nil {
		return err
	}
	if err := await.Each(g.Sentinels, func(s *masters.Sentinel) error { return awaitReady(ctx, s) }); err != nil {
		return err
	}
	g.front.DelayReplication(g.Settings.Lag)
	// Set the short detection time last. Otherwise the Sentinels could fail over while the master
	// is still starting up.
	return await.Each(g.Sentinels, func(s *masters.Sentinel) error {
		downAfterMS := g.Settings.Detection().Milliseconds()
		return s.Client().Do(ctx, "SENTINEL", "SET", masterName, "down-after-milliseconds", downAfterMS).Err()
	})
}

// expose makes addr, an address local to the harness, reachable from the servers.
func (g *Group) expose(ctx context.Context, addr string) (err error) {
	g.known[addr], err = g.Master.Expose(ctx, addr)
	return err
}

// knownAs returns the host and port that the servers use for an exposed address.
func (g *Group) knownAs(addr string) (host, port string) {
	host, port, _ = net.SplitHostPort(g.known[addr])
	return host, port
}

// configure applies the settings that m needs to act as the master. They do not survive a restart.
func (g *Group) configure(ctx context.Context, m *masters.Master) error {
	// With disk-based sync, both replicas can share one snapshot. With diskless sync, the second
	// would wait for up to a second.
	settings := [][2]string{{"repl-diskless-sync", "no"}}
	if lag := g.Settings.MaxLag; lag > 0 {
		settings = append(settings,
			[2]string{"min-replicas-to-write", "1"},
			[2]string{"min-replicas-max-lag", fmt.Sprint(int(lag.Seconds()))})
	}
	return await.Each(settings, func(s [2]string) error {
		return m.Client().ConfigSet(ctx, s[0], s[1]).Err()
	})
}

func (g *Group) startReplica(ctx context.Context, pool *masters.Pool, name string) error {
	r, err := pool.StartDisposable(ctx, name)
	if err != nil {
		return err
	}
	g.Replicas = append(g.Replicas, r)
	if err := g.expose(ctx, r.Addr()); err != nil {
		return err
	}
	ownHost, ownPort := g.knownAs(r.Addr())
	host, port := g.knownAs(g.front.Addr())
	return errors.Join(
		g.configure(ctx, r),
		r.Client().ConfigSet(ctx, "replica-announce-ip", ownHost).Err(),
		r.Client().ConfigSet(ctx, "replica-announce-port", ownPort).Err(),
		r.Client().Do(ctx, "REPLICAOF", host, port).Err(),
	)
}

func (g *Group) startSentinels(ctx context.Context) error {
	for i := range sentinels {
		s, err := g.Master.NewSentinel(fmt.Sprint("sentinel-", i+1))
		if err != nil {
			return err
		}
		g.Sentinels = append(g.Sentinels, s)
		if err := g.expose(ctx, s.Addr()); err != nil {
			return err
		}
	}
	return await.Each(g.Sentinels, func(s *masters.Sentinel) error { return s.Start(ctx, g.configOf(s)) })
}

// configOf returns the configuration for s. It already lists the other servers, which a Sentinel
// would otherwise take several seconds to discover.
func (g *Group) configOf(s *masters.Sentinel) string {
	var config strings.Builder
	add := func(option string, values ...any) {
		fmt.Fprintln(&config, append([]any{"sentinel", option, masterName}, values...)...)
	}
	hostAndPort := func(addr string) string { return strings.Replace(g.known[addr], ":", " ", 1) }
	host, port := g.knownAs(s.Addr())
	fmt.Fprintf(&config, "sentinel announce-ip %s\nsentinel announce-port %s\n", host, port)
	// Containers in a virtual machine can reach this machine only by host name.
	config.WriteString("sentinel resolve-hostnames yes\nsentinel announce-hostnames yes\n")
	add("monitor", hostAndPort(g.front.Addr()), quorum)
	for _, r := range g.Replicas {
		add("known-replica", hostAndPort(r.Addr()))
	}
	for _, other := range g.Sentinels {
		if other != s {
			add("known-sentinel", hostAndPort(other.Addr()), other.ID)
		}
	}
	return config.String()
}

// awaitReady waits until s has working connections to the master and the replicas. Its connections
// to the other Sentinels come up within a second, before a failover needs them.
func awaitReady(ctx context.Context, s *masters.Sentinel) error {
	return until(ctx, stepTimeout, func(ctx context.Context) error {
		for _, list := range [][]any{{"SENTINEL", "MASTERS"}, {"SENTINEL", "REPLICAS", masterName}} {
			servers := redis.NewMapStringStringSliceCmd(ctx, list...)
			if err := s.Client().Process(ctx, servers); err != nil {
				return fmt.Errorf("%s: %w", s.Name(), err)
			}
			for _, server := range servers.Val() {
				if flags := server["flags"]; flags != "master" && flags != "slave" {
					return fmt.Errorf("%s sees port %s as %s", s.Name(), server["port"], flags)
				}
			}
		}
		return nil
	})
}

// checkMasterAddr returns an error unless every Sentinel reports the server at addr as the master.
// addr is the harness's address for that server.
func (g *Group) checkMasterAddr(ctx context.Context, addr string) error {
	for _, s := range g.Sentinels {
		named, err := s.Client().Do(ctx, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", masterName).StringSlice()
		if err != nil {
			return fmt.Errorf("%s: %w", s.Name(), err)
		}
		if got := strings.Join(named, ":"); got != g.known[addr] {
			return fmt.Errorf("%s reports %s as the master", s.Name(), got)
		}
	}
	return nil
}

// checkInfo returns an error unless the given INFO replication field equals want.
func checkInfo(ctx context.Context, m *masters.Master, field, want string) error {
	info := m.Client().InfoMap(ctx, "replication")
	if got := info.Item("Replication", field); got != want {
		return errors.Join(fmt.Errorf("%s reports %s %q", m.Name(), field, got), info.Err())
	}
	return nil
}

// until polls check until it returns nil. On timeout, it returns the last error.
func until(ctx context.Context, timeout time.Duration, check func(context.Context) error) (err error) {
	waiting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	await.Until(waiting, 25*time.Millisecond, func() bool {
		err = check(ctx) // with ctx, so that the timeout does not replace check's own error
		return err == nil
	})
	return err
}
