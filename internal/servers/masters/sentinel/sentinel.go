// Package sentinel runs a typical single-master Redis deployment: one master, two replicas and
// three real Sentinels. It is an implementation detail of the chaos harness.
//
// The replicas and Sentinels reach the master only through a proxy, which adds replication lag and
// can cut the master off. A promoted replica has no such proxy, so a group is good for only one
// failover.
package sentinel

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/await"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/proxy"
)

// A Group is a master together with its replicas and Sentinels. Persistence is disabled on all of
// them.
type Group struct {
	Settings  chaos.Sentinel
	Master    *masters.Master // original master, named "A"; use its methods to kill and restart it
	Replicas  []*masters.Master
	Sentinels []*masters.Sentinel

	front *proxy.Proxy // proxy in front of Master

	// known maps the address the harness uses for the proxy, a replica or a Sentinel to the address
	// the servers use for it. The two differ when the servers run in containers.
	known map[string]string
}

// MaxElection is how long the harness waits for a new master once down-after-milliseconds has
// elapsed. If the Sentinels take longer, they either split the vote or stalled, and will not retry
// for several minutes.
const MaxElection = 10 * time.Second

// Start starts a group and waits until it is ready to fail over. The caller must close the group.
// If the pool's masters are not redis-server instances managed by the harness, the error wraps
// [masters.ErrKind].
func Start(ctx context.Context, pool *masters.Pool, settings chaos.Sentinel) (*Group, error) {
	if err := settings.Check(); err != nil {
		return nil, err
	}
	g := &Group{Settings: settings, known: map[string]string{}}
	if err := g.start(ctx, pool); err != nil {
		return nil, errors.Join(err, g.Close())
	}
	return g, nil
}

// Addresses returns the addresses a client needs to use the group. Client connections to the
// original master bypass the proxy and are unaffected by Isolate.
func (g *Group) Addresses() Addresses {
	a := Addresses{Routes: map[string]string{}}
	for addr, known := range g.known {
		a.Routes[known] = addr
	}
	a.Routes[g.known[g.front.Addr()]] = g.Master.Addr()
	for _, s := range g.Sentinels {
		a.Sentinels = append(a.Sentinels, s.Addr())
	}
	return a
}

// NewClient returns a go-redis client that discovers the master through the Sentinels.
func (g *Group) NewClient() *redis.Client { return redis.NewFailoverClient(g.Addresses().Options()) }

// Isolate cuts the original master off from the replicas and Sentinels. Clients can still reach it
// directly.
func (g *Group) Isolate(ctx context.Context) (proof string, err error) {
	const silence = 100 * time.Millisecond
	client, err := masters.NewClient(g.Master.URL(g.front.Addr()))
	if err != nil {
		return "", err
	}
	defer client.Close()
	g.front.Cut()
	proof = fmt.Sprintf("a PING to the address that the Sentinels use gets no reply within %v", silence)
	return proof, masters.ProveSilence(ctx, client, silence)
}

// AwaitFailover waits until all Sentinels report the same replica as the new master, and returns
// that replica.
func (g *Group) AwaitFailover(ctx context.Context) (promoted *masters.Master, err error) {
	err = until(ctx, g.Settings.Detection()+MaxElection, func(ctx context.Context) (err error) {
		for _, promoted = range g.Replicas {
			if err = g.checkMasterAddr(ctx, promoted.Addr()); err == nil {
				return checkInfo(ctx, promoted, "role", "master")
			}
		}
		return err
	})
	if err != nil {
		return nil, masters.NoEffect("the Sentinels did not promote a replica: %w", err)
	}
	return promoted, nil
}

// AwaitRefusal waits until min-replicas-to-write causes the original master to reject writes, and
// returns the error reply.
func (g *Group) AwaitRefusal(ctx context.Context) (reply string, err error) {
	err = until(ctx, g.Settings.MaxLag+stepTimeout, func(ctx context.Context) error {
		err := g.Master.Client().Del(ctx, probe).Err()
		if !redis.HasErrorPrefix(err, "NOREPLICAS") {
			return masters.NoEffect("the master did not refuse a write: %v", err)
		}
		reply = err.Error()
		return nil
	})
	return reply, err
}

// AwaitReplicas waits until both replicas have caught up with the original master, then verifies
// that the Sentinels have not replaced it.
func (g *Group) AwaitReplicas(ctx context.Context) error {
	conn := g.Master.Client().Conn()
	defer conn.Close()
	// PUBLISH always propagates to replicas, and min-replicas-to-write does not block it.
	if err := conn.Publish(ctx, probe, ".").Err(); err != nil {
		return err
	}
	err := until(ctx, g.Settings.Lag+stepTimeout, func(ctx context.Context) error {
		n, err := conn.Wait(ctx, len(g.Replicas), 100*time.Millisecond).Result()
		if err != nil || int(n) < len(g.Replicas) {
			return errors.Join(masters.NoEffect("only %d replicas have the master's data", n), err)
		}
		return await.Each(g.Replicas, func(r *masters.Master) error {
			return checkInfo(ctx, r, "master_link_status", "up")
		})
	})
	if err != nil {
		return err
	}
	return g.checkMasterAddr(ctx, g.front.Addr())
}

// Close terminates all servers in the group.
func (g *Group) Close() error {
	err := errors.Join(
		await.Each(g.Sentinels, (*masters.Sentinel).Close),
		await.Each(g.Replicas, (*masters.Master).Close),
	)
	if g.front != nil {
		err = errors.Join(err, g.front.Close())
	}
	if g.Master != nil {
		err = errors.Join(err, g.Master.Close())
	}
	return err
}
