//go:build long

package redlock_test

import (
	"context"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
)

// The running instance has a plain SET NX lock, whose call passes the tenant to the hook.
func TestAcquireExcludesARunningInstanceOnlyWithTheTenantInTheName(t *testing.T) {
	recipe := testenv.ReadPage(t, "../docs/guide/go-recipes.md").Section("A prefix for keys")
	nameWithTenant := recipe.Code("acme:")
	tenant, name, _ := strings.Cut(nameWithTenant, ":")

	forEachKindOfClient(t, func(t *testing.T, c *cluster, newRedis redisClientFactory) {
		ctx := context.WithValue(bounded(t), tenantKey{}, tenant)
		options := redis.Options{Addr: c.addrs()[0]}
		running, hooked := open(t, options), newRedis(options)
		running.AddHook(new(tenantHook))
		hooked.AddHook(new(tenantHook))
		require.NoError(t, running.Do(ctx, "set", name, "holder", "nx", "ex", 3600).Err())

		_, errWithHook := newClient(t, list(hooked)).TryAcquire(ctx, name)
		_, errWithName := newClient(t, list(newRedis(options))).TryAcquire(ctx, nameWithTenant)

		assert.NoError(t, errWithHook, "the hook misses the tenant, so the lock gets a second holder")
		assert.ErrorIs(t, errWithName, redlock.ErrHeld)
	})
}
