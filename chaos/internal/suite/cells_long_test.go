//go:build long && unix

package suite

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/live"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

func TestRunAllLogsEveryAttemptWithTheMastersLogs(t *testing.T) {
	masterstest.Need(t, masters.Process)
	pool := newPool(t, masters.Process)
	scheme := schemeNamed(t, "single")
	scenario := chaos.Scenario{Name: "fails", TTL: time.Minute, Play: func(s *chaos.Script) {
		s.Client(1).Acquire()
		s.Client(2).WaitForLeaseEnd() // always fails, because client 2 has no lease
	}}
	sel := selection{completed: map[runKey]runResult{}}
	runs := []live.Run{{Scenario: scenario, Scheme: scheme, Guard: chaos.NoGuard}}

	cells, _, err := sel.runAll(testenv.Bounded(t), io.Discard, pool, runs)

	require.NoError(t, err)
	attempts := cells[0].Runs
	assert.GreaterOrEqual(t, attempts, 2, "an inconclusive run must be retried")
	log := sel.completed[runKey{scenario.Name, scheme.Name, chaos.NoGuard}].log
	for _, part := range []string{"longest stall", "requests the lock", "=> inconclusive", "Last lines of master A's log"} {
		assert.Equal(t, attempts, strings.Count(log, part), "want %q once per attempt:\n%s", part, log)
	}
}
