//go:build long

package sentinel_test

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/servers/masters/sentinel"
	"github.com/quorumlock/quorumlock/internal/testing/kindstest"
)

func TestClientFollowsAFailoverOnEachKind(t *testing.T) {
	kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) {
		if _, ok := c.Kind.(masters.Containers); ok {
			// Hide redis-server, or the group would run as processes instead.
			t.Setenv("REDLOCK_REDIS_SERVER", filepath.Join(c.Dir, "none"))
		}
		ctx := t.Context() // each step has its own timeout
		pool := masters.NewPool(c.Kind, c.Dir)
		g, err := sentinel.Start(ctx, pool, chaos.Sentinel{DownAfter: 30 * time.Second})
		if c.Kind == embedded.Kind {
			require.ErrorIs(t, err, masters.ErrKind)
			return
		}
		require.NoError(t, err)
		defer func() { require.NoError(t, g.Close()) }()

		// The first write reaches the old master and its replicas.
		before := g.NewClient()
		defer before.Close()
		require.NoError(t, before.Incr(ctx, "writes").Err())
		require.NoError(t, g.AwaitReplicas(ctx))

		// The Sentinels could split their votes, so one of them is told to replace the master.
		masterName := g.Addresses().Options().MasterName
		require.NoError(t, g.Sentinels[0].Client().Do(ctx, "SENTINEL", "FAILOVER", masterName).Err())
		promoted, err := g.AwaitFailover(ctx)
		require.NoError(t, err)

		// The second write must go to the promoted replica.
		after := g.NewClient()
		defer after.Close()
		require.NoError(t, after.Incr(ctx, "writes").Err())
		writes, err := promoted.Client().Get(ctx, "writes").Result()
		require.NoError(t, err)
		assert.Equal(t, "2", writes, "the new master must have both writes")
	})
}
