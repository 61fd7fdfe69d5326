package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/proxy"
	"github.com/quorumlock/quorumlock/internal/child"
)

// fleet is the redis-servers of a comparison. Each master has a client that no contender uses.
type fleet struct {
	masters []*masters.Master
	stopped map[*masters.Master]bool
	dir     string
	closers // the masters, and the proxies and clients of the contenders
}

func startFleet(ctx context.Context, n int) (*fleet, error) {
	dir, err := child.TempDir()
	if err != nil {
		return nil, err
	}
	all, err := masters.Start(ctx, masters.Config{Kind: masters.ProcessForBenchmarks, N: n, Dir: dir})
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	f := &fleet{masters: all, stopped: map[*masters.Master]bool{}, dir: dir}
	for _, m := range all {
		f.closers = append(f.closers, m)
	}
	return f, nil
}

func (f *fleet) addrs() (addrs []string) {
	for _, m := range f.masters {
		addrs = append(addrs, m.Addr())
	}
	return addrs
}

// stop pauses a master: its connections stay open, and it does not reply.
func (f *fleet) stop(ctx context.Context, m *masters.Master) error {
	f.stopped[m] = true
	_, err := m.Pause(ctx)
	return err
}

// resume returns when the master replies again.
func (f *fleet) resume(ctx context.Context, m *masters.Master) error {
	delete(f.stopped, m)
	return m.Resume(ctx)
}

// running returns a client for each master that is not stopped.
func (f *fleet) running() (clients []*redis.Client) {
	for _, m := range f.masters {
		if !f.stopped[m] {
			clients = append(clients, m.Client())
		}
	}
	return clients
}

// cpuTime returns the CPU time that all masters have used. A stopped master uses none, and cannot be asked. Unlike /proc, INFO
// has microseconds.
func (f *fleet) cpuTime(ctx context.Context) (total time.Duration, err error) {
	for _, client := range f.running() {
		cpu, err := client.InfoMap(ctx, "cpu").Result()
		if err != nil {
			return 0, err
		}
		for _, field := range []string{"used_cpu_user", "used_cpu_sys"} {
			used, err := time.ParseDuration(cpu["CPU"][field] + "s")
			if err != nil {
				return 0, fmt.Errorf("INFO cpu: %s: %w", field, err)
			}
			total += used
		}
	}
	return total, nil
}

func (f *fleet) close() error { return errors.Join(f.closers.close(), os.RemoveAll(f.dir)) }

// delay starts a proxy for each master, and returns the proxies' addresses. Bytes arrive late by oneWay in each direction.
func (f *fleet) delay(oneWay time.Duration) (delayed []string, err error) {
	for _, m := range f.masters {
		p, err := proxy.New(m.Addr())
		if err != nil {
			return nil, err
		}
		p.Delay(proxy.Requests, oneWay)
		p.Delay(proxy.Replies, oneWay)
		f.closers, delayed = append(f.closers, p), append(delayed, p.Addr())
	}
	return delayed, nil
}

// closers are closed together, the last one first.
type closers []io.Closer

// open returns a client for each address. All contenders use the same options.
func (c *closers) open(addrs []string) (clients []redis.UniversalClient) {
	for _, addr := range addrs {
		client := redis.NewClient(&redis.Options{Addr: addr, PoolSize: 200})
		*c, clients = append(*c, client), append(clients, client)
	}
	return clients
}

func (c closers) close() (err error) {
	for _, closer := range slices.Backward(c) {
		err = errors.Join(err, closer.Close())
	}
	return err
}
