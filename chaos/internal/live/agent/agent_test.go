package agent

import (
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9/logging"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// TestMain lets this test binary double as the client processes.
func TestMain(m *testing.M) {
	logging.Disable()
	RunClientIfChild()
	os.Exit(m.Run())
}

// noResource is the resource address for a client that never reads or writes.
const noResource = ""

// noServers is the server list for the scheme "no-lock", which needs none.
var noServers []Server

// The harness kills clients on purpose, but a panic is a bug that must not go unnoticed.
func TestCloseReportsAPanicButNotAKill(t *testing.T) {
	tests := []struct {
		name   string
		signal syscall.Signal
		want   error
	}{
		{name: "panic", signal: syscall.SIGABRT, want: ErrPanic}, // the runtime exits as it does after a panic
		{name: "kill", signal: syscall.SIGKILL, want: nil},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			config := Config{Name: "1", Scheme: "no-lock", TTL: time.Second}
			client, err := Start(testenv.Bounded(t), config, noServers, noResource)
			require.NoError(t, err)

			require.NoError(t, client.process.Signal(tt.signal))
			<-client.process.Done()

			assert.ErrorIs(t, client.Close(), tt.want)
		})
	}
}
