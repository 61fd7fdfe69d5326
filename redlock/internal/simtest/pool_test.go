package simtest

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/world"
)

// After as many failed dials as its pool has connections, go-redis stops dialing for a second. A
// shorter lease would expire during that pause even though the masters are back, so the client
// extends it on a connection outside the pool.
func TestExtendSucceedsWhileThePoolPausesItsDials(t *testing.T) {
	const (
		poolSize = 4
		ttl      = 600 * ms
		outage   = ttl / 5 // the outage and one TTL together are shorter than the pause
	)
	onThreeMasters(t, seeds(1), func(s *situation) {
		s.goRedis = func(o *redis.Options) {
			o.PoolSize = poolSize
			o.DialerRetries = 1
			o.MaxRetries = plan.NoRetries
		}
		c := s.nearClient(
			redlock.WithTTL(ttl), redlock.WithMasterTimeout(ttl/20), redlock.WithAutoExtend(redlock.NoLimit))
		hook := new(scriptCounter)
		c.Connections[0].AddHook(hook)
		l := s.mustAcquire(c, plan.Writer)

		// During a short outage, the application's own commands fail until go-redis stops dialing.
		heal := c.BreakLinks(world.Refusal)
		for _, master := range c.Connections {
			for range 2 * poolSize {
				master.Ping(s.ctx)
			}
		}
		time.Sleep(outage)
		heal()

		// Automatic extensions keep the lock beyond its TTL.
		time.Sleep(ttl)
		require.Error(s, c.Connections[0].Ping(s.ctx).Err(), "the pool should still be paused")
		assert.NoError(s, l.Err(), "the lock should still be valid")

		// A manual extension works too, and does not bypass the application's hooks.
		before := hook.succeeded.Load()
		require.NoError(s, l.Extend(s.ctx))
		time.Sleep(10 * ms) // master 0 may reply after the quorum
		assert.Greater(s, hook.succeeded.Load(), before, "scripts seen by the hook")
	})
}

// A scriptCounter is a hook that counts the script calls that succeed.
type scriptCounter struct{ succeeded atomic.Int32 }

func (h *scriptCounter) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h *scriptCounter) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (h *scriptCounter) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		err := next(ctx, cmd)
		if err == nil && cmd.Name() == "eval" {
			h.succeeded.Add(1)
		}
		return err
	}
}
