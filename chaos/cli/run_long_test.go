//go:build long && unix

package cli

import (
	"testing"

	"github.com/quorumlock/quorumlock/chaos/internal/suite"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// The run without a guard loses an update, so the user sees the problem before the guards that address it.
func TestRunShowsTheBreakFirst(t *testing.T) {
	t.Parallel()
	options := suite.Options{Scenario: "gc-pause", Resource: "memory"}

	printed, _ := mustRunSuite(t, runFlags{nodes: "embedded", out: t.TempDir(), Options: options})

	assertContainsAll(t, printed,
		"[1/15] scenario gc-pause, lock redlock, the lock alone (no-guard)", "[2/15] scenario gc-pause, lock redlock, guard writes")
}

// Each lock is unusual but correct, and runs a scenario that could mistake it for a buggy one.
// chaos/internal/external/testlock/variants.go defines the variants.
func TestRunDoesNotBlameACorrectLock(t *testing.T) {
	t.Parallel()
	const holds = "holds, as expected"
	const parallelism = 8

	assertVerdicts(t, parallelism, asExpected, []lockCase{
		{masters: 1, variants: "looks-first", scenario: "acquire-race", want: holds},
		{masters: 5, variants: "in-turn", scenario: "acquire-race", want: holds},
		{masters: 1, variants: "unchecked", scenario: "pause-in-acquire", want: holds},
		{masters: 1, variants: "rounds-up", scenario: "release-race", want: holds},
		{masters: 1, variants: "master-time", scenario: "release-race", want: holds},
		{masters: 5, variants: "in-turn", scenario: "partition-asymmetric", want: holds},
		{masters: 3, variants: "in-turn", scenario: "silent-master", want: holds},
		{masters: 3, scenario: "own-late-release", want: holds},
		{masters: 1, variants: "reentrant", scenario: "second-acquire", want: holds},
		{masters: 3, variants: "stored-tokens", scenario: "token-order", want: holds},
		{masters: 5, variants: "retries", scenario: "retried-votes", want: holds},
		{masters: 5, variants: "retries fail-fast", scenario: "retried-votes", want: holds},
		{masters: 4, variants: "retries in-turn", scenario: "retried-votes", want: holds},
		{masters: 5, variants: "retries", scenario: "late-grant", want: holds},
		{masters: 5, variants: "fail-fast", scenario: "extend-lost-keys", want: holds},
		{masters: 5, variants: "restores-keys", scenario: "extend-lost-keys", want: holds},
		{masters: 3, variants: "small-drift", scenario: "drift-allowance", want: holds},
		{masters: 3, variants: "small-drift", scenario: "extend-drift-allowance", want: holds},
		{masters: 5, variants: "fail-fast", scenario: "minority-taken", want: holds},
		{masters: 5, variants: "fail-fast", scenario: "extend-with-minority-lost", want: holds},
		{masters: 5, variants: "retries fail-fast", scenario: "cleanup-after-refusal", want: holds},
		{masters: 3, variants: "in-turn", scenario: "cleanup-after-late-grant", want: holds},
		{masters: 3, variants: "retries in-turn", scenario: "cleanup-after-late-grant", want: holds},
		{masters: 3, variants: "restores-keys", scenario: "extend-past-lease", want: holds},
		{masters: 5, variants: "in-turn retries", scenario: "held-with-minority-silent", want: holds},
		{masters: 3, variants: "breaker", scenario: "held-with-minority-down", want: holds},
		{masters: 5, variants: "fail-fast", scenario: "held-with-minority-failing", want: holds},
		{masters: 3, variants: "restores-keys", scenario: "held-with-minority-refusing", want: holds},
		{masters: 3, variants: "no-extend", scenario: "held-with-minority-down", want: holds},
		{masters: 5, variants: "leaves-a-key", scenario: "held-with-minority-refusing", want: holds},
		{masters: 5, variants: "leaves-a-key", scenario: "quorum-size", want: holds},
		{masters: 5, variants: "gives-up-once", scenario: "held-with-minority-failing", want: holds},
		{masters: 3, variants: "gives-up-once", scenario: "extend-with-minority-down", want: holds},
		{masters: 5, variants: "breaker", scenario: "keep-trying-on-minority", want: holds},
		{masters: 5, variants: "breaker", scenario: "masters-die-in-turn", want: holds},
		{masters: 1, variants: "breaker", scenario: "masters-die-in-turn", want: holds},
		{masters: 4, variants: "breaker", scenario: "extend-after-failures", want: holds},
		{masters: 3, variants: "breaker", scenario: "masters-return", want: holds},
		{masters: 3, variants: "breaker", scenario: "release-after-failures", want: holds},
		{masters: 3, variants: "rejoin-delay", scenario: "calls-after-restart", want: holds},

		// These locks cannot run their scenario, which is not a bug either.
		{
			masters: 5, variants: "retries in-turn", scenario: "partition-asymmetric",
			want: "turn off the lock's retries",
		},
		{masters: 3, variants: "no-extend", scenario: "extend-past-lease", want: "mine could not run the scenario"},
		{masters: 3, variants: "master-time", scenario: "retried-votes", want: "mine could not run the scenario"},
		{masters: 1, variants: "no-extend", scenario: "extend-race", want: "mine could not run the scenario"},
	})
}

func TestRunDoesNotBlameRedisPy(t *testing.T) {
	t.Parallel()

	assertVerdict(t, redisPy(t), "pause-in-acquire", asExpected, "holds, as expected")
}

// redisPy returns the command of the example lock that uses redis-py, or skips the test.
func redisPy(t *testing.T) string {
	const script = "../../chaos/examples/redis_py.py"
	testenv.DependsOnFiles(t, script)
	return testenv.Python(t, "redis") + " " + script
}
