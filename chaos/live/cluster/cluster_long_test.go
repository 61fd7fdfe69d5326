//go:build long

package cluster

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestStepClockProvesItsEffect(t *testing.T) {
	testenv.Compiler(t)
	tests := []struct {
		name    string
		reply   string // to a request for the time, quoted for the shell
		wantErr error
	}{
		{name: "clock moves", reply: `{\"time_us\":$(date +%s)000000}`},
		{name: "clock stands still", reply: `{\"time_us\":1}`, wantErr: masters.ErrNoEffect},
		{name: "server cannot tell the time", reply: `{\"error\":\"the reason\"}`, wantErr: masters.ErrUnsupported},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			p := newPool(t, 1, ready+`while read request; do echo "`+tt.reply+`"; done`)
			c := mustTake(t, p)
			defer func() { require.NoError(t, p.Return(c)) }()
			server := c.Servers[0]

			_, err := server.StepClock(testenv.Bounded(t), time.Hour)

			if tt.wantErr != nil {
				assert.ErrorIs(t, err, tt.wantErr)
				return
			}
			require.NoError(t, err)

			require.NoError(t, server.Kill(t.Context()))
			require.NoError(t, server.Restart(t.Context()))

			now, err := server.time(t.Context())
			require.NoError(t, err)
			assert.GreaterOrEqual(t, time.Until(now), time.Minute, "the clock must stay ahead after a restart")
		})
	}
}
