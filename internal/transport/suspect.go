package transport

import (
	"context"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

// A firewall that dropped one connection has probably dropped them all. Each dead connection would
// make another batch time out, so the client probes all idle connections at once. It does not
// simply close them, because the master may just be slow, in which case new connections are
// expensive.

const (
	// probeTimeouts is the timeout for a probe, as a multiple of the master timeout.
	probeTimeouts = 2

	// maxProbeStart is how long the next batch waits for the probes to take the idle connections
	// out of the pool.
	maxProbeStart = 50 * time.Millisecond
)

// suspectConnections probes the idle connections to the named lock's server after a batch timed out
// there. The next batch then normally gets a connection that is either new or has passed the probe.
// Nothing is probed if a wrapper hides the client or another probe of that server is just starting.
func (e *endpoint) suspectConnections(name string, timeout time.Duration) {
	e.probeEpoch.Add(1)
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

// serverWith returns the go-redis client for the server that stores the named lock, or nil if a
// wrapper hides it. For a cluster, it may block until the slot map is loaded.
func (e *endpoint) serverWith(name string) *redis.Client {
	if e.cluster != nil {
		server, _ := e.cluster.MasterForKey(context.Background(), e.keyOf(name))
		return server
	}
	return e.single
}

// probeIdle sends a command on each of client's idle connections, so that the pool closes those
// that do not respond. If pipelines is true, it also probes go-redis's separate pipeline pool.
//
// It does not wait for the replies, but returns once all the connections have been taken from the
// pool or maxProbeStart has elapsed.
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
			<-taken // hold the connection so that another probe does not reuse it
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
	end := time.Now().Add(maxProbeStart)
	for plain+pipelined > 0 && time.Now().Before(end) {
		time.Sleep(time.Millisecond)
		plain, pipelined = idle()
	}
}
