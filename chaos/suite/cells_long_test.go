//go:build unix && long

package suite

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestRunAllLogsEveryAttemptWithTheMastersLogs(t *testing.T) {
	masterstest.Need(t, masters.Process)
	pool := masters.NewPool(masters.Process, t.TempDir())
	defer pool.Close()
	scheme, err := schemes.ByName("single")
	testenv.NoError(t, err)
	scenario := chaos.Scenario{Name: "fails", TTL: time.Minute, Play: func(s *chaos.Script) {
		s.Client(1).Acquire()
		s.Client(2).WaitForLeaseEnd() // it has no lease
	}}
	sel := selection{completed: map[runKey]runResult{}}
	cells, _, err := sel.runAll(testenv.Bounded(t), io.Discard, pool, []live.Run{{Scenario: scenario, Scheme: scheme, Guard: chaos.NoGuard}})
	testenv.NoError(t, err)
	log := sel.completed[runKey{scenario.Name, scheme.Name, chaos.NoGuard}].log
	for _, part := range []string{"longest stall", "requests the lock", "=> inconclusive", "Last lines of master A's log"} {
		if n := strings.Count(log, part); n != cells[0].Runs || n < 2 {
			t.Errorf("the log of %d plays has %q %d times:\n%s", cells[0].Runs, part, n, log)
		}
	}
}
