package transport

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/checked"
)

// branches has the further queues of one master. They are for requests that would otherwise make others wait, and are made on demand.
type branches struct {
	trunk  *queue  // for all other requests
	shards *shards // nil unless the master is a cluster

	mu    checked.Mutex
	byKey map[branchKey]*queue
}

type branchKey struct {
	shard string
	slow  bool
	look  bool
}

// add puts a call into its queue.
func (b *branches) add(call Call, now time.Duration) {
	key, q := branchKey{slow: call.Slow, look: call.Op == OpLook}, b.trunk
	if b.shards != nil {
		key.shard = b.shards.route(&call)
	}
	if key != (branchKey{}) {
		q = b.open(key)
	}
	q.add(call, now)
}

// open returns the queue with this key.
func (b *branches) open(key branchKey) *queue {
	b.mu.Lock()
	defer b.mu.Unlock()
	if q := b.byKey[key]; q != nil {
		return q
	}
	q := &queue{index: b.trunk.index, clock: b.trunk.clock, time: b.trunk.time, pace: pace{slow: key.slow}, latency: b.trunk.latency}
	if key.slow || key.look {
		q.latency = new(atomic.Int64) // other requests must not adapt to these round trips
	}
	master := b.trunk.lanes[0].master
	masters := []Master{branchOf(master)}
	for key.slow && len(masters) < slowLanes(master) {
		masters = append(masters, branchOf(master))
	}
	q.setLanes(masters...)
	if b.byKey == nil || len(b.byKey) >= maxSeen { // the servers of a cluster come and go; a forgotten queue still sends its calls
		b.byKey = map[branchKey]*queue{}
	}
	b.byKey[key] = q
	return q
}

func (b *branches) all() []*queue {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Collect(maps.Values(b.byKey))
}

// slowLanes returns how many batches of slow requests may be in flight. Half of a pool stays for other requests.
func slowLanes(m Master) int {
	if r, ok := m.(*Redis); ok && r.single != nil {
		return min(maxLanes, poolSize(r.single)/2)
	}
	return maxLanes
}

// branchOf returns a master that leads to the same server as m, and does not wait for the batches of m.
func branchOf(m Master) Master {
	switch m := m.(type) {
	case *Redis:
		branch := m.newRedis()
		branch.timeouts = new(timeouts)
		return branch
	case *observed:
		return Observe(branchOf(m.Master), m.sent, m.replied)
	}
	return m
}
