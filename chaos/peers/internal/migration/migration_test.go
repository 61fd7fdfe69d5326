// Package migration tests the examples in docs/guide/migrating.md against a real server. The tests
// in ./docs check that the page matches the "before" and "after" code here.
package migration

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/bsm/redislock"
	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
)

// A handler does work under an item's lock. before uses redsync, and after uses quorumlock.
type handler func(ctx context.Context, rdb *redis.Client, item string, work func(context.Context) error) error

func before(ctx context.Context, rdb *redis.Client, item string, work func(context.Context) error) error {
	locks := redsync.New(goredis.NewPool(rdb))

	mutex := locks.NewMutex("item:" + item)
	if err := mutex.LockContext(ctx); err != nil {
		return err
	}
	defer mutex.Unlock()
	return work(ctx)
}

func after(ctx context.Context, rdb *redis.Client, item string, work func(context.Context) error) error {
	// Create one client when the service starts, with one go-redis client for each server.
	locks, err := redlock.New([]redis.UniversalClient{rdb},
		redlock.WithTTL(8*time.Second),            // redsync's default expiry
		redlock.WithMaxWait(500*time.Millisecond), // for requests with a deadline of 1 s
		redlock.WithOtherLibraries(),              // until no old instance is left
	)
	if err != nil {
		return err
	}
	defer locks.Close() // before rdb.Close

	return locks.Do(ctx, "item:"+item, func(ctx context.Context, _ *redlock.Lock) error {
		return work(ctx)
	})
}

// A migration must not change how the handler behaves, so both versions have to pass the same checks.
func TestHandlerKeepsItsBoundsAndExcludesAllLibraries(t *testing.T) {
	tests := []struct {
		name   string
		handle handler
	}{
		{name: "before", handle: before},
		{name: "after", handle: after},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			rdb := startServer(t)

			checkWorkIsLockedAndCancelable(t, rdb, tt.handle)
			checkGivesUpOnAHeldLock(t, rdb, tt.handle)
		})
	}
}

// checkWorkIsLockedAndCancelable checks that the work runs under the lock, has a deadline, and is
// canceled along with its request.
func checkWorkIsLockedAndCancelable(t *testing.T, rdb *redis.Client, handle handler) {
	ctx := testenv.Bounded(t)
	request, endRequest := context.WithTimeout(ctx, time.Hour)
	defer endRequest()

	err := handle(request, rdb, "mug", func(work context.Context) error {
		checkHeld(t, rdb, "item:mug")
		if _, ok := work.Deadline(); !ok {
			t.Error("the work has no deadline")
		}
		endRequest()
		<-work.Done()
		return context.Cause(work)
	})
	testenv.ErrorIs(t, err, context.Canceled)
}

// checkGivesUpOnAHeldLock checks that the handler does not wait forever for another library's lock.
func checkGivesUpOnAHeldLock(t *testing.T, rdb *redis.Client, handle handler) {
	ctx := testenv.Bounded(t)
	_, err := redislock.Obtain(ctx, rdb, "item:box", time.Hour, nil)
	testenv.NoError(t, err)

	err = handle(ctx, rdb, "box", func(context.Context) error { return nil })

	if err == nil {
		t.Error("got no error for a held lock, want one")
	}
	if ctx.Err() != nil {
		t.Error("the handler waited until the test timed out, want it to give up by itself")
	}
}

func TestCallsReturnTheDocumentedErrors(t *testing.T) {
	t.Parallel()
	rdb, ctx := startServer(t), testenv.Bounded(t)
	locks := newClient(t, rdb)

	// A held lock can be extended, and excludes another client.
	released := mustAcquire(ctx, t, locks, "item:released")
	testenv.NoError(t, released.Extend(ctx))
	_, err := newClient(t, rdb).Acquire(ctx, "item:released", redlock.WithMaxWait(10*time.Millisecond))
	testenv.ErrorIs(t, err, redlock.ErrHeld)

	// A lock can be released only once, and leaves its token counter behind.
	testenv.NoError(t, released.Release(ctx))
	testenv.ErrorIs(t, released.Release(ctx), redlock.ErrReleased)
	left := rdb.PTTL(ctx, "{item:released}:fence").Val()
	if left < 5*time.Minute || left > 11*time.Minute {
		t.Errorf("the counter's TTL: got %v, want about ten minutes", left)
	}

	// Both locks lose their keys, and another library then acquires one of them. A key that is
	// merely gone gives ErrExpired, whereas another holder's key gives ErrLost.
	expired, lost := mustAcquire(ctx, t, locks, "item:expired"), mustAcquire(ctx, t, locks, "item:lost")
	testenv.NoError(t, rdb.Del(ctx, "item:expired", "item:lost").Err())
	_, err = redislock.Obtain(ctx, rdb, "item:lost", time.Minute, nil)
	testenv.NoError(t, err)
	testenv.ErrorIs(t, expired.Extend(ctx), redlock.ErrExpired)
	testenv.ErrorIs(t, lost.Release(ctx), redlock.ErrLost)
}

// The client from startServer is limited to the page's ACL permissions, so each of these calls would
// fail if the page omitted a command that it needs.
func TestDocumentedPermissionsAllowStartStatusAndRevoke(t *testing.T) {
	t.Parallel()
	rdb, ctx := startServer(t), testenv.Bounded(t)
	other := newClient(t, rdb)
	testenv.NoError(t, other.Start(ctx))
	l, err := newClient(t, rdb).Acquire(ctx, "item:mug")
	testenv.NoError(t, err)

	status, err := other.Status(ctx, "item:mug")
	testenv.NoError(t, err)
	if len(status.Holders) != 1 {
		t.Fatalf("got the holders %v, want one", status.Holders)
	}
	if got, want := status.Holders[0].Token, l.Token(); got != want {
		t.Fatalf("the holder's token: got %d, want %d", got, want)
	}

	status.Holders[0].Finished = true // so that Revoke frees the lock before its lease expires
	testenv.NoError(t, other.Revoke(ctx, status.Holders))
	_, err = other.TryAcquire(ctx, "item:mug")
	testenv.NoError(t, err)
}

// startServer starts a server, and returns a client with the ACL permissions that the old libraries
// need, plus those that the page adds.
func startServer(t *testing.T) *redis.Client {
	t.Helper()
	testenv.RedisServer(t)
	page := testenv.ReadPage(t, "../../../../docs/guide/migrating.md")
	master := masterstest.Start(t, masters.Config{Kind: masters.Process, N: 1, Dir: t.TempDir()})[0]
	for _, command := range []string{
		"ACL SETUSER app reset resetchannels on >secret ~item:* " +
			"+set +setnx +msetnx +get +getrange +del +pexpire +pttl +eval +evalsha",
		page.Find(`ACL SETUSER app .*`),
	} {
		masterstest.Do(t, master.Client(), masterstest.Words(command)...)
	}

	rdb := redis.NewClient(&redis.Options{Addr: master.Addr(), Username: "app", Password: "secret"})
	t.Cleanup(func() { rdb.Close() })
	return rdb
}

// newClient returns a lock client with timeouts that a busy machine does not reach.
func newClient(t *testing.T, rdb *redis.Client) *redlock.Client {
	t.Helper()
	locks, err := redlock.New([]redis.UniversalClient{rdb},
		redlock.WithTTL(time.Minute), redlock.WithMasterTimeout(10*time.Second))
	testenv.NoError(t, err)
	t.Cleanup(func() { locks.Close() })
	return locks
}

func mustAcquire(ctx context.Context, t *testing.T, locks *redlock.Client, name string) *redlock.Lock {
	t.Helper()
	l, err := locks.Acquire(ctx, name)
	testenv.NoError(t, err)
	return l
}

// checkHeld checks that each of the three libraries reports the lock as held.
func checkHeld(t *testing.T, rdb *redis.Client, name string) {
	t.Helper()
	ctx := testenv.Bounded(t)

	_, err := newClient(t, rdb).TryAcquire(ctx, name)
	testenv.ErrorIs(t, err, redlock.ErrHeld)

	_, err = redislock.Obtain(ctx, rdb, name, time.Minute, nil)
	testenv.ErrorIs(t, err, redislock.ErrNotObtained)

	err = redsync.New(goredis.NewPool(rdb)).NewMutex(name, redsync.WithExpiry(time.Minute)).TryLockContext(ctx)
	if _, taken := errors.AsType[*redsync.ErrTaken](err); !taken {
		t.Errorf("redsync: got error %v, want ErrTaken", err)
	}
}
