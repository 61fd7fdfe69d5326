//go:build long && unix

package suite

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check/figures"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

func TestSentinelTimesStopRemovesTheServers(t *testing.T) {
	testenv.RedisServer(t)
	dir := t.TempDir()
	pool := masters.NewPool(masters.ProcessForBenchmarks, dir)
	defer pool.Close()
	glob := func(pattern string) []string {
		files, err := filepath.Glob(filepath.Join(dir, pattern))
		require.NoError(t, err)
		return files
	}

	// With this setting, the measurement cannot finish by itself.
	times := startSentinelTimes(t.Context(), pool, []chaos.Sentinel{{DownAfter: time.Hour}})
	const sentinels = 6 // three for each of the two measured locks
	testenv.Eventually(t, "the Sentinels start", func() bool { return len(glob("sentinel-*/sentinel.log")) == sentinels })

	times.stop()

	assert.Empty(t, glob("*"), "folders of servers remain")
}

// miniredis does not support replication.
func TestSentinelTimesAreOmittedWithoutReplicas(t *testing.T) {
	pool := newPool(t, embedded.Kind)
	times := startSentinelTimes(t.Context(), pool, []chaos.Sentinel{{}})
	defer times.stop()
	var out strings.Builder
	measures := []figures.Measures{{Scheme: "single"}}

	times.addTo(&out, measures)

	assert.Empty(t, out.String(), "the omission is not an error to report")
	assert.Empty(t, measures[0].Sentinel)
}
