//go:build long && unix

package suite

import (
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
)

func TestMeasureClaimsMeasuresPausesButNotTheDiskOnMiniredis(t *testing.T) {
	pool := newPool(t, embedded.Kind)
	sel := selection{All: true, Schedules: 1, Pauses: time.Millisecond}
	var results report.Results

	err := sel.measureClaims(t.Context(), io.Discard, pool, &results)

	require.NoError(t, err)
	assert.Nil(t, results.Disk)
	require.Len(t, results.Pauses, 2, "want an idle and a busy measurement")
	busy := results.Pauses[1]
	assert.Positive(t, busy.Workers)
	assert.GreaterOrEqual(t, busy.Watched, time.Millisecond)
}
