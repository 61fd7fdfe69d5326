//go:build unix && long

package suite

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestMeasureReturnsAllMeasurements(t *testing.T) {
	testenv.RedisServer(t)
	pool := masters.NewPool(masters.Process, t.TempDir())
	defer pool.Close()
	for _, name := range []string{"single", "redlock"} {
		scheme, err := schemes.ByName(name)
		testenv.NoError(t, err)
		runs := []live.Run{{Pool: pool, Scheme: scheme}}
		down, wait := startMeasureDown(t.Context(), runs)
		wait()
		all, err := measure(t.Context(), io.Discard, runs, 1, down, live.MeasureFailover)
		testenv.NoError(t, err)
		m := all[0]
		if m.AcquireN == 0 || len(m.Latency) != 3 || m.Latency[2].AcquireMS.Median < 10 || m.PairsPerS.Median <= 0 ||
			m.AcquireP50MS <= 0 || m.AcquireP99MS < m.AcquireP50MS || m.FailoverMS <= 0 || len(m.Down) != min(scheme.Masters+1, 4) {
			t.Errorf("%+v", m)
		}
	}
	if names := measured(schemes.All()); len(names) != 7 {
		t.Errorf("measured are %v", names)
	}
}

func TestMeasureContinuesIfALockProgramFails(t *testing.T) {
	pool := masters.NewPool(embedded.Kind, t.TempDir())
	defer pool.Close()
	broken := live.Run{Pool: pool, Scheme: chaos.Scheme{Name: "mine", Program: "false", Masters: 1}}
	var said bytes.Buffer
	all, err := measure(t.Context(), &said, []live.Run{broken}, 1, live.MeasureDown, live.MeasureFailover)
	if err != nil || len(all) != 1 || !strings.Contains(said.String(), "measure mine") {
		t.Errorf("%+v, %v: %s", all, err, &said)
	}
	broken.Scheme.Program, broken.Scheme.Name = "", "no-such-lock"
	if _, err := measure(t.Context(), &said, []live.Run{broken}, 1, live.MeasureDown, live.MeasureFailover); err == nil {
		t.Error("no error for a built-in lock")
	}
}
