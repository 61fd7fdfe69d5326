//go:build unix && (long || full)

package main

import (
	"testing"

	"github.com/quorumlock/quorumlock/chaos/suite"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestRunShowsTheBreakFirst(t *testing.T) {
	t.Parallel()
	printed, _ := mustRunSuite(t, runFlags{nodes: "embedded", out: t.TempDir(), Options: suite.Options{Scenario: "gc-pause", Resource: "memory"}})
	assertContainsAll(t, printed, "[1/14] scenario gc-pause, lock redlock, no guard", "[2/14] scenario gc-pause, lock redlock, guard writes")
}

func TestRunDoesNotBlameACorrectLock(t *testing.T) {
	t.Parallel()
	assertVerdicts(t, 8, asExpected, []lockCase{
		{1, "looks-first", "acquire-race", "holds, as expected"},
		{5, "in-turn", "acquire-race", "holds, as expected"},
		{1, "unchecked", "pause-in-acquire", "holds, as expected"},
		{1, "rounds-up", "release-race", "holds, as expected"},
		{1, "master-time", "release-race", "holds, as expected"},
		{5, "in-turn", "partition-asymmetric", "holds, as expected"},
		{3, "in-turn", "silent-master", "holds, as expected"},
		{3, "", "own-late-release", "holds, as expected"},
		{1, "reentrant", "second-acquire", "holds, as expected"},
		{3, "stored-tokens", "token-order", "holds, as expected"},
		{5, "retries", "retried-votes", "holds, as expected"},
		{5, "retries fail-fast", "retried-votes", "holds, as expected"},
		{4, "retries in-turn", "retried-votes", "holds, as expected"},
		{5, "retries", "late-grant", "holds, as expected"},
		{5, "fail-fast", "extend-lost-keys", "holds, as expected"},
		{5, "restores-keys", "extend-lost-keys", "holds, as expected"},
		{3, "small-drift", "drift-allowance", "holds, as expected"},
		{3, "small-drift", "extend-drift-allowance", "holds, as expected"},
		{5, "fail-fast", "minority-taken", "holds, as expected"},
		{5, "fail-fast", "extend-with-minority-lost", "holds, as expected"},
		{5, "retries fail-fast", "cleanup-after-refusal", "holds, as expected"},
		{3, "in-turn", "cleanup-after-late-grant", "holds, as expected"},
		{3, "retries in-turn", "cleanup-after-late-grant", "holds, as expected"},
		{3, "restores-keys", "extend-past-lease", "holds, as expected"},
		{5, "in-turn retries", "held-with-minority-silent", "holds, as expected"},
		{3, "breaker", "held-with-minority-down", "holds, as expected"},
		{5, "fail-fast", "held-with-minority-failing", "holds, as expected"},
		{3, "restores-keys", "held-with-minority-refusing", "holds, as expected"},
		{3, "no-extend", "held-with-minority-down", "holds, as expected"},
		{5, "leaves-a-key", "held-with-minority-refusing", "holds, as expected"},
		{5, "leaves-a-key", "quorum-size", "holds, as expected"},
		{5, "gives-up-once", "held-with-minority-failing", "holds, as expected"},
		{3, "gives-up-once", "extend-with-minority-down", "holds, as expected"},
		{5, "breaker", "keep-trying-on-minority", "holds, as expected"},
		{5, "breaker", "masters-die-in-turn", "holds, as expected"},
		{1, "breaker", "masters-die-in-turn", "holds, as expected"},
		{4, "breaker", "extend-after-failures", "holds, as expected"},
		{3, "breaker", "masters-return", "holds, as expected"},
		{3, "breaker", "release-after-failures", "holds, as expected"},
		{5, "retries in-turn", "partition-asymmetric", "turn off the lock's retries"},
		{3, "no-extend", "extend-past-lease", "mine could not run the scenario"},
		{3, "master-time", "retried-votes", "mine could not run the scenario"},
		{1, "no-extend", "extend-race", "mine could not run the scenario"},
	})
}

func TestRunDoesNotBlameRedisPy(t *testing.T) {
	t.Parallel()
	assertVerdict(t, redisPy(t), "pause-in-acquire", asExpected, "holds, as expected")
}

func redisPy(t *testing.T) string {
	return testenv.Python(t, "redis") + " ../../chaos/external/examples/redis_py.py"
}
