//go:build unix

package main

import (
	"context"
	"crypto/rand"
	"slices"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	redsyncredis "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
)

// redsyncExpiry is redsync's default TTL.
const redsyncExpiry = 8 * time.Second

// TestExtendWhileOneMasterHangs verifies the claims in docs/results/comparison.md about a holder
// that extends its lease after one of five masters has stopped.
func TestExtendWhileOneMasterHangs(t *testing.T) {
	testenv.RedisServer(t)

	// Extend waits for all five masters, and sets no time limit. go-redis waits 5 s on the open
	// connection to the hung master, and 5 s more on a new one. The other masters extend their keys
	// at once, but the new lease has expired by the time Extend returns.
	t.Run("redsync loses the lock with the defaults", func(t *testing.T) {
		t.Parallel()
		five := startFive(t, redis.Options{})
		mutex := five.lockRedsyncAndHang(t)

		_, err := mutex.Extend()

		// redsync returns this error only if a quorum has extended the key.
		require.ErrorIs(t, err, redsync.ErrExtendFailed)
		assert.LessOrEqual(t, time.Until(mutex.Until()), time.Duration(0), "the lease must have expired")
	})

	t.Run("redsync keeps the lock with WithFailFast", func(t *testing.T) {
		t.Parallel()
		five := startFive(t, redis.Options{})
		mutex := five.lockRedsyncAndHang(t, redsync.WithFailFast(true))
		oldExpiry := mutex.Until()

		_, err := mutex.Extend()

		require.NoError(t, err)
		assert.Greater(t, mutex.Until(), oldExpiry)
	})

	t.Run("redsync keeps the lock with a deadline", func(t *testing.T) {
		t.Parallel()
		five := startFive(t, redis.Options{ContextTimeoutEnabled: true})
		mutex := five.lockRedsyncAndHang(t)
		oldExpiry := mutex.Until()
		// Half of the lease leaves a busy machine the most time before and after the deadline.
		ctx, cancel := context.WithTimeout(t.Context(), redsyncExpiry/2)
		defer cancel()

		_, err := mutex.ExtendContext(ctx)

		require.NoError(t, err)
		assert.Greater(t, mutex.Until(), oldExpiry)
	})

	t.Run("quorumlock keeps the lock", func(t *testing.T) {
		t.Parallel()
		five := startFive(t, redis.Options{})
		client, err := redlock.New(five.clients, redlock.WithTTL(redsyncExpiry))
		require.NoError(t, err)
		defer client.Close()
		var lock *redlock.Lock
		five.lockAndHang(t, func(name string) (err error) {
			lock, err = client.Acquire(testenv.Bounded(t), name)
			return err
		})
		oldExpiry := lock.Until()

		err = lock.Extend(t.Context())

		require.NoError(t, err)
		assert.Greater(t, lock.Until(), oldExpiry)
	})
}

// fiveMasters holds five redis-server processes, and a go-redis client for each.
type fiveMasters struct {
	masters []*masters.Master
	clients []redis.UniversalClient
}

// startFive starts five masters, and creates their clients with the given options.
func startFive(t *testing.T, options redis.Options) fiveMasters {
	t.Helper()
	all, err := masters.Start(t.Context(), masters.Config{Kind: masters.Process, N: 5, Dir: t.TempDir()})
	require.NoError(t, err)

	five := fiveMasters{masters: all}
	for _, m := range all {
		t.Cleanup(func() { require.NoError(t, m.Close()) })
		own := options
		own.Addr = m.Addr()
		client := redis.NewClient(&own)
		t.Cleanup(func() { client.Close() })
		five.clients = append(five.clients, client)
	}
	return five
}

// lockAndHang takes a lock with acquire, and then stops the first master with SIGSTOP. A grant needs
// only three masters, so lockAndHang tries new names until all five have the key. That check also
// leaves each client with an open connection, as in a running service.
func (f fiveMasters) lockAndHang(t *testing.T, acquire func(name string) error) {
	t.Helper()
	testenv.Eventually(t, "all five masters have the key", func() bool {
		name := rand.Text()
		if err := acquire(name); err != nil {
			return false
		}
		lacksKey := func(c redis.UniversalClient) bool { return c.Exists(t.Context(), name).Val() == 0 }
		return !slices.ContainsFunc(f.clients, lacksKey)
	})
	_, err := f.masters[0].Pause(t.Context())
	require.NoError(t, err)
}

// lockRedsyncAndHang calls lockAndHang for a redsync mutex, and returns that mutex.
func (f fiveMasters) lockRedsyncAndHang(t *testing.T, options ...redsync.Option) (mutex *redsync.Mutex) {
	t.Helper()
	var pools []redsyncredis.Pool
	for _, client := range f.clients {
		pools = append(pools, goredis.NewPool(client))
	}
	f.lockAndHang(t, func(name string) error {
		mutex = redsync.New(pools...).NewMutex(name, options...)
		return mutex.Lock()
	})
	return mutex
}
