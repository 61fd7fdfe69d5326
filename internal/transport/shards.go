package transport

import (
	"context"
	"errors"
	"hash/crc32"
	"strconv"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/checked"
)

// guessedShards is the number of queues that locks are spread over until go-redis has loaded the
// cluster's slot map.
const guessedShards = 64

// shards maps locks to cluster shards. Each shard has its own queue, so an unresponsive shard
// delays only its own locks. The mapping affects only the choice of queue; go-redis still routes
// each command itself.
//
// An unresponsive shard can nevertheless delay a new go-redis client's first command, because
// go-redis begins by fetching the command table from a random shard.
type shards struct {
	// addressFor asks go-redis for the address of a lock's server. It may block until the slot map
	// is loaded.
	addressFor func(name string) (string, error)

	// loading is true while the slot map is being loaded, and stays true if that succeeds.
	loading atomic.Bool

	// loaded is true once the slot map is available and addressFor no longer blocks.
	loaded atomic.Bool

	// mu guards pending.
	mu checked.Mutex

	// pending tracks the locks with outstanding calls, by name.
	pending map[string]*pendingLock
}

// A pendingLock is a lock with outstanding calls. To preserve ordering, further calls for the lock
// use the same queue even if the lock has moved to another shard.
type pendingLock struct {
	// shard identifies the queue that the calls went to.
	shard string

	// calls is the number of outstanding calls.
	calls int
}

// shardsOf returns a shard mapping for m, or nil if m is not a cluster.
func shardsOf(m Master) *shards {
	r, ok := m.(*Redis)
	if !ok || r.refusal != nil || r.cluster == nil {
		return nil
	}
	addressFor := func(name string) (string, error) {
		server, err := r.cluster.MasterForKey(context.Background(), r.keyOf(name))
		if err != nil {
			return "", err
		}
		return server.Options().Addr, nil
	}
	return &shards{addressFor: addressFor, pending: map[string]*pendingLock{}}
}

// route returns the shard for call. The caller must then add the call to that shard's queue. Until
// the call is answered, later calls for the same lock are pinned to the same shard so that they
// stay in order. [Request.Slow] calls are exempt because they may be reordered.
func (s *shards) route(call *Call) string {
	shard := s.find(call.Name)
	if call.Slow {
		return shard
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	lock := s.pending[call.Name]
	if lock == nil {
		lock = &pendingLock{shard: shard}
		s.pending[call.Name] = lock
	}
	lock.calls++
	call.receiver = &routedCall{call.receiver, s, call.Name}
	return lock.shard
}

// find returns the queue name for a lock: the address of its server or, if go-redis cannot supply
// that, a hash of the lock name. It never blocks: if the slot map is not available yet, it starts
// loading the map in the background.
func (s *shards) find(name string) string {
	if s.loaded.Load() {
		if address, err := s.addressFor(name); err == nil {
			return address
		}
	} else if !s.loading.Swap(true) {
		go func() {
			_, err := s.addressFor(name)
			s.loaded.Store(err == nil)
			s.loading.Store(err == nil)
		}()
	}
	return strconv.Itoa(int(crc32.ChecksumIEEE([]byte(name)) % guessedShards))
}

// A routedCall wraps a call's receiver in order to update shards.pending when the reply arrives.
type routedCall struct {
	Receiver
	shards *shards
	name   string
}

func (c *routedCall) Receive(master int, reply Reply) {
	s := c.shards
	s.mu.Lock()
	s.pending[c.name].calls--
	if s.pending[c.name].calls == 0 {
		delete(s.pending, c.name)
	}
	s.mu.Unlock()
	c.Receiver.Receive(master, reply)
}

// lookForFailover makes a cluster client reload its slot map in the background. go-redis does not
// do so when our commands time out or fail to connect, so it could otherwise take a minute to
// notice a failover. Frequent calls are cheap, because go-redis runs one reload at a time and waits
// 200 ms after a successful one.
func (e *endpoint) lookForFailover() {
	if e.cluster != nil {
		e.cluster.ReloadState(context.Background())
	}
}

// failedShard returns an error if the slot map marks the master of any of the locks in parts as
// failed. Such calls must not reach go-redis, which would reload the map several times, without the
// rate limit that lookForFailover gets, before refusing them all.
//
// Hooks may move a key to another shard, so all calls are let through until noteRefusal has
// confirmed that keyOf predicts keys correctly.
func (w *worker) failedShard(parts [][]Call) error {
	if w.cluster == nil || !w.keysConfirmed.Load() {
		return nil
	}
	for _, part := range parts {
		switch _, err := w.cluster.MasterForKey(w.ctx, w.keyOf(part[0].Name)); {
		case errors.Is(err, redis.ErrClusterTopologyUnhealthy):
			return err
		case err != nil: // go-redis has no map yet
			return nil
		}
	}
	return nil
}

// noteRefusal checks keyOf against a script call that go-redis refused because of a failed shard.
// Such a call is known to have gone through every hook, unlike one rejected by, say, a circuit
// breaker.
func (e *endpoint) noteRefusal(key any, cmd *redis.Cmd) {
	if errors.Is(cmd.Err(), redis.ErrClusterTopologyUnhealthy) {
		e.keysConfirmed.Store(cmd.Args()[3] == e.keyOf(key.(string)))
	}
}
