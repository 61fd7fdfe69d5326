//go:build long && unix && !race

package memory_test

import "testing"

// This test repeats TestModelRepliesLikeTheScript with enough stories to reach every notable state.
func TestModelRepliesLikeTheScriptInEveryState(t *testing.T) {
	const stories = 400
	c := newComparison(t, startRedisServer(t))

	c.runRandom(t, redisInputs, stories)
	c.runEveryState(t, redisInputs)

	c.reached.assertAllReached(t)
}
