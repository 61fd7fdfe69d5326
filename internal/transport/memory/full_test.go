//go:build full && unix

package memory_test

import "testing"

func TestFullModelRepliesLikeTheScript(t *testing.T) {
	t.Run("redis-server", func(t *testing.T) {
		const stories = 10_000
		newComparison(t, startRedisServer(t)).runRandom(t, redisInputs, stories)
	})

	t.Run("miniredis", func(t *testing.T) {
		newComparison(t, startMiniredis(t)).runEveryState(t, commonInputs)
	})
}
