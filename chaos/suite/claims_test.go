//go:build unix && long

package suite

import (
	"io"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/report"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestMeasureClaimsMeasuresPausesButNotTheDiskOnMiniredis(t *testing.T) {
	pool := masters.NewPool(embedded.Kind, t.TempDir())
	defer pool.Close()
	var r report.Results
	testenv.NoError(t, selection{Options: Options{Schedules: 1, Pauses: time.Millisecond}}.measureClaims(t.Context(), io.Discard, pool, &r))
	if r.Disk != nil || len(r.Pauses) != 2 || r.Pauses[1].Workers == 0 || r.Pauses[1].Watched < time.Millisecond {
		t.Errorf("%+v", r)
	}
}
