package transport

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/checked"
)

// A router chooses the queue for each call to one master. Most calls take the main queue. Calls
// that could make others wait get extra queues, which the router creates on demand.
type router struct {
	// mainQueue takes every call that needs no extra queue.
	mainQueue *queue

	// shards finds the shard of each lock. It is nil unless the master is a cluster.
	shards *shards

	// mu guards extraQueues.
	mu checked.Mutex

	// extraQueues has the queues that the router has created so far.
	extraQueues map[queueKey]*queue
}

// A queueKey says which calls share a queue. The zero value stands for the main queue.
type queueKey struct {
	// shard names a shard of a cluster. It is "" if the master is not a cluster.
	shard string

	// slow is true for requests with [Request.Slow].
	slow bool

	// look is true for requests with [OpLook].
	look bool
}

// add puts a call into its queue.
func (r *router) add(call Call, now time.Duration) {
	key, q := queueKey{slow: call.Slow, look: call.Op == OpLook}, r.mainQueue
	if r.shards != nil {
		key.shard = r.shards.route(&call)
	}
	if key != (queueKey{}) {
		q = r.open(key)
	}
	q.add(call, now)
}

// open returns the extra queue with this key, and creates it if necessary.
func (r *router) open(key queueKey) *queue {
	r.mu.Lock()
	defer r.mu.Unlock()
	if q := r.extraQueues[key]; q != nil {
		return q
	}
	main := r.mainQueue
	q := &queue{index: main.index, clock: main.clock, time: main.time, latency: main.latency}
	q.pacer = pacer{masters: main.pacer.masters, slow: key.slow}
	if key.slow || key.look {
		q.latency = new(atomic.Int64) // other requests must not adapt to these round trips
	}
	master := main.lanes[0].master
	masters := []Master{siblingOf(master)}
	for key.slow && len(masters) < slowLanes(master) {
		masters = append(masters, siblingOf(master))
	}
	q.setLanes(masters...)
	// The servers of a cluster come and go, so the map needs a bound. A queue that is dropped from
	// the map still sends its calls.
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

// slowLanes returns how many batches of requests with [Request.Slow] may be in flight to a master.
// They get at most half of a pool, so that other requests still find a connection. For a pool of
// one connection the result is 0, but the queue then still sends one batch at a time.
func slowLanes(m Master) int {
	if r, ok := m.(*Redis); ok {
		if size, known := r.poolSizePerServer(); known {
			return min(maxLanes, size/2)
		}
	}
	return maxLanes
}

// siblingOf returns another [Master] for the same server as m. The new master has a worker of its
// own, so its batches do not wait for those of m. If m is not a real server, as in a simulation,
// the sibling uses m itself.
func siblingOf(m Master) Master {
	switch m := m.(type) {
	case *Redis:
		sibling := m.newRedis()
		sibling.timeouts = new(timeouts)
		return sibling
	case *observed:
		return Observe(siblingOf(m.Master), m.sent, m.replied)
	}
	return m
}
