package transport

import (
	"cmp"
	"context"
	"time"

	"github.com/redis/go-redis/v9"
)

// lender returns the go-redis client if a [worker] can borrow connections from it. It returns nil
// for wrappers and cluster clients, which pick a connection for each command themselves.
func (e *endpoint) lender() *redis.Client {
	client, _ := e.client.(*redis.Client)
	return client
}

// maxConnections returns the total number of connections that the main queue (see [router]) may
// use, one per [lane]: at most half the pool, and no more than the pool keeps idle. It returns 1 if
// the client cannot lend connections. For a pool of size 1 it returns 0, but the queue still gets
// one lane.
func (e *endpoint) maxConnections() int {
	client := e.lender()
	if client == nil {
		return 1
	}
	n := min(maxLanes, poolSize(client)/2)
	if idle := client.Options().MaxIdleConns; idle > 0 {
		n = min(n, idle)
	}
	return n
}

// forLanes returns one [Master] for each connection that the main queue may use concurrently. They
// all talk to r's server, and the first is r itself.
func (r *Redis) forLanes() []Master {
	masters := []Master{r}
	for len(masters) < r.maxConnections() {
		masters = append(masters, r.newRedis())
	}
	return masters
}

// connected implements [pooled]. It reports whether the worker has a connection, or can get an idle
// one without using more than half the pool. It returns false while an abandoned worker, one whose
// batch timed out, is still blocked in go-redis.
func (r *Redis) connected() bool {
	if r.abandoned.Load() > 0 {
		return false // the server is stalled and would block this connection too
	}
	if keepsOne := r.taken.Load() > 0; keepsOne {
		return true
	}
	return r.single.PoolStats().IdleConns > 0 && hasRoom(r.single)
}

// fillPool opens connections in the background when a free lane finds no idle one. It does nothing
// if enough are already being opened, half the pool is in use, or an abandoned worker is still
// blocked. After a failure it tries only once per keepTime, because the server may be at its
// connection limit.
//
// Until a connection is ready, a request may have to wait for an earlier batch and so take two
// round trips.
func (r *Redis) fillPool(wanted, busyLanes int, timeout time.Duration) {
	wanted = min(wanted, r.maxConnections()-busyLanes, room(r.single))
	if r.openingFailed.Load() {
		wanted = min(wanted, 1)
	}
	if r.abandoned.Load() > 0 {
		return
	}
	for range wanted - int(r.opening.Load()) {
		r.opening.Add(1)
		go r.openConnection(handshakeTimeouts * timeout)
	}
}

// openConnection adds an idle connection to the pool. If that fails, it waits for keepTime or until
// Close before returning, so that fillPool keeps counting the attempt as in progress.
func (r *Redis) openConnection(timeout time.Duration) {
	defer r.opening.Add(-1)
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	failed := noConnection(WithTimeout(r.single, timeout).Time(ctx).Err())
	r.openingFailed.Store(failed)
	if failed {
		select {
		case <-time.After(keepTime):
		case <-r.closed:
		}
	}
}

// room returns how many more connections this package may take before half the pool is in use. The
// other half is left for the application.
func room(client *redis.Client) int { return roomIn(client, client.PoolStats()) }

// roomIn is like room but uses the given statistics.
func roomIn(client *redis.Client, stats *redis.PoolStats) int {
	return poolSize(client)/2 - (int(stats.TotalConns) - int(stats.IdleConns) + int(stats.PendingRequests))
}

// hasRoom reports whether less than half of the client's pool is in use.
func hasRoom(client *redis.Client) bool { return room(client) > 0 }

// poolSize returns the maximum number of connections that the client's pool lends at once.
func poolSize(client *redis.Client) int {
	o := client.Options()
	if o.MaxActiveConns > 0 {
		return min(o.PoolSize, o.MaxActiveConns)
	}
	return o.PoolSize
}

// poolSizePerServer returns how many connections the client may open to a single server. The size
// is unknown if a wrapper hides the client.
func (e *endpoint) poolSizePerServer() (size int, known bool) {
	switch client := Unwrap(e.client).(type) {
	case *redis.Client:
		return poolSize(client), true
	case *redis.ClusterClient:
		o := client.Options()
		return min(o.PoolSize, cmp.Or(max(o.MaxActiveConns, 0), o.PoolSize)), true
	}
	return 0, false
}

// poolExhausted reports whether all connections are in use.
func poolExhausted(client *redis.Client) bool {
	stats := client.PoolStats()
	return stats.IdleConns == 0 && int(stats.TotalConns) >= poolSize(client)
}
