package bench

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumlock/quorumlock/internal/await"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
)

const etcdMembers = 3

type etcdCluster struct {
	forClients, forMembers []string           // the members' listen addresses
	admins                 []*clientv3.Client // one per member
}

// startEtcd starts an etcd cluster with default settings. Its members communicate through the
// relay.
func (b *testbed) startEtcd(ctx context.Context) error {
	var addrs []string
	// Each member needs one port for clients and one for the other members.
	for range 2 * etcdMembers {
		addr, reservation, err := masters.ReservePort()
		if err != nil {
			return err
		}
		b.add(reservation.Close)
		addrs = append(addrs, addr)
	}
	e := &b.etcd
	e.forClients, e.forMembers = addrs[:etcdMembers], addrs[etcdMembers:]
	relayed, err := b.relay.links(ctx, e.forMembers, undelayed.members[:])
	if err != nil {
		return err
	}
	members := make([]*program[struct{}], etcdMembers)
	for i := range members {
		dir, err := b.tempDir()
		if err != nil {
			return err
		}
		members[i], err = startProgram[struct{}](&b.closers, b.Peers, "serve", "etcd", "--defaults",
			"--dir", dir,
			"--index", strconv.Itoa(i),
			"--client", e.forClients[i],
			"--peers", strings.Join(e.forMembers, ","),
			"--advertise", strings.Join(relayed, ","))
		if err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for i, member := range members {
		if _, err := member.receive(ctx); err != nil { // the first line of output signals readiness
			return fmt.Errorf("start etcd: %w", err)
		}
		admin, err := b.openEtcd(e.forClients[i])
		if err != nil {
			return err
		}
		e.admins = append(e.admins, admin)
	}
	return nil
}

// electFirst makes the first member the leader.
func (e *etcdCluster) electFirst(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	first, err := e.admins[0].Status(ctx, e.forClients[0])
	if err != nil {
		return err
	}
	// Only the current leader can transfer the leadership.
	return await.Each(e.admins[1:], func(admin *clientv3.Client) error {
		status, err := admin.Status(ctx, admin.Endpoints()[0])
		if err == nil && status.Leader == status.Header.MemberId {
			_, err = admin.MoveLeader(ctx, first.Header.MemberId)
		}
		return err
	})
}

func (c *closers) openEtcd(addr string) (*clientv3.Client, error) {
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{addr}})
	if err == nil {
		c.add(client.Close)
	}
	return client, err
}
