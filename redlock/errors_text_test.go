package redlock_test

import (
	"testing"

	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

func TestQuorumErrorUsesTheOperationsVerb(t *testing.T) {
	locks := redlocktest.New(t)
	l := take(t, locks.Client, "lock")
	locks.Stop(0, 1, 2, 3, 4)

	_, acquireErr := locks.TryAcquire(t.Context(), "other")
	extendErr := l.Extend(t.Context())
	releaseErr := l.Release(t.Context())

	mustMention(t, acquireErr, "0 of 5 masters granted")
	mustMention(t, extendErr, "0 of 5 masters extended")
	mustMention(t, releaseErr, "0 of 5 masters released")
}
