package transport

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/internal/checked"
)

// A router picks the queue for each call to a master. Most calls go to the main queue. Those that
// could delay others go to extra queues, which are created on demand.
type router struct {
	// mainQueue is the default queue.
	mainQueue *queue

	// shards maps locks to shards. It is nil unless the master is a cluster.
	shards *shards

	// mu guards extraQueues.
	mu checked.Mutex

	// extraQueues holds the extra queues created so far.
	extraQueues map[queueKey]*queue
}

// A queueKey identifies a group of calls that share a queue. The zero value denotes the main queue.
type queueKey struct {
	// shard identifies a cluster shard. It is "" if the master is not a cluster.
	shard string

	// slow is true for requests with [Request.Slow].
	slow bool

	// look is true for requests with [OpLook].
	look bool
}

// add puts call in the appropriate queue.
func (r *router) add(call Call, now time.Duration) {
	key := queueKey{slow: call.Slow, look: call.Op == OpLook}
	q := r.mainQueue
	if r.shards != nil {
		key.shard = r.shards.route(&call)
	}
	if key != (queueKey{}) {
		q = r.open(key)
	}
	q.add(call, now)
}

// open returns the extra queue for key, creating it if necessary.
func (r *router) open(key queueKey) *queue {
	r.mu.Lock()
	defer r.mu.Unlock()
	if q := r.extraQueues[key]; q != nil {
		return q
	}
	main := r.mainQueue
	q := &queue{index: main.index, clock: main.clock, time: main.time, monitor: main.monitor, failures: main.failures, latency: main.latency}
	q.pacer = pacer{masters: main.pacer.masters, slow: key.slow}
	if key.slow || key.look {
		q.latency = new(atomic.Int64) // keep these round trips from affecting other requests
	}
	master := main.lanes[0].master
	masters := []Master{siblingOf(master)}
	for key.slow && len(masters) < slowLanes(master) {
		masters = append(masters, siblingOf(master))
	}
	q.setLanes(masters...)
	// Cluster nodes come and go, so the map must be bounded. A dropped queue still sends the calls
	// it holds.
	if r.extraQueues == nil || len(r.extraQueues) >= maxSeen {
		r.extraQueues = map[queueKey]*queue{}
	}
	r.extraQueues[key] = q
	return q
}

// all returns the extra queues.
func (r *router) all() []*queue {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Values(r.extraQueues))
}

// slowLanes returns how many [Request.Slow] batches may be in flight to m. They are limited to half
// the pool so that other requests can still get a connection. For a pool of size 1 the result is 0,
// but the queue still sends one batch at a time.
func slowLanes(m Master) int {
	if r, ok := m.(*Redis); ok {
		if size, known := r.poolSizePerServer(); known {
			return min(maxLanes, size/2)
		}
	}
	return maxLanes
}

// siblingOf returns another [Master] for the same server as m. It has its own worker, so its
// batches never wait for m's. If m is not a real server, as in a simulation, the sibling uses m
// itself.
func siblingOf(m Master) Master {
	if r, ok := m.(*Redis); ok {
		sibling := r.newRedis()
		sibling.timeouts = new(timeouts)
		return sibling
	}
	return m
}
