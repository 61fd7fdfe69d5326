//go:build full && unix && !race

package memory_test

import "testing"

func TestFullModelRepliesLikeTheScript(t *testing.T) {
	t.Run("redis-server", func(t *testing.T) { newComparison(t, startRedisServer(t)).playRandom(t, redisWords, 10_000) })
	t.Run("miniredis", func(t *testing.T) { newComparison(t, startMiniredis(t)).playEveryState(t, commonWords) })
}
