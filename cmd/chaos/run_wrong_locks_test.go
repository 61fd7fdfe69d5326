//go:build unix && !race && (long || full)

// Some of these mistakes show only as a difference of one millisecond, which the race detector's
// overhead hides. TestRunDoesNotBlameACorrectLock plays the rules under the detector.

package main

import (
	"testing"
)

// wrongLocks has the scenario that catches each lock, and a part of the advice.
var wrongLocks = []lockCase{
	{3, "breaker-never-closes", "masters-return", "ask a failed master again"}, // the first, because it takes a minute
	{1, "no-nx", "take-turns", "only if that succeeded"},
	{1, "seconds-as-ms", "take-turns", "last for the whole lease"},
	{1, "no-release", "take-turns", "delete the key on every master"},
	{3, "constant-value", "take-turns", "a random value"},
	{1, "no-expiry", "lease-end", "expire after ttl_ms"},
	{1, "ms-as-seconds", "lease-end", "EX and EXPIRE seconds"},
	{1, "half-lease", "lease-end", "last for the whole lease"},
	{5, "small-quorum", "quorum-size", "more than half of all masters"},
	{3, "quorum-of-replies", "quorum-size", "not of the masters that replied"},
	{1, "errors-grant", "quorum-size", "count an error as a refusal"},
	{3, "needs-all", "quorum-size", "even if one fails"},
	{3, "first-answer", "take-turns", "the same one master"},
	{3, "first-answer slow-start", "take-turns", "the same one master"},
	{3, "first-at-start", "take-turns", "the same one master"},
	{3, "no-timeouts", "silent-master", "a timeout far below the lease"},
	{1, "held-flag", "second-acquire", "only until its lease ends"},
	{1, "reentry-renews", "second-acquire", "must keep that end"},
	{1, "value-of-client", "own-late-release", "for each attempt"},
	{1, "exists-then-set", "acquire-race", "do not check the key in one command"},
	{5, "exists-then-set in-turn", "acquire-race", "do not check the key in one command"},
	{3, "set-then-verify", "acquire-race", "do not check the key in one command"},
	{1, "deletes-expired", "takeover-race", "let the master expire the key"},
	{1, "getset", "split-release", "a random value"},
	{3, "setnx-expire in-turn", "crash-in-acquire", "its expiry in one command"},
	{1, "from-reply", "slow-grant", "not from the reply"},
	{1, "from-reply", "pause-in-acquire", "not from the reply"},
	{3, "no-cleanup", "cleanup", "after a failed attempt"},
	{3, "known-grants", "cleanup", "seems not to have granted"},
	{1, "blind-del no-cleanup", "release-race", "and delete the key"},
	{3, "get-then-del", "release-race", "and delete the key"},
	{1, "getset", "release-race", "and delete the key"},
	{1, "blind-extend", "late-extend", "call PEXPIRE"},
	{1, "extend-by-set", "extend-race", "call PEXPIRE"},
	{3, "get-then-expire", "extend-race", "call PEXPIRE"},
	{1, "adds-seconds extend-by-set", "extend-race", "call PEXPIRE"},
	{1, "revives", "reviving-extend", "fail if the key is missing"},
	{1, "local-extend", "extended-lease", "PEXPIRE with ttl_ms"},
	{3, "extend-on-any", "extend-without-majority", "let an extension fail unless"},
	{5, "quorum-at-start", "quorum-size", "more than half of all masters"},
	{5, "timeouts-grant", "split-votes", "count a timeout as a refusal"},
	{5, "votes-add-up in-turn", "split-votes", "with no votes"},
	{3, "votes-add-up", "split-votes", "with no votes"},
	{5, "replies-grant", "retried-votes", "not those that replied"},
	{5, "retries-add-up", "retried-votes", "also a retry"},
	{5, "retries-add-up in-turn", "retried-votes", "also a retry"},
	{5, "after-first-reply", "slow-majority", "not from the reply"},
	{5, "unchecked", "late-grant", "refuse the grant"},
	{5, "unchecked in-turn", "late-grant", "refuse the grant"},
	{3, "no-drift in-turn", "drift-allowance", "clock drift"},
	{3, "cleans-known-grants", "cleanup", "seems not to have granted"},
	{3, "release-ends-at-error", "release-after-error", "even after an error"},
	{3, "release-ends-at-quorum", "release-after-error", "even after an error"},
	{5, "replies-extend", "extend-lost-keys", "not those that replied"},
	{3, "timeouts-extend", "extend-split-votes", "let an extension fail unless"},
	{5, "extensions-add-up", "extend-split-votes", "with no votes"},
	{3, "extend-needs-all", "extend-with-minority-down", "extend the lease if a majority did"},
	{3, "adds-drift", "drift-allowance", "clock drift"},
	{3, "free-timeouts", "late-grant", "the wait for a silent master"},
	{5, "stops-at-refusal", "minority-taken", "even if one has the key"},
	{3, "cleans-after-error", "cleanup-after-refusal", "after a failed attempt"},
	{3, "cleans-blindly", "cleanup-after-refusal", "also after a failed attempt"},
	{3, "cleans-only-minority in-turn", "cleanup-after-late-grant", "after a failed attempt"},
	{3, "extension-without-drift in-turn", "extend-drift-allowance", "an extended lease too"},
	{3, "extension-free-timeouts", "extend-past-lease", "the wait for a silent master"},
	{3, "extension-unchecked", "extend-past-lease", "let the extension fail if no time remains"},
	{5, "extension-stops-at-refusal", "extend-with-minority-lost", "even if one lacks the key"},
	{5, "extension-by-most-replies", "extend-lost-keys", "not those that replied"},
	{5, "breaker-shrinks-quorum", "keep-trying-on-minority", "also of those that the client skips"},
	{5, "breaker-shrinks-after-grant", "masters-die-in-turn", "also of those that the client skips"},
	{1, "breaker-fails-open", "masters-die-in-turn", "never grant the lock without them"},
	{5, "breaker-fails-open", "masters-die-in-turn", "never grant the lock without them"},
	{5, "breaker-shrinks-extension", "extend-after-failures", "also of those that the client skips"},
	{3, "breaker-skips-release", "release-after-failures", "even to one that the client skips"},
	{1, "local-token", "token-order", "a counter on the masters"},
	{1, "token-before", "token-order", "the same script"},
	{1, "token-after unchecked", "late-token", "the same script"},
	{3, "token-after", "token-majorities", "store it on a majority"},
}

func TestRunNamesTheMistakeOfALock(t *testing.T) {
	t.Parallel()
	playLocks(t, 8, unexpected, wrongLocks)
}
