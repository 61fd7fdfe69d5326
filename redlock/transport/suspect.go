package transport

import (
	"context"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

// A firewall that has dropped one connection has probably dropped all of them. Each dead connection
// would cost one batch its timeout, so the client tests all idle connections at once. It does not
// simply close them, because the master may only be slow, and then new connections are expensive.

const (
	// probeTimeouts is how long an idle connection has to answer its test, in master timeouts.
	probeTimeouts = 2

	// maxProbeStart is how long the next batch waits for the tests to take the idle connections out
	// of the pool.
	maxProbeStart = 50 * time.Millisecond
)

// suspectConnections tests the idle connections to the server that has this lock, after a batch has
// missed its timeout there. The next batch then gets a connection that is new, or has passed the
// test.
func (e *endpoint) suspectConnections(name string, timeout time.Duration) {
	e.suspicions.Add(1)
	started := make(chan struct{})
	go func() {
		defer close(started)
		if server := e.serverWith(name); server != nil {
			if _, busy := e.probing.LoadOrStore(server, nil); !busy {
				defer e.probing.Delete(server)
				probeIdle(server, probeTimeouts*timeout, e.lender() == nil)
			}
		}
	}()
	select {
	case <-started:
	case <-time.After(maxProbeStart):
	}
}

// serverWith returns the go-redis client for the server that has a lock, or nil if a wrapper hides
// that client. For a cluster, it may block until go-redis has loaded the map.
func (e *endpoint) serverWith(name string) *redis.Client {
	if e.cluster != nil {
		server, _ := e.cluster.MasterForKey(context.Background(), e.keyOf(name))
		return server
	}
	return e.single
}

// probeIdle sends a command on each idle connection of a client, so that the pool closes the
// connections that do not answer. If pipelines is true, it also tests the separate pool that
// go-redis has for pipelines.
//
// probeIdle does not wait for the replies. It returns when all these connections are out of the
// pool, or after maxProbeStart.
func probeIdle(client *redis.Client, timeout time.Duration, pipelines bool) {
	idle := func() (plain, pipelined uint32) {
		stats := client.PoolStats()
		if pipelines && stats.PipelineStats != nil {
			pipelined = stats.PipelineStats.IdleConns
		}
		return stats.IdleConns, pipelined
	}
	bounded := WithTimeout(client, timeout)
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	taken := make(chan struct{})
	defer close(taken)
	var probes sync.WaitGroup
	plain, pipelined := idle()
	for range plain {
		probes.Go(func() {
			conn := bounded.Conn()
			defer conn.Close()
			conn.Time(ctx)
			<-taken // or the next probe would get this connection again
		})
	}
	for range pipelined {
		probes.Go(func() {
			pipe := bounded.Pipeline()
			pipe.Time(ctx)
			pipe.Exec(ctx)
		})
	}
	go func() {
		probes.Wait()
		cancel()
	}()
	for end := time.Now().Add(maxProbeStart); plain+pipelined > 0 && time.Now().Before(end); plain, pipelined = idle() {
		time.Sleep(time.Millisecond)
	}
}
