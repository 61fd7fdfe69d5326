package redlock_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
)

func TestCallCanRaiseTheClientsQuorumButNotLowerIt(t *testing.T) {
	m, client := clientInMemory(t, redlock.WithQuorum(4))
	ctx, lower := t.Context(), redlock.WithQuorum(3)

	for _, err := range []error{
		errorOf(client.TryAcquire(ctx, "a", lower)),
		errorOf(client.AcquireAll(ctx, []string{"b", "c"}, lower)),
		errorOf(client.Names(lower).Lock(ctx, "d")),
		client.Do(ctx, "e", doNothing, lower),
		client.Lead(ctx, "f", doNothing, lower),
	} {
		requireOnlyError(t, err, redlock.ErrInvalid)
	}

	require.Empty(t, m.requests())
	m.setFault(failOn(errDown, 0))
	require.NoError(t, errorOf(client.TryAcquire(ctx, "same", redlock.WithQuorum(4))))
	require.ErrorIs(t, errorOf(client.TryAcquire(ctx, "raised", redlock.WithQuorum(5))), redlock.ErrNoQuorum)
}

func TestClientsTraceGetsEachEventOfACallOnce(t *testing.T) {
	var events journal
	traceOf := func(owner string) *redlock.Trace {
		return &redlock.Trace{
			Granted: func(string, redlock.Token, time.Duration) { events.add(owner + " granted") },
			Lost:    func(string, error) { events.add(owner + " lost") },
		}
	}
	ofClient := traceOf("client")
	tests := map[string]struct {
		ofCall *redlock.Trace
		want   []string
	}{
		"another trace":  {traceOf("call"), []string{"client granted", "call granted", "client lost", "call lost"}},
		"an empty trace": {&redlock.Trace{}, []string{"client granted", "client lost"}},
		"the same trace": {ofClient, []string{"client granted", "client lost"}},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			m, client := clientInMemory(t, redlock.WithTrace(ofClient))
			opt := redlock.WithTrace(test.ofCall)

			loseLockWith[redlock.ErrLost](m, mustAcquire(t, client, "lock", opt))
			events.assertNewLines(t, test.want...)

			client.Lead(t.Context(), "leader", func(_ context.Context, l *redlock.Lock) error {
				m.putOnAll("leader", "rival")
				loseLockWith[redlock.ErrLost](m, l)
				return nil
			}, opt, redlock.WithMaxWait(0))
			events.assertNewLines(t, test.want...)
		})
	}
}

func TestCallCannotSilenceTheClientsTraceWithNil(t *testing.T) {
	_, client := clientInMemory(t, redlock.WithTrace(&redlock.Trace{}))

	requireOnlyError(t, errorOf(client.TryAcquire(t.Context(), "lock", redlock.WithTrace(nil))), redlock.ErrInvalid)
}
