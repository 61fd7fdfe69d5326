package masters

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/quorumlock/quorumlock/internal/await"
	"github.com/quorumlock/quorumlock/internal/servers/masters/proxy"
)

// A Replica is a redis-server that replicates a master through a proxy. It has all the methods of a
// [Master] and is named after its source, as in "A-replica". Closing the source also closes the
// replica.
type Replica struct {
	*Master
	source *Master
	link   *proxy.Proxy
}

// StartReplica starts a replica of m and waits until it has caught up.
func (m *Master) StartReplica(ctx context.Context) (r *Replica, err error) {
	_, err = m.do("start a replica of", func() (string, error) {
		s, ok := m.backend.(*redisServer)
		if !ok {
			return "", fmt.Errorf("%w have replicas", ErrKind)
		}
		r = &Replica{source: m}
		if err := r.start(ctx, s.group.start); err != nil {
			return "", errors.Join(err, r.Close())
		}
		m.replicas = append(m.replicas, r)
		return "", nil
	})
	return r, err
}

func (r *Replica) start(ctx context.Context, start StartFunc) (err error) {
	if r.link, err = proxy.New(r.source.Addr()); err != nil {
		return err
	}
	if r.Master, err = start(ctx, r.source.name+"-replica"); err != nil {
		return err
	}
	link, err := r.Expose(ctx, r.link.Addr())
	if err != nil {
		return err
	}
	host, port, err := net.SplitHostPort(link)
	if err != nil {
		return err
	}
	if err := r.client.Do(ctx, "REPLICAOF", host, port).Err(); err != nil {
		return err
	}
	return r.awaitSync(ctx)
}

// closeReplicas closes all of m's replicas. m.mu must be held.
func (m *Master) closeReplicas() error {
	err := await.Each(m.replicas, (*Replica).Close)
	m.replicas = nil
	return err
}

// awaitSync waits until the replica has caught up with the master.
func (r *Replica) awaitSync(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		link, err := info(ctx, r.client, "replication", "master_link_status")
		if err != nil {
			return err
		}
		behind, err := r.bytesBehind(ctx)
		if link == "up" && behind == 0 && err == nil {
			return nil
		}
		if waitErr := await.Sleep(ctx, 2*time.Millisecond); waitErr != nil {
			return fmt.Errorf("master %s's replica is missing data: %w: link %s, %d bytes behind, %v",
				r.source.name, waitErr, link, behind, err)
		}
	}
}

// bytesBehind returns how much of the master's replication stream the replica has not received.
func (r *Replica) bytesBehind(ctx context.Context) (int, error) {
	sent, err1 := infoNumber(ctx, r.source.client, "replication", "master_repl_offset")
	received, err2 := infoNumber(ctx, r.client, "replication", "slave_repl_offset")
	return sent - received, errors.Join(err1, err2)
}

// publish generates replication traffic. A master propagates every PUBLISH to its replicas.
func (r *Replica) publish(ctx context.Context) error {
	return r.source.client.Publish(ctx, "quorumlock-replica", ".").Err()
}

// Cut waits for the replica to catch up and then drops everything the master sends it, until the
// replica is closed. It verifies this by publishing a message and checking that it is lost.
//
// Another message has to get through first: a master streams nothing to a new replica until the
// replica acknowledges the initial sync, so cutting the link earlier would drop nothing.
func (r *Replica) Cut(ctx context.Context) (proof string, err error) {
	if err := errors.Join(r.publish(ctx), r.awaitSync(ctx)); err != nil {
		return "", err
	}
	r.link.Cut()
	lost := r.link.Stats().Replies.Swallowed
	if err := r.publish(ctx); err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	lostMore := func(s proxy.Stats) bool { return s.Replies.Swallowed > lost }
	if _, err := r.link.Await(ctx, lostMore); err != nil {
		return "", NoEffect("master %s's replica did not miss any data: %w", r.source.name, err)
	}
	behind, err := r.bytesBehind(ctx)
	if err != nil {
		return "", err
	}
	if behind <= 0 {
		return "", NoEffect("master %s's replica is %d bytes behind", r.source.name, behind)
	}
	return fmt.Sprintf("the replica is %d bytes behind after a PUBLISH", behind), nil
}

// Promote makes the replica a master.
func (r *Replica) Promote(ctx context.Context) (proof string, err error) {
	err = r.client.Do(ctx, "REPLICAOF", "NO", "ONE").Err()
	var role string
	if err == nil {
		role, err = info(ctx, r.client, "replication", "role")
	}
	if err == nil && role != "master" {
		err = NoEffect("the server's role is %q", role)
	}
	if err != nil {
		return "", fmt.Errorf("promote the replica of master %s: %w", r.source.name, err)
	}
	keys, err := r.client.DBSize(ctx).Result()
	return fmt.Sprintf("INFO replication: role:master; it has %d keys", keys), err
}

// Close closes the replica and its proxy.
func (r *Replica) Close() error {
	var err error
	if r.link != nil {
		err = r.link.Close()
	}
	if r.Master != nil {
		err = errors.Join(err, r.Master.Close())
	}
	return err
}
