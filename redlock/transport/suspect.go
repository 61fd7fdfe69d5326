package transport

import (
	"context"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

// A firewall that drops one connection has probably dropped all of them. Each dead one would cost a batch its timeout, so the client
// tests them together. It does not simply close them: the master may only be slow, and then new connections are expensive.

const (
	probeTimeouts = 2                     // how many master timeouts an idle connection has to answer
	maxProbeStart = 50 * time.Millisecond // how long the next batch waits for the probes to take the idle connections
)

// suspectConnections follows a timeout of the server that has this lock. Afterwards a batch gets a connection that is new or has answered.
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

// serverWith returns the client for the server that has a lock, or nil if a wrapper hides it. It may wait for the map of a cluster.
func (e *endpoint) serverWith(name string) *redis.Client {
	if cluster, ok := Unwrap(e.client).(*redis.ClusterClient); ok {
		server, _ := cluster.MasterForKey(context.Background(), name)
		return server
	}
	return e.single
}

// probeIdle sends a command on each idle connection, also in the pool for pipelines if the lock uses that. The pool closes the connections
// that do not answer. probeIdle returns when it has taken them all.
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
