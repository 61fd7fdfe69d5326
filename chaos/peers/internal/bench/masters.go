package bench

import (
	"context"
	"errors"
	"os"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/servers/child"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
)

// A fleet is a set of Redis servers used in a benchmark. Each master has its own client, which no
// contender uses.
type fleet []*masters.Master

const fleetSize = 5

func (f fleet) addrs() (addrs []string) {
	for _, m := range f {
		addrs = append(addrs, m.Addr())
	}
	return addrs
}

// closers owns the servers, clients and folders created by its methods, and closes them in reverse
// order.
type closers []func() error

func (c *closers) add(closer func() error) { *c = append(*c, closer) }

func (c *closers) close() (err error) {
	for _, closer := range slices.Backward(*c) {
		err = errors.Join(err, closer())
	}
	return err
}

func (c *closers) tempDir() (string, error) {
	dir, err := child.TempDir()
	if err == nil {
		c.add(func() error { return os.RemoveAll(dir) })
	}
	return dir, err
}

func (c *closers) startFleet(ctx context.Context, p masters.Persistence) (fleet, error) {
	dir, err := c.tempDir()
	if err != nil {
		return nil, err
	}
	all, err := masters.Start(ctx, masters.Config{
		Kind:        masters.ProcessForBenchmarks,
		N:           fleetSize,
		Persistence: p,
		Dir:         dir,
	})
	for _, m := range all {
		c.add(m.Close)
	}
	return all, err
}

// open returns a client for each address. All contenders based on go-redis use these options, which
// allow one connection per caller.
func (c *closers) open(addrs []string) (clients []redis.UniversalClient) {
	for _, addr := range addrs {
		client := redis.NewClient(&redis.Options{Addr: addr, PoolSize: 200})
		c.add(client.Close)
		clients = append(clients, client)
	}
	return clients
}
