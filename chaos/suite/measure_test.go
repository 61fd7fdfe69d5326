//go:build unix && long

package suite

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestMeasureReturnsAllMeasurements(t *testing.T) {
	testenv.RedisServer(t)
	pool := newPool(t, masters.Process)

	for _, name := range []string{"single", "redlock"} {
		scheme := schemeNamed(t, name)
		runs := []live.Run{{Pool: pool, Scheme: scheme}}
		down, wait := startMeasureDown(t.Context(), runs)
		wait()

		all, err := measure(t.Context(), io.Discard, runs, 1, down, live.MeasureFailover)

		require.NoError(t, err, name)
		m := all[0]
		assert.Positive(t, m.AcquireN, name)
		assert.Positive(t, m.AcquireP50MS, name)
		assert.GreaterOrEqual(t, m.AcquireP99MS, m.AcquireP50MS, name)
		assert.Positive(t, m.PairsPerS.Median, name)
		assert.Positive(t, m.FailoverMS, name)
		assert.Len(t, m.Down, min(scheme.Masters+1, 4), "%s: from no master down to at most three", name)
		require.Len(t, m.Latency, 3, name)
		assert.GreaterOrEqual(t, m.Latency[2].AcquireMS.Median, 10.0, "%s: with the longest added round trip", name)
	}
}

// The other built-in locks send the same requests to acquire a lock as one of these.
func TestMeasuredSelectsSevenBuiltInLocks(t *testing.T) {
	assert.Len(t, measured(schemes.All()), 7)
}

func TestMeasureContinuesIfALockProgramFails(t *testing.T) {
	pool := newPool(t, embedded.Kind)
	broken := live.Run{Pool: pool, Scheme: chaos.Scheme{Name: "mine", Program: "false", Masters: 1}}
	var out strings.Builder

	all, err := measure(t.Context(), &out, []live.Run{broken}, 1, live.MeasureDown, live.MeasureFailover)

	require.NoError(t, err, out.String())
	assert.Len(t, all, 1)
	assert.Contains(t, out.String(), "measure mine")
}

func TestMeasureFailsIfABuiltInLockFails(t *testing.T) {
	pool := newPool(t, embedded.Kind)
	broken := live.Run{Pool: pool, Scheme: chaos.Scheme{Name: "no-such-lock", Masters: 1}}

	_, err := measure(t.Context(), io.Discard, []live.Run{broken}, 1, live.MeasureDown, live.MeasureFailover)

	assert.Error(t, err)
}
