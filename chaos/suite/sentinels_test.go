//go:build unix && long

package suite

import (
	"bytes"
	"path/filepath"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/report"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestSentinelTimesStopRemovesTheServers(t *testing.T) {
	testenv.RedisServer(t)
	dir := t.TempDir()
	pool := masters.NewPool(masters.ProcessForBenchmarks, dir)
	defer pool.Close()
	times := startSentinelTimes(t.Context(), pool, []chaos.Sentinel{{DownAfter: time.Hour}})
	count := func(pattern string) int {
		files, err := filepath.Glob(filepath.Join(dir, pattern))
		testenv.NoError(t, err)
		return len(files)
	}
	testenv.Eventually(t, "the Sentinels start", func() bool { return count("sentinel-*/sentinel.log") == 6 })
	times.stop()
	if left := count("*"); left > 0 {
		t.Errorf("%d servers are left", left)
	}
}

func TestSentinelTimesAreOmittedWithoutReplicas(t *testing.T) {
	pool := masters.NewPool(embedded.Kind, t.TempDir())
	defer pool.Close()
	times := startSentinelTimes(t.Context(), pool, []chaos.Sentinel{{}})
	defer times.stop()
	var said bytes.Buffer
	all := []report.Measures{{Scheme: "single"}}
	if times.addTo(&said, all); said.Len() > 0 || len(all[0].Sentinel) > 0 {
		t.Errorf("%+v: %s", all, &said)
	}
}
