// Package sentinel is plumbing of the chaos harness: it runs one Redis as people do, with a master,
// two replicas and three real Sentinels.
//
// The replicas and the Sentinels know the master only by the address of a proxy. That proxy adds the lag of the replicas, and can cut the
// master off. A promoted replica has no such proxy, so a group serves for one failover.
package sentinel

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/proxy"
	"github.com/quorumlock/quorumlock/internal/await"
)

// A Group is a master with its replicas and Sentinels. None of the servers has persistence.
type Group struct {
	Settings  chaos.Sentinel
	Master    *masters.Master // the first one, named "A"; its methods kill and restart it
	Replicas  []*masters.Master
	Sentinels []*masters.Sentinel

	front *proxy.Proxy // of Master

	// known has the address by which the servers know the front, a replica or a Sentinel, by its
	// address for the harness. The two differ if the servers run in containers.
	known map[string]string
}

// MaxElection is how long after down-after-milliseconds the harness waits for a new master. Sentinels that take longer have split their
// votes, or were stalled. They try again only after minutes.
const MaxElection = 10 * time.Second

// Start starts a group, and returns when it is ready for a failover. The caller must close it. The error wraps [masters.ErrKind] if the
// pool's masters are not redis-servers of the harness.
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

// Addresses returns what a client needs to use the group. Its connections to the first master do not pass the proxy, and survive Isolate.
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

// NewClient returns a go-redis client that asks the Sentinels for the master.
func (g *Group) NewClient() *redis.Client { return redis.NewFailoverClient(g.Addresses().Options()) }

// Isolate cuts the first master off from the replicas and the Sentinels. Clients still reach it at its own address.
func (g *Group) Isolate(ctx context.Context) (proof string, err error) {
	const silence = 100 * time.Millisecond
	client, err := masters.NewClient(g.Master.URL(g.front.Addr()))
	if err != nil {
		return "", err
	}
	defer client.Close()
	g.front.Cut()
	return fmt.Sprintf("a PING to the address that they know gets no reply within %v", silence), masters.ProveSilence(ctx, client, silence)
}

// AwaitFailover waits until all Sentinels name the same replica, and returns it.
func (g *Group) AwaitFailover(ctx context.Context) (promoted *masters.Master, err error) {
	err = until(ctx, g.Settings.Detection()+MaxElection, func(ctx context.Context) (err error) {
		for _, promoted = range g.Replicas {
			if err = g.allName(ctx, promoted.Addr()); err == nil {
				return checkInfo(ctx, promoted, "role", "master")
			}
		}
		return err
	})
	if err != nil {
		return nil, masters.NoEffect("the Sentinels have not promoted a replica: %w", err)
	}
	return promoted, nil
}

// AwaitRefusal waits until min-replicas-to-write stops the first master, and returns its reply to a write.
func (g *Group) AwaitRefusal(ctx context.Context) (reply string, err error) {
	err = until(ctx, g.Settings.MaxLag+slowStep, func(ctx context.Context) error {
		err := g.Master.Client().Del(ctx, probe).Err()
		if !redis.HasErrorPrefix(err, "NOREPLICAS") {
			return masters.NoEffect("the master does not refuse a write: %v", err)
		}
		reply = err.Error()
		return nil
	})
	return reply, err
}

// AwaitReplicas waits until both replicas have all data of the first master, and proves that the Sentinels have not replaced it.
func (g *Group) AwaitReplicas(ctx context.Context) error {
	conn := g.Master.Client().Conn()
	defer conn.Close()
	// Replicas get every published message, and min-replicas-to-write does not refuse it.
	if err := conn.Publish(ctx, probe, ".").Err(); err != nil {
		return err
	}
	err := until(ctx, g.Settings.Lag+slowStep, func(ctx context.Context) error {
		if n, err := conn.Wait(ctx, len(g.Replicas), 100*time.Millisecond).Result(); err != nil || int(n) < len(g.Replicas) {
			return errors.Join(masters.NoEffect("only %d replicas have the data of the master", n), err)
		}
		return await.Each(g.Replicas, func(r *masters.Master) error { return checkInfo(ctx, r, "master_link_status", "up") })
	})
	if err != nil {
		return err
	}
	return g.allName(ctx, g.front.Addr())
}

// Close ends all servers.
func (g *Group) Close() error {
	err := errors.Join(await.Each(g.Sentinels, (*masters.Sentinel).Close), await.Each(g.Replicas, (*masters.Master).Close))
	if g.front != nil {
		err = errors.Join(err, g.front.Close())
	}
	if g.Master != nil {
		err = errors.Join(err, g.Master.Close())
	}
	return err
}
