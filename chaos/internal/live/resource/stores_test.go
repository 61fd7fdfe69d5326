//go:build long

package resource_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/live/resource"
	"github.com/quorumlock/quorumlock/internal/lockctx"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/servers/masters/proxy"
	"github.com/quorumlock/quorumlock/internal/servers/postgres"
	"github.com/quorumlock/quorumlock/internal/testing/kindstest"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/internal/testing/testnet"
)

// needPostgres skips the test unless PostgreSQL is installed.
func needPostgres(t *testing.T) {
	t.Helper()
	if _, err := postgres.Programs(); err != nil {
		testenv.Missing(t, err.Error())
	}
}

func TestStoresGuardTheirValuesOnEachKind(t *testing.T) {
	t.Run("redis", func(t *testing.T) {
		kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) {
			m := masterstest.Start(t, c)[0]
			stores, err := resource.Redis(m.URL(m.Addr()), "test")
			require.NoError(t, err)

			checkStores(t, stores)

			require.NoError(t, stores.Close())
			assert.Equal(t, "0", masterstest.Do(t, m.Client(), "DBSIZE"), "keys left after Close")
		})
	})

	t.Run("file", func(t *testing.T) {
		stores, err := resource.Files()
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, stores.Close()) })
		checkStores(t, stores)
	})

	t.Run("postgres", func(t *testing.T) {
		needPostgres(t)
		stores, err := resource.StartPostgres(testenv.Bounded(t))
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, stores.Close()) })
		checkStores(t, stores)
	})
}

// checkStores runs the subtests that every kind of store must pass.
func checkStores(t *testing.T, stores resource.Stores) {
	t.Run("like the store in memory", func(t *testing.T) { checkBehavesLikeMemory(t, stores) })
	t.Run("without losing concurrent updates", func(t *testing.T) { checkKeepsConcurrentUpdates(t, stores) })
	t.Run("against a second holder of a token", func(t *testing.T) { checkRefusesASecondHolder(t, stores) })
	t.Run("and refuse an unknown guard", func(t *testing.T) { checkRefusesAnUnknownGuard(t, stores) })
}

// checkBehavesLikeMemory applies random operations to a store and to its model, the in-memory store
// that package chaos tests. Both must return the same values and errors.
func checkBehavesLikeMemory(t *testing.T, stores resource.Stores) {
	for _, guard := range chaos.AllGuards() {
		refused := 0
		rapid.Check(t, func(rt *rapid.T) {
			start := rapid.IntRange(0, 3).Draw(rt, "value")
			model := chaos.NewMemory(guard, start)
			store, err := stores.New(testenv.Bounded(t), guard, start)
			require.NoError(rt, err)

			operations := rapid.IntRange(1, 12).Draw(rt, "operations")
			for range operations {
				err := compareRandomOperation(rt, model, store)
				if errors.Is(err, chaos.ErrStale) {
					refused++
				}
			}
		})

		if guard != chaos.NoGuard {
			assert.Positive(t, refused, "guard %s refused nothing, so no refusals were compared", guard)
		}
	}
}

// compareRandomOperation applies the same read or write to model and store, and requires the same
// result from both. It returns the store's error.
func compareRandomOperation(rt *rapid.T, model, store chaos.Store) error {
	// The ranges are narrow, so that tokens and versions are often equal.
	smallTokens := rapid.Int64Range(0, 4)
	largeTokens := rapid.Int64Range(1<<53-4, 1<<53-1) // Lua's numbers are exact only up to 2^53
	token := rapid.OneOf(smallTokens, largeTokens).Draw(rt, "token")

	ctx := rt.Context()
	if client := rapid.SampledFrom([]string{"", "1", "2"}).Draw(rt, "holder"); client != "" {
		ctx = heldBy(ctx, token, client)
	}

	var wantErr, gotErr error
	if rapid.Bool().Draw(rt, "write") {
		base := chaos.Snapshot{Version: rapid.IntRange(0, 4).Draw(rt, "version")}
		value := rapid.IntRange(0, 1<<40).Draw(rt, "value")
		wantErr = model.Write(ctx, token, base, value)
		gotErr = store.Write(ctx, token, base, value)
	} else {
		var want, got chaos.Snapshot
		want, wantErr = model.Read(ctx, token)
		got, gotErr = store.Read(ctx, token)
		require.Equal(rt, want, got)
	}
	require.Equal(rt, fmt.Sprint(wantErr), fmt.Sprint(gotErr))
	return gotErr
}

// heldBy returns a copy of ctx in which client is the holder of token.
func heldBy(ctx context.Context, token int64, client string) context.Context {
	return lockctx.WithHolder(ctx, token, lockctx.NewHolder(token, client))
}

// checkRefusesASecondHolder checks that the first holder of a token keeps it, and that a bare token
// is still accepted.
func checkRefusesASecondHolder(t *testing.T, stores resource.Stores) {
	const token = 7
	first, second, bare := heldBy(t.Context(), token, "1"), heldBy(t.Context(), token, "2"), t.Context()
	store, err := stores.New(testenv.Bounded(t), chaos.GuardReadsWrites, 0)
	require.NoError(t, err)

	require.NoError(t, increment(first, store, token))
	require.NoError(t, increment(bare, store, token))

	_, err = store.Read(second, token)
	assert.ErrorContains(t, err, "another holder has already used 7")
	assert.ErrorIs(t, store.Write(second, token, chaos.Snapshot{}, 9), chaos.ErrStale)
	found, err := store.Read(first, token)
	require.NoError(t, err)
	assert.Equal(t, 2, found.Value)
}

// checkKeepsConcurrentUpdates checks that no acknowledged increment is lost, with the two guards that
// refuse a write based on a stale read.
func checkKeepsConcurrentUpdates(t *testing.T, stores resource.Stores) {
	for _, guard := range []chaos.Guard{chaos.GuardReadsWrites, chaos.GuardCAS} {
		t.Run(string(guard), func(t *testing.T) {
			store, err := stores.New(testenv.Bounded(t), guard, 0)
			require.NoError(t, err)

			accepted, lastToken := incrementConcurrently(t, store)

			found, err := store.Read(t.Context(), lastToken+1)
			require.NoError(t, err)
			assert.Equal(t, accepted, int64(found.Value))
			assert.Positive(t, found.Value)
		})
	}
}

// incrementConcurrently lets several clients increment the store, with a new token each time.
func incrementConcurrently(t *testing.T, store chaos.Store) (accepted, lastToken int64) {
	t.Helper()
	const clients, rounds = 8, 25
	var tokens, successes atomic.Int64
	var all sync.WaitGroup
	for range clients {
		all.Go(func() {
			for range rounds {
				if err := increment(t.Context(), store, tokens.Add(1)); err != nil {
					assert.ErrorIs(t, err, chaos.ErrStale)
					continue
				}
				successes.Add(1)
			}
		})
	}
	all.Wait()
	return successes.Load(), tokens.Load()
}

// increment reads the store's value, and writes the next number with the same token.
func increment(ctx context.Context, store chaos.Store, token int64) error {
	found, err := store.Read(ctx, token)
	if err != nil {
		return err
	}
	return store.Write(ctx, token, found, found.Value+1)
}

// checkRefusesAnUnknownGuard checks that New returns an error that names the guard.
func checkRefusesAnUnknownGuard(t *testing.T, stores resource.Stores) {
	_, err := stores.New(testenv.Bounded(t), "no-such-guard", 0)

	assert.ErrorContains(t, err, "no-such-guard")
}

func TestOpenPostgresAcceptsOptionalTLS(t *testing.T) {
	needPostgres(t)
	server, err := postgres.Start(testenv.Bounded(t))
	require.NoError(t, err)
	defer server.Close()

	stores, err := resource.OpenPostgres(testenv.Bounded(t), server.URL()+" sslmode=prefer")

	require.NoError(t, err)
	require.NoError(t, stores.Close())
}

func TestOnlyAnExistingDatabaseFollowsPGSERVICE(t *testing.T) {
	needPostgres(t)
	services := filepath.Join(t.TempDir(), "services")
	require.NoError(t, os.WriteFile(services, []byte("[mine]\ndbname=of_the_service\n"), 0o600))
	t.Setenv("PGSERVICEFILE", services)
	t.Setenv("PGSERVICE", "mine")

	// The service names a database that does not exist, so StartPostgres succeeds only if it ignores it.
	own, err := resource.StartPostgres(testenv.Bounded(t))
	require.NoError(t, err)
	require.NoError(t, own.Close())

	// A URL without a database name takes the name from the service.
	server, err := postgres.Start(testenv.Bounded(t))
	require.NoError(t, err)
	defer server.Close()
	withoutDatabase := strings.Replace(server.URL(), "dbname=postgres", "target_session_attrs=read-write", 1)
	_, err = resource.OpenPostgres(testenv.Bounded(t), withoutDatabase)
	require.ErrorContains(t, err, `database "of_the_service" does not exist`)
}

func TestOpenPostgresHidesThePassword(t *testing.T) {
	tests := []struct {
		name string
		url  string
	}{
		{name: "unreachable server", url: "postgres://user:secret@" + testnet.UnusedAddr(t) + "/db?connect_timeout=1"},
		{name: "invalid URL", url: "postgres://user:secret@127.0.0.1:port/db"},
		{name: "invalid keywords", url: "user=u password=secret bogus"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			_, err := resource.OpenPostgres(testenv.Bounded(t), tt.url)

			require.Error(t, err)
			assert.NotContains(t, err.Error(), "secret")
		})
	}
}

// anyToken is the token for an unguarded store, which ignores it.
const anyToken = 1

// newRedisStore returns an unguarded store with the value 0 on the given server.
func newRedisStore(t *testing.T, url string) chaos.Store {
	t.Helper()
	stores, err := resource.Redis(url, "test")
	require.NoError(t, err)
	t.Cleanup(func() { stores.Close() })
	store, err := stores.New(testenv.Bounded(t), chaos.NoGuard, 0)
	require.NoError(t, err)
	return store
}

// The version counts the writes, so a retry of the second write would raise it to 3.
func TestWriteIsNotRepeatedWhenItsReplyIsLost(t *testing.T) {
	m := masterstest.Start(t, masters.Config{Kind: embedded.Kind, N: 1})[0]
	p, err := proxy.New(m.Addr())
	require.NoError(t, err)
	t.Cleanup(func() { p.Close() })
	store := newRedisStore(t, m.URL(p.Addr()))
	require.NoError(t, store.Write(t.Context(), anyToken, chaos.Snapshot{}, 7)) // loads the script, so the next write is one request

	p.LoseReply()
	err = store.Write(t.Context(), anyToken, chaos.Snapshot{}, 8)

	assert.Error(t, err)
	assert.NotErrorIs(t, err, chaos.ErrStale)
	found, err := store.Read(t.Context(), anyToken)
	require.NoError(t, err)
	assert.Equal(t, chaos.Snapshot{Value: 8, Version: 2}, found, "each of the two writes must be applied once")
}

func TestOperationsFailWhenTheValueWasDeleted(t *testing.T) {
	m := masterstest.Start(t, masters.Config{Kind: embedded.Kind, N: 1})[0]
	store := newRedisStore(t, m.URL(m.Addr()))
	masterstest.Do(t, m.Client(), "FLUSHALL")

	writeErr := store.Write(t.Context(), anyToken, chaos.Snapshot{}, 1)
	_, readErr := store.Read(t.Context(), anyToken)

	assert.Error(t, writeErr)
	assert.NotErrorIs(t, writeErr, chaos.ErrStale)
	assert.Error(t, readErr)
}
