//go:build long && unix && !race

// Some of these bugs show only as a difference of one millisecond, which the race detector's
// overhead hides.

package cli

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos/internal/scenarios/rules"
)

// wrongLocks lists locks with a bug, the scenario that catches each, and a part of the advice that it must print.
// chaos/internal/external/testlock/variants.go defines the variants.
var wrongLocks = []lockCase{
	// This case comes first, because it takes a minute.
	{masters: 3, variants: "breaker-never-closes", scenario: "masters-return", want: "retry a failed master"},

	// Basic locking and expiry.
	{masters: 1, variants: "no-nx", scenario: "take-turns", want: "only if that succeeded"},
	{masters: 1, variants: "seconds-as-ms", scenario: "take-turns", want: "last for the whole lease"},
	{masters: 1, variants: "no-release", scenario: "take-turns", want: "delete the key on every master"},
	{masters: 1, variants: "no-release no-expiry", scenario: "take-turns", want: "delete the key on every master"},
	{masters: 3, variants: "constant-value", scenario: "take-turns", want: "a random value"},
	{masters: 1, variants: "no-expiry", scenario: "lease-end", want: "expire after ttl_ms"},
	{masters: 1, variants: "ms-as-seconds", scenario: "lease-end", want: "EX and EXPIRE seconds"},
	{masters: 1, variants: "half-lease", scenario: "lease-end", want: "last for the whole lease"},

	// Choosing and counting masters.
	{masters: 5, variants: "small-quorum", scenario: "quorum-size", want: "more than half of all masters"},
	{masters: 5, variants: "quorum-at-start", scenario: "quorum-size", want: "more than half of all masters"},
	{masters: 3, variants: "quorum-of-replies", scenario: "quorum-size", want: "not of the masters that replied"},
	{masters: 1, variants: "errors-grant", scenario: "quorum-size", want: "count an error as a refusal"},
	{masters: 3, variants: "needs-all", scenario: "quorum-size", want: "even if one fails"},
	{masters: 3, variants: "first-answer", scenario: "take-turns", want: "the same master"},
	{masters: 3, variants: "first-answer slow-start", scenario: "take-turns", want: "the same master"},
	{masters: 3, variants: "first-at-start", scenario: "take-turns", want: "the same master"},
	{masters: 3, variants: "no-timeouts", scenario: "silent-master", want: "a timeout much shorter than the lease"},

	// State that outlives an attempt.
	{masters: 1, variants: "held-flag", scenario: "second-acquire", want: "only until its lease expires"},
	{masters: 1, variants: "reentry-renews", scenario: "second-acquire", want: "must keep the original expiry"},
	{masters: 1, variants: "value-of-client", scenario: "own-late-release", want: "per attempt"},

	// Operations that are not atomic.
	{masters: 1, variants: "exists-then-set", scenario: "acquire-race", want: "do not check the key in one command"},
	{
		masters: 5, variants: "exists-then-set in-turn", scenario: "acquire-race",
		want: "do not check the key in one command",
	},
	{masters: 3, variants: "set-then-verify", scenario: "acquire-race", want: "do not check the key in one command"},
	{masters: 1, variants: "deletes-expired", scenario: "takeover-race", want: "let the master expire the key"},
	{masters: 1, variants: "getset", scenario: "split-release", want: "a random value"},
	{masters: 3, variants: "setnx-expire in-turn", scenario: "crash-in-acquire", want: "its expiry in one command"},

	// Counting the votes of an attempt.
	{masters: 5, variants: "timeouts-grant", scenario: "split-votes", want: "count a timeout as a refusal"},
	{masters: 5, variants: "votes-add-up in-turn", scenario: "split-votes", want: "reset the vote count"},
	{masters: 3, variants: "votes-add-up", scenario: "split-votes", want: "reset the vote count"},
	{masters: 5, variants: "replies-grant", scenario: "retried-votes", want: "not every master that replied"},
	{masters: 5, variants: "retries-add-up", scenario: "retried-votes", want: "including retries"},
	{masters: 5, variants: "retries-add-up in-turn", scenario: "retried-votes", want: "including retries"},
	{
		masters: 5, variants: "stops-at-refusal", scenario: "minority-taken",
		want: "even if one has another client's key",
	},

	// Elapsed time and clock drift in an attempt.
	{masters: 1, variants: "from-reply", scenario: "slow-grant", want: "not from the reply"},
	{masters: 1, variants: "from-reply", scenario: "pause-in-acquire", want: "not from the reply"},
	{masters: 5, variants: "after-first-reply", scenario: "slow-majority", want: "not from the reply"},
	{masters: 5, variants: "unchecked", scenario: "late-grant", want: "fail the attempt"},
	{masters: 5, variants: "unchecked in-turn", scenario: "late-grant", want: "fail the attempt"},
	{masters: 3, variants: "free-timeouts", scenario: "late-grant", want: "waiting for an unresponsive master"},
	{masters: 3, variants: "no-drift in-turn", scenario: "drift-allowance", want: "clock drift"},
	{masters: 3, variants: "adds-drift", scenario: "drift-allowance", want: "clock drift"},

	// Cleanup after a failed attempt.
	{masters: 3, variants: "no-cleanup", scenario: "cleanup", want: "after a failed attempt"},
	{masters: 3, variants: "known-grants", scenario: "cleanup", want: "did not appear to grant"},
	{masters: 3, variants: "cleans-known-grants", scenario: "cleanup", want: "did not appear to grant"},
	{masters: 3, variants: "cleans-after-error", scenario: "cleanup-after-refusal", want: "after a failed attempt"},
	{masters: 3, variants: "cleans-blindly", scenario: "cleanup-after-refusal", want: "even after a failed attempt"},
	{
		masters: 3, variants: "cleans-only-minority in-turn", scenario: "cleanup-after-late-grant",
		want: "after a failed attempt",
	},

	// Release.
	{masters: 1, variants: "blind-del no-cleanup", scenario: "release-race", want: "and delete the key"},
	{masters: 3, variants: "get-then-del", scenario: "release-race", want: "and delete the key"},
	{masters: 1, variants: "getset", scenario: "release-race", want: "and delete the key"},
	{
		masters: 3, variants: "release-ends-at-error", scenario: "release-after-error",
		want: "without stopping at an error",
	},
	{
		masters: 3, variants: "release-ends-at-quorum", scenario: "release-after-error",
		want: "without stopping at an error",
	},

	// Extending the key on a master.
	{masters: 1, variants: "blind-extend", scenario: "late-extend", want: "call PEXPIRE"},
	{masters: 1, variants: "extend-by-set", scenario: "extend-race", want: "call PEXPIRE"},
	{masters: 3, variants: "get-then-expire", scenario: "extend-race", want: "call PEXPIRE"},
	{masters: 1, variants: "adds-seconds extend-by-set", scenario: "extend-race", want: "call PEXPIRE"},
	{masters: 1, variants: "revives", scenario: "reviving-extend", want: "fail if the key is missing"},
	{masters: 1, variants: "local-extend", scenario: "extended-lease", want: "PEXPIRE with ttl_ms"},

	// Counting the votes of an extension.
	{masters: 3, variants: "extend-on-any", scenario: "extend-without-majority", want: "fail an extension unless"},
	{masters: 5, variants: "replies-extend", scenario: "extend-lost-keys", want: "not every master that replied"},
	{
		masters: 5, variants: "extension-by-most-replies", scenario: "extend-lost-keys",
		want: "not every master that replied",
	},
	{masters: 3, variants: "timeouts-extend", scenario: "extend-split-votes", want: "fail an extension unless"},
	{masters: 5, variants: "extensions-add-up", scenario: "extend-split-votes", want: "reset the vote count"},
	{
		masters: 3, variants: "extend-needs-all", scenario: "extend-with-minority-down",
		want: "extend the lease if a majority agrees",
	},
	{
		masters: 5, variants: "extension-stops-at-refusal", scenario: "extend-with-minority-lost",
		want: "even if one lacks the key",
	},

	// Elapsed time and clock drift in an extension.
	{
		masters: 3, variants: "extension-without-drift in-turn", scenario: "extend-drift-allowance",
		want: "an extended lease too",
	},
	{
		masters: 3, variants: "extension-free-timeouts", scenario: "extend-past-lease",
		want: "waiting for an unresponsive master",
	},
	{
		masters: 3, variants: "extension-unchecked", scenario: "extend-past-lease",
		want: "fail the extension if no time remains",
	},

	// Circuit breakers.
	{
		masters: 5, variants: "breaker-shrinks-quorum", scenario: "keep-trying-on-minority",
		want: "including those that the client skips",
	},
	{
		masters: 5, variants: "breaker-shrinks-after-grant", scenario: "masters-die-in-turn",
		want: "including those that the client skips",
	},
	{
		masters: 1, variants: "breaker-fails-open", scenario: "masters-die-in-turn",
		want: "never grant the lock with fewer",
	},
	{
		masters: 5, variants: "breaker-fails-open", scenario: "masters-die-in-turn",
		want: "never grant the lock with fewer",
	},
	{
		masters: 5, variants: "breaker-shrinks-extension", scenario: "extend-after-failures",
		want: "including those that the client skips",
	},
	{
		masters: 3, variants: "breaker-skips-release", scenario: "release-after-failures",
		want: "including any that the client skips",
	},

	// Restarted masters.
	{masters: 1, variants: "unreloaded-release", scenario: "calls-after-restart", want: "after a NOSCRIPT error"},
	{masters: 5, variants: "unreloaded-extension", scenario: "calls-after-restart", want: "every extension failed"},

	// Keeping a lock that is held.
	{
		masters: 5, variants: "extension-cleans-after-error", scenario: "extend-with-minority-down",
		want: "do not delete any keys",
	},
	{
		masters: 3, variants: "extension-cleans-after-refusal", scenario: "extend-with-minority-lost",
		want: "do not delete any keys",
	},
	{
		masters: 3, variants: "extension-cleans-after-refusal", scenario: "held-with-minority-refusing",
		want: "do not delete any keys",
	},
	{
		masters: 3, variants: "extension-cleans-later", scenario: "held-with-minority-silent",
		want: "do not delete any keys",
	},
	{
		masters: 5, variants: "extension-cleans-later", scenario: "held-with-minority-failing",
		want: "do not delete any keys",
	},
	{
		masters: 3, variants: "grant-cleans-later no-extend", scenario: "held-with-minority-down",
		want: "do not delete any keys",
	},
	{
		masters: 3, variants: "grant-cleans-after-refusal", scenario: "held-with-minority-refusing",
		want: "do not delete any keys",
	},
	{
		masters: 3, variants: "extend-needs-all", scenario: "held-with-minority-failing",
		want: "extend the lease if a majority agrees",
	},
	{masters: 5, variants: "prolongs-anyway", scenario: "extend-split-votes", want: "only after an extension succeeds"},
	{masters: 5, variants: "prolongs-anyway", scenario: "extend-lost-keys", want: "only after an extension succeeds"},
	{masters: 3, variants: "extension-keeps-end", scenario: "extend-with-minority-lost", want: "report the new lease"},
	{masters: 1, variants: "extension-always-cleans", scenario: "held-to-the-end", want: "do not delete any keys"},
	{masters: 1, variants: "extends-once", scenario: "extended-lease", want: "whenever the lease is valid"},
	{
		masters: 1, variants: "extends-only-long-leases", scenario: "extend-without-majority",
		want: "whenever the lease is valid",
	},

	// Fencing tokens.
	{masters: 1, variants: "local-token", scenario: "token-order", want: "a counter on the masters"},
	{masters: 1, variants: "token-before", scenario: "token-order", want: "the same script"},
	{masters: 1, variants: "token-after unchecked", scenario: "late-token", want: "the same script"},
	{masters: 3, variants: "token-after", scenario: "token-majorities", want: "store it on a majority"},
}

func TestRunDiagnosesEachBuggyLock(t *testing.T) {
	t.Parallel()
	const parallelism = 8

	assertVerdicts(t, parallelism, unexpected, wrongLocks)
}

func TestEveryRuleCatchesAWrongLock(t *testing.T) {
	for _, rule := range rules.All() {
		isCaught := func(c lockCase) bool { return c.scenario == rule.Name }

		assert.True(t, slices.ContainsFunc(wrongLocks, isCaught), "wrongLocks needs a lock that fails %s", rule.Name)
	}
}
