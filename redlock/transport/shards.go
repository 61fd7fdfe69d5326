package transport

import (
	"context"
	"hash/crc32"
	"strconv"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/redlock/internal/checked"
)

// guessedShards is over how many queues the locks are spread until go-redis knows the shards.
const guessedShards = 64

// shards names the shard of each lock in a cluster. Each shard has its own queue, so a silent one delays only its own locks. The name only
// chooses the queue: go-redis finds the server by itself.
//
// A silent shard can still delay the first command of a new go-redis client, because go-redis first
// asks a random shard, possibly the silent one, for the table of commands.
type shards struct {
	addressFor func(name string) (string, error) // asks go-redis for the server of a lock

	loading atomic.Bool
	loaded  atomic.Bool // go-redis has the map of the cluster, and answers without a request

	mu      checked.Mutex
	pending map[string]*pendingLock // by name
}

// A pendingLock has calls without a reply. Its next calls follow these even if the lock has moved, so that they keep their order.
type pendingLock struct {
	shard string
	calls int
}

// shardsOf returns nil unless a master is a cluster.
func shardsOf(m Master) *shards {
	if r, ok := m.(*Redis); ok && r.refusal == nil {
		if cluster, ok := Unwrap(r.client).(*redis.ClusterClient); ok {
			addressFor := func(name string) (string, error) {
				server, err := cluster.MasterForKey(context.Background(), name)
				if err != nil {
					return "", err
				}
				return server.Options().Addr, nil
			}
			return &shards{addressFor: addressFor, pending: map[string]*pendingLock{}}
		}
	}
	return nil
}

// route returns the shard for a call, which the caller must add to a queue.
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

// find returns the address of a lock's server, or a guess. It does not block.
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

type routedCall struct {
	Receiver
	shards *shards
	name   string
}

func (c *routedCall) Receive(master int, reply Reply) {
	s := c.shards
	s.mu.Lock()
	if s.pending[c.name].calls--; s.pending[c.name].calls == 0 {
		delete(s.pending, c.name)
	}
	s.mu.Unlock()
	c.Receiver.Receive(master, reply)
}

// lookForFailover makes a cluster client load its map again, in the background. After a timeout, go-redis would do so only once a minute.
func (e *endpoint) lookForFailover() {
	if cluster, ok := Unwrap(e.client).(*redis.ClusterClient); ok {
		cluster.ReloadState(context.Background())
	}
}
