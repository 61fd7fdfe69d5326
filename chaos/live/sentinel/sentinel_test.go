//go:build long

package sentinel_test

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/live/masters/kinds/kindstest"
	"github.com/quorumlock/quorumlock/chaos/live/sentinel"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

var must = testenv.NoError

func TestClientFollowsAFailoverOnEachKind(t *testing.T) {
	kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) {
		if _, ok := c.Kind.(masters.Containers); ok { // with a program, the group would be processes
			t.Setenv("REDLOCK_REDIS_SERVER", filepath.Join(c.Dir, "none"))
		}
		ctx := t.Context() // each step has a limit of its own
		pool := masters.NewPool(c.Kind, c.Dir)
		g, err := sentinel.Start(ctx, pool, chaos.Sentinel{DownAfter: 30 * time.Second})
		if c.Kind == embedded.Kind {
			testenv.ErrorIs(t, err, masters.ErrKind)
			return
		}
		must(t, err)
		defer func() { must(t, g.Close()) }()
		before := g.NewClient()
		defer before.Close()
		must(t, before.Incr(ctx, "writes").Err())
		must(t, g.AwaitReplicas(ctx))

		// The Sentinels could split their votes, so one of them is told to replace the master.
		must(t, g.Sentinels[0].Client().Do(ctx, "SENTINEL", "FAILOVER", g.Addresses().Options().MasterName).Err())
		promoted, err := g.AwaitFailover(ctx)
		must(t, err)
		after := g.NewClient()
		defer after.Close()
		must(t, after.Incr(ctx, "writes").Err())
		if got, err := promoted.Client().Get(ctx, "writes").Result(); got != "2" {
			t.Errorf("the new master has %q writes, want 2: %v", got, err)
		}
	})
}
