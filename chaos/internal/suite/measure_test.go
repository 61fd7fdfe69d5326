//go:build long && unix

package suite

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/live"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// oneAtATime is the number of measurements that may run in parallel.
const oneAtATime = 1

func TestMeasureReturnsAllMeasurements(t *testing.T) {
	testenv.RedisServer(t)
	ctx := t.Context()
	pool := newPool(t, masters.Process)

	tests := []struct {
		scheme      string
		wantOutages int // one for each number of stopped masters, from none to a majority
	}{
		{scheme: "single", wantOutages: 2},
		{scheme: "redlock", wantOutages: 4},
	}
	for _, tt := range tests {
		t.Run(tt.scheme, func(t *testing.T) {
			scheme := schemeNamed(t, tt.scheme)
			runs := []live.Run{{Pool: pool, Scheme: scheme}}
			outages, waitForOutages := startMeasureDown(ctx, runs)
			waitForOutages()

			all, err := selection{}.measure(ctx, io.Discard, runs, oneAtATime, outages, live.MeasureFailover)

			require.NoError(t, err)
			m := all[0]
			assert.Positive(t, m.AcquireN)
			assert.Positive(t, m.AcquireP50MS)
			assert.GreaterOrEqual(t, m.AcquireP99MS, m.AcquireP50MS)
			assert.Positive(t, m.PairsPerS.Median)
			assert.Positive(t, m.FailoverMS)
			assert.Len(t, m.Down, tt.wantOutages)
			require.Len(t, m.Latency, 3, "want added round trips of 0, 1 and 10 ms")
			at10ms := m.Latency[2]
			assert.GreaterOrEqual(t, at10ms.AcquireMS.Median, 10.0, "acquiring takes at least one round trip")
		})
	}
}

// The other built-in locks send the same requests to acquire a lock as one of these.
func TestMeasuredSelectsSevenBuiltInLocks(t *testing.T) {
	assert.Len(t, measured(schemes.All()), 7)
}

// A user's lock program must not cost the other locks their measurements. This one is false(1).
func TestMeasureContinuesIfALockProgramFails(t *testing.T) {
	pool := newPool(t, embedded.Kind)
	broken := live.Run{Pool: pool, Scheme: chaos.Scheme{Name: "mine", Program: "false", Masters: 1}}
	var out strings.Builder

	all, err := selection{}.measure(t.Context(), &out, []live.Run{broken}, oneAtATime, live.MeasureDown, live.MeasureFailover)

	require.NoError(t, err, out.String())
	assert.Len(t, all, 1)
	assert.Contains(t, out.String(), "measure mine")
}

func TestMeasureFailsIfABuiltInLockFails(t *testing.T) {
	pool := newPool(t, embedded.Kind)
	broken := live.Run{Pool: pool, Scheme: chaos.Scheme{Name: "no-such-lock", Masters: 1}}

	_, err := selection{}.measure(t.Context(), io.Discard, []live.Run{broken}, oneAtATime, live.MeasureDown, live.MeasureFailover)

	assert.Error(t, err)
}
