package transport

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Each shard has its own queue. If a lock changed queues while a call is pending, a later call could
// overtake that one.
func TestRouteKeepsALockOnItsShardWhileCallsArePending(t *testing.T) {
	address := "old"
	s := &shards{addressFor: func(string) (string, error) { return address, nil }, pending: map[string]*pendingLock{}}
	s.loaded.Store(true)
	route := func() (shard string, reply func()) {
		call := Call{Request: &Request{Name: "lock"}, receiver: receiverFunc(func(Reply) {})}
		return s.route(&call), func() { call.receiver.Receive(0, Reply{Status: Done}) }
	}

	shard, replyToFirst := route()
	assert.Equal(t, "old", shard)

	address = "new"
	shard, replyToSecond := route()
	assert.Equal(t, "old", shard, "while the first call is pending")

	replyToFirst()
	shard, replyToThird := route()
	assert.Equal(t, "old", shard, "while the second call is pending")

	replyToSecond()
	replyToThird()
	shard, replyToLast := route()
	assert.Equal(t, "new", shard, "once no call is pending")

	replyToLast()
	assert.Empty(t, s.pending)
}

// find must not block, so it returns a hash of the lock name while it loads the map in the background.
func TestFindGuessesAShardUntilTheClusterMapIsLoaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failure := errors.New("no map")
		s := &shards{addressFor: func(string) (string, error) { return "shard", failure }}
		assertGuess := func(shard string) {
			t.Helper()
			guess, err := strconv.Atoi(shard)
			assert.NoError(t, err, "a guess is a number")
			assert.Less(t, guess, guessedShards)
		}

		assertGuess(s.find("lock"))
		synctest.Wait()
		assert.False(t, s.loaded.Load(), "after a failed load")

		failure = nil
		assertGuess(s.find("lock"))
		synctest.Wait()
		assert.True(t, s.loaded.Load(), "after a successful load")

		assert.Equal(t, "shard", s.find("lock"))
	})
}

// The lock "b" hashes to slot 3300, on the first shard. An application's hook rewrites its key to
// "{a}:b", which hashes to slot 15495, on the second.
func TestShardLookupsUseAHooksKeyPrefix(t *testing.T) {
	const first, second = "127.0.0.1:1", "127.0.0.1:2"
	slots := func(context.Context) ([]redis.ClusterSlot, error) {
		return []redis.ClusterSlot{
			{Start: 0, End: 8191, Nodes: []redis.ClusterNode{{Addr: first}}},
			{Start: 8192, End: 16383, Nodes: []redis.ClusterNode{{Addr: second}}},
		}, nil
	}
	options := &redis.ClusterOptions{Dialer: neverDial, ClusterSlots: slots}
	r := NewRedis(closeOnCleanup(t, redis.NewClusterClient(options)), 1)
	r.notePrefix("b", "{a}:b")

	address, err := shardsOf(r).addressFor("b")

	require.NoError(t, err)
	assert.Equal(t, second, address, "the shard whose queue the lock uses")
	assert.Equal(t, second, r.serverWith("b").Options().Addr, "the shard that is probed after a timeout")
}
