package redlock_test

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"
)

// A transit is a hook that refuses so many script calls, as a cluster does while it moves their slot.
type transit struct {
	refusal serverError
	left    atomic.Int32
}

func (*transit) DialHook(next redis.DialHook) redis.DialHook { return next }
func (*transit) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (h *transit) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if cmd.Name() == "evalsha" && h.left.Add(-1) >= 0 {
			return h.refusal
		}
		return next(ctx, cmd)
	}
}

func TestRequestsWaitWhileAClusterMovesTheirSlot(t *testing.T) {
	c := startServers(t, 2)
	for _, refusal := range []serverError{"TRYAGAIN Multiple keys request during rehashing of slot", "CLUSTERDOWN The cluster is down", "ASK 3300 a:1"} {
		masters, hook := c.twoShards(c.masters[0].Addr), &transit{refusal: refusal}
		masters[0].AddHook(hook)
		client := newClient(t, masters)
		hook.left.Store(5)
		l, err := client.TryAcquire(bounded(t), onFirstShard)
		must(t, err)
		hook.left.Store(5)
		must(t, l.Extend(bounded(t)))
		hook.left.Store(5)
		must(t, l.Release(bounded(t)))
	}
}
