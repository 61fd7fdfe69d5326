//go:build long

package cluster

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// startServerReplying starts a fake server that gives the same reply to every request for the time.
// The shell expands reply, so its quotes must be escaped.
func startServerReplying(t *testing.T, reply string) *Server {
	t.Helper()
	testenv.Compiler(t) // for the library that shifts the server's clock
	p := newPool(t, 1, ready+`while read request; do echo "`+reply+`"; done`)
	c := mustTake(t, p)
	t.Cleanup(func() { require.NoError(t, p.Return(c)) })
	return c.Servers[0]
}

func TestStepClockLastsAcrossARestart(t *testing.T) {
	const currentTime = `{\"time_us\":$(date +%s)000000}`
	server := startServerReplying(t, currentTime)

	_, err := server.StepClock(testenv.Bounded(t), time.Hour)
	require.NoError(t, err)
	require.NoError(t, server.Kill(t.Context()))
	require.NoError(t, server.Restart(t.Context()))

	now, err := server.time(t.Context())
	require.NoError(t, err)
	assert.GreaterOrEqual(t, time.Until(now), time.Minute, "how far the clock is ahead")
}

// If a clock jump failed silently, a lock would seem to survive a fault that never happened.
func TestStepClockFailsIfItCannotVerifyItsEffect(t *testing.T) {
	tests := []struct {
		name    string
		reply   string
		wantErr error
	}{
		{name: "clock stands still", reply: `{\"time_us\":1}`, wantErr: masters.ErrNoEffect},
		{name: "server cannot tell the time", reply: `{\"error\":\"the reason\"}`, wantErr: masters.ErrUnsupported},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			server := startServerReplying(t, tt.reply)

			_, err := server.StepClock(testenv.Bounded(t), time.Hour)

			assert.ErrorIs(t, err, tt.wantErr)
		})
	}
}
