package redlock_test

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"

	"github.com/hashicorp/go-multierror"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

func TestQuorumErrorUsesTheOperationsVerb(t *testing.T) {
	locks := redlocktest.New(t)
	l := mustAcquire(t, locks.Client, "lock")
	locks.Stop(0, 1, 2, 3, 4)

	_, acquireErr := locks.TryAcquire(t.Context(), "other")
	extendErr := l.Extend(t.Context())
	releaseErr := l.Release(t.Context())

	require.ErrorContains(t, acquireErr, "0 of 5 masters granted")
	require.ErrorContains(t, extendErr, "0 of 5 masters extended")
	require.ErrorContains(t, releaseErr, "0 of 5 masters released")
}

// WithLastFailure joins the reason why a wait ended with the error of the last attempt. If both
// messages begin with the same prefix, it must appear only once.
func TestNestedErrorsNameTheLockOnce(t *testing.T) {
	// The name contains the characters that end the prefix, which would mislead a naive search.
	const lockName = `a": b`
	const prefix = `redlock: acquire "a\": b": `
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	canceled := redlock.ContextError(ctx, "acquire", lockName)
	held := errors.New(prefix + "held")

	tests := map[string]struct {
		cause, last error
		want        string
	}{
		"a refused attempt": {
			cause: canceled,
			last:  held,
			want:  prefix + "context canceled; last attempt: held",
		},
		"an interrupted attempt": {
			cause: canceled,
			last:  redlock.WithLastFailure(canceled, held),
			want:  prefix + "context canceled; last attempt: held",
		},
		"a failed minimum hold": {
			cause: canceled,
			last:  redlock.HoldError(lockName, errors.New(`redlock: extend "a\": b": no quorum`)),
			want: prefix + "context canceled; last attempt: the minimum hold was not confirmed, " +
				"and may remain if the release also fails: no quorum",
		},
		"a different lock": {
			cause: canceled,
			last:  errors.New(`redlock: acquire "c": held`),
			want:  prefix + `context canceled; last attempt: acquire "c": held`,
		},
		"a closed client": {
			cause: redlock.ErrClosed,
			last:  held,
			want:  `the client is closed; last attempt: acquire "a\": b": held`,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			err := redlock.WithLastFailure(test.cause, test.last)

			assert.EqualError(t, err, test.want)
			assert.ErrorIs(t, err, test.cause)
			assert.ErrorIs(t, err, test.last)
		})
	}
}

func TestErrNamesTheLockOnceAfterAFailedExtension(t *testing.T) {
	locks := redlocktest.New(t)
	l := mustAcquire(t, locks.Client, "lock")
	locks.Stop(0, 1, 2, 3, 4)
	require.ErrorContains(t, l.Extend(t.Context()), "no quorum")

	locks.Expire("lock")

	require.ErrorContains(t, l.Err(), `redlock: lock "lock": lease expired: last extension: no quorum`)
}

// A MasterError begins with the master's address, so it omits the addresses in a network error's
// text.
func TestMasterErrorPrintsTheAddressOnce(t *testing.T) {
	local := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 50000}
	remote := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 6379}
	tests := []struct {
		master, op   string
		source, addr net.Addr
		want         string
	}{
		{master: "127.0.0.1:6379", op: "dial", addr: remote, want: "dial tcp: EOF"},
		{master: "127.0.0.1:6379", op: "read", source: local, addr: remote, want: "read tcp: EOF"},
		{master: "127.0.0.1:6379", op: "write", source: local, addr: remote, want: "write tcp: EOF"},
		{master: "[::1]:6379", op: "dial", addr: &net.TCPAddr{IP: net.IPv6loopback, Port: 6379}, want: "dial tcp: EOF"},
		{master: "/a b.sock", op: "dial", addr: &net.UnixAddr{Net: "unix", Name: "/a b.sock"}, want: "dial unix: EOF"},
		// The IP address stays if the master is known by a host name.
		{master: "localhost:6379", op: "dial", addr: remote, want: "dial tcp 127.0.0.1:6379: EOF"},
	}
	for _, test := range tests {
		t.Run(test.op+" "+test.master, func(t *testing.T) {
			network := &net.OpError{
				Op:     test.op,
				Net:    test.addr.Network(),
				Source: test.source,
				Addr:   test.addr,
				Err:    io.EOF,
			}
			master := &redlock.MasterError{Node: test.master, Err: network}
			failure := &redlock.QuorumError{Errors: multierror.Append(nil, master)}

			want := test.master + ": " + test.want
			assert.EqualError(t, master, want)
			assert.Equal(t, want, failure.Reasons()[0])

			// The original error is still wrapped.
			found, _ := errors.AsType[*net.OpError](master)
			assert.Same(t, network, found)
			assert.ErrorIs(t, master, io.EOF)
		})
	}
}
