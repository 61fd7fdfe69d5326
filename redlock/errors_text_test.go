package redlock_test

import (
	"context"
	"errors"
	"testing"

	"github.com/quorumlock/quorumlock/redlock"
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

func TestNestedErrorsNameTheLockOnce(t *testing.T) {
	const name, prefix = `a": b`, `redlock: acquire "a\": b": `
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	canceled := redlock.ContextError(ctx, "acquire", name)
	held := errors.New(prefix + "held")

	for title, test := range map[string]struct {
		cause, last error
		want        string
	}{
		"a refused attempt": {
			cause: canceled, last: held,
			want: prefix + "context canceled; last attempt: held",
		},
		"an interrupted attempt": {
			cause: canceled, last: redlock.WithLastFailure(canceled, held),
			want: prefix + "context canceled; last attempt: held",
		},
		"a failed minimum hold": {
			cause: canceled, last: redlock.HoldError(name, errors.New(`redlock: extend "a\": b": no quorum`)),
			want: prefix + "context canceled; last attempt: the minimum hold was not confirmed, " +
				"and may remain if the release also fails: no quorum",
		},
		"a different lock": {
			cause: canceled, last: errors.New(`redlock: acquire "c": held`),
			want: prefix + `context canceled; last attempt: acquire "c": held`,
		},
		"a closed client": {
			cause: redlock.ErrClosed, last: held,
			want: `the client is closed; last attempt: acquire "a\": b": held`,
		},
	} {
		t.Run(title, func(t *testing.T) {
			err := redlock.WithLastFailure(test.cause, test.last)

			mustEqual(t, "the message", err.Error(), test.want)
			mustEqual(t, "matches the cause", errors.Is(err, test.cause), true)
			mustEqual(t, "matches the last failure", errors.Is(err, test.last), true)
		})
	}
}

func TestErrNamesTheLockOnceAfterAFailedExtension(t *testing.T) {
	locks := redlocktest.New(t)
	l := take(t, locks.Client, "lock")
	locks.Stop(0, 1, 2, 3, 4)
	mustMention(t, l.Extend(t.Context()), "no quorum")

	locks.Expire("lock")

	mustMention(t, l.Err(), `redlock: lock "lock": lease expired: last extension: no quorum`)
}
