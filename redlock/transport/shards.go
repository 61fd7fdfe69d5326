package transport

import (
	"context"
	"errors"
	"hash/crc32"
	"strconv"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/redlock/internal/checked"
)

// guessedShards is the number of queues over which the locks are spread while go-redis has no map
// of the cluster.
const guessedShards = 64

// shards finds the shard of each lock in a cluster. Each shard has its own queue, so a silent shard
// delays only its own locks. The result only chooses the queue, because go-redis finds the server
// for a command by itself.
//
// A silent shard can still delay the first command of a new go-redis client, because go-redis first
// asks a random shard, possibly the silent one, for the table of commands.
type shards struct {
	// addressFor asks go-redis for the address of a lock's server. It may block until go-redis has
	// the map of the cluster.
	addressFor func(name string) (string, error)

	// loading is true while a goroutine loads the map, and stays true if the goroutine succeeds.
	loading atomic.Bool

	// loaded is true once go-redis has the map, so that addressFor no longer blocks.
	loaded atomic.Bool

	// mu guards pending.
	mu checked.Mutex

	// pending has the locks whose calls still await replies, by name.
	pending map[string]*pendingLock
}

// A pendingLock is a lock with calls that have no reply yet. Further calls for the lock take the
// same queue even if the lock has moved to another shard, so that all its calls keep their order.
type pendingLock struct {
	// shard names the queue that the calls have taken.
	shard string

	// calls counts the calls without a reply.
	calls int
}

// shardsOf returns the shards of a master that is a cluster, and nil for any other master.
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

// route returns the shard whose queue a call must take, and the caller must then add the call to
// that queue. Until the call has its reply, route gives later calls for the same lock the same
// shard, so that they keep their order. Slow calls need no order, and are exempt.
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

// find returns the name of the queue for a lock, which is usually the address of the lock's server.
// It never blocks. While go-redis has no map of the cluster, find starts to load the map in the
// background, and returns a number computed from the lock's name.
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

// A routedCall wraps the receiver of a call, in order to count the call as answered when its reply
// arrives.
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

// lookForFailover makes a cluster client reload its slot map in the background. go-redis does not do
// that after a timeout or a failed connection of our commands, so it could take a minute to notice a
// failover. It runs one reload at a time and pauses for 200 ms after a success, so frequent calls are cheap.
func (e *endpoint) lookForFailover() {
	if e.cluster != nil {
		e.cluster.ReloadState(context.Background())
	}
}

// failedShard returns an error if the slot map marks the master of one of these locks as failed. The
// calls must not reach go-redis then, because it would reload the map several times before it
// refuses them all, and without the pause of lookForFailover.
//
// A hook may move a key to another shard, so failedShard lets all calls pass until noteRefusal has
// confirmed that keyOf predicts the keys.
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

// noteRefusal checks keyOf against a script call that go-redis has refused because of a failed
// shard. Such a call has passed all hooks, unlike one that a circuit breaker rejected, for example.
func (e *endpoint) noteRefusal(key any, cmd *redis.Cmd) {
	if errors.Is(cmd.Err(), redis.ErrClusterTopologyUnhealthy) {
		e.keysConfirmed.Store(cmd.Args()[3] == e.keyOf(key.(string)))
	}
}
