package transport

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/checked"
)

// A Redis is a [Master] backed by a real server. It uses a go-redis client's connection pool but
// never modifies the client.
type Redis struct {
	// endpoint is shared with the other Redis values for the same server, one per [lane].
	*endpoint

	// wake notifies an idle [worker] that a queue was added to ready.
	wake chan struct{}

	// taken counts the connections that this master's workers have borrowed from the pool.
	taken atomic.Int32

	// ready holds the queues waiting for the worker. It is guarded by endpoint.mu.
	ready []Queue

	// stopped is closed when the worker exits without a successor, and is nil while there is no
	// worker. It is guarded by endpoint.mu.
	stopped chan struct{}

	// timeouts is shared with the other lanes of the main queue. Each lane of an extra queue (see
	// [router]) has its own.
	*timeouts
}

// timeouts tracks timed-out batches on behalf of a queue's workers.
type timeouts struct {
	// abandoned counts the workers that timed out and are still blocked in go-redis.
	abandoned atomic.Int32

	// probed is set when the idle connections are probed and cleared when the server next answers a
	// batch. It suppresses further probes, which would tie up the idle connections and force
	// batches to open new ones, only to time out during the handshake.
	probed atomic.Bool
}

// An endpoint holds a master's go-redis client and the state shared by all lanes to that master.
type endpoint struct {
	// name identifies the master in messages. It is the address, if known.
	name string

	// client is the application's go-redis client, which may be a wrapper.
	client redis.UniversalClient

	// single is the unwrapped client if it talks to one server at a time. It is nil for clusters
	// and for wrappers that hide their client.
	single *redis.Client

	// cluster is the unwrapped client if it is a cluster client, and nil otherwise.
	cluster *redis.ClusterClient

	// refusal is the result of [CheckClient]. If it is non-nil, every request fails with it.
	refusal error

	// inspection holds the results of inspecting the master.
	inspection inspection

	// dials decides whether the workers redial outside the pool; see redial.go.
	dials dialHistory

	// opening counts the connections that fillPool is opening.
	opening atomic.Int32

	// openingFailed is true if fillPool's last attempt failed.
	openingFailed atomic.Bool

	// probeEpoch counts calls to suspectConnections. A worker discards its connection if the count
	// has changed since its last batch.
	probeEpoch atomic.Int64

	// probing is the set of *redis.Client values on which probeIdle is running.
	probing sync.Map

	// keyPrefix is the string, if any, that application hooks prepend to keys.
	keyPrefix atomic.Value

	// keysConfirmed is true if keyOf predicted the key of the last call that go-redis refused
	// because of a failed shard.
	keysConfirmed atomic.Bool

	// lastTimeout is the master timeout of the most recent batch, ignoring slow ones. Subscriptions
	// derive their timeout from it.
	lastTimeout atomic.Int64

	// closed is closed by [Masters.Close].
	closed chan struct{}

	// closeOnce makes it safe for every lane to close that channel.
	closeOnce sync.Once

	// mu guards the fields below, and the ready and stopped fields of each [Redis].
	mu checked.Mutex

	// server is the server that answered most recently.
	server Server

	// seen lists the servers whose replies do not trigger a resubscription: the current server or,
	// for a cluster, all known ones.
	seen []Server

	// moved is closed and replaced when the subscriptions must reconnect.
	moved chan struct{}
}

// NewRedis returns a Master that sends requests through a go-redis client. It performs no I/O. The
// master is named after its address or, if that is unknown, after number, as in "master 3". If
// [CheckClient] refuses the client, every request fails.
func NewRedis(client redis.UniversalClient, number int) *Redis {
	// This package does its own batching and must control which connection each batch uses.
	if _, ok := client.(*redis.AutoPipeliner); ok {
		client = Unwrap(client)
	}
	e := &endpoint{
		name: fmt.Sprintf("master %d", number), client: client, refusal: CheckClient(client),
		closed: make(chan struct{}), moved: make(chan struct{}),
	}
	e.cluster, _ = Unwrap(client).(*redis.ClusterClient)
	if e.single, _ = Unwrap(client).(*redis.Client); e.single != nil {
		if addr := e.single.Options().Addr; addr == failoverAddr {
			e.name += " (through Sentinel)"
		} else {
			e.name = addr
		}
	}
	return &Redis{endpoint: e, wake: make(chan struct{}, 1), timeouts: new(timeouts)}
}

// newRedis returns another Redis for the same server, with its own worker.
func (r *Redis) newRedis() *Redis {
	return &Redis{endpoint: r.endpoint, wake: make(chan struct{}, 1), timeouts: r.timeouts}
}

// failoverAddr is the placeholder address that go-redis assigns to all failover clients.
const failoverAddr = "FailoverClient"

// Name implements [Master].
func (r *Redis) Name() string { return r.name }

// Client returns the go-redis client used to send requests.
func (r *Redis) Client() redis.UniversalClient { return r.client }

// Serve implements [Master]. It hands q to a background worker, which keeps its goroutine and
// connection for up to a second after the last batch.
func (r *Redis) Serve(q Queue) {
	r.mu.Lock()
	working := r.stopped != nil
	if working {
		r.ready = append(r.ready, q)
	} else {
		r.stopped = make(chan struct{})
	}
	r.mu.Unlock()
	if !working {
		go r.work(q)
		return
	}
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// nextQueue returns the next queue waiting for the worker, or nil if there is none. A worker that
// is about to exit sets last; if no queue is waiting, nextQueue then marks it as stopped so that
// Serve starts a new one.
func (r *Redis) nextQueue(last bool) Queue {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.ready) == 0 {
		if last {
			close(r.stopped)
			r.stopped = nil
		}
		return nil
	}
	q := r.ready[0]
	r.ready = slices.Delete(r.ready, 0, 1)
	return q
}
