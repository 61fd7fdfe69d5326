//go:build unix

package main

import (
	"context"
	"log/slog"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
)

// assertClientLogsNoOutage makes a client of the command wait for a dead master for a minute of virtual
// time. It replaces the default logger, so its caller cannot run in parallel.
func assertClientLogsNoOutage(t *testing.T, opts ...redlock.Option) {
	t.Helper()
	var log sharedOutput
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))

	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Minute) // until go-redis's goroutines have exited
		o, err := redlock.ParseURL("redis://127.0.0.1")
		require.NoError(t, err)
		o.Dialer = func(context.Context, string, string) (net.Conn, error) {
			return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
		}
		dead := connections{redis.NewClient(o)}
		defer dead.close()
		locks, err := new(masterFlags).newClient(dead, append(opts, redlock.WithClock(clock.Runtime()))...)
		require.NoError(t, err)
		defer locks.Close()

		_, err = locks.Acquire(t.Context(), "lock", redlock.WithMaxWait(time.Minute))

		require.ErrorIs(t, err, redlock.ErrNoQuorum)
	})

	assert.Empty(t, log.String())
}

func TestNewClientLogsNoOutage(t *testing.T) { assertClientLogsNoOutage(t) }

func TestRunLogsNoOutage(t *testing.T) {
	r, _ := dailyRunner(t, "lock")
	opts, err := r.options()
	require.NoError(t, err)

	assertClientLogsNoOutage(t, opts...)
}
