package live_test

import (
	"slices"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/check/figures"
	"github.com/quorumlock/quorumlock/chaos/live"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestMeasureFindsHowManyMastersASchemeCanLoseAndForHowLong(t *testing.T) {
	all, none := figures.Availability{Granted: 5, Tried: 5}, figures.Availability{Tried: 5}
	onEachKind(t, func(t *testing.T, c masters.Config) {
		pool := newPool(t, c.Kind)
		for name, want := range map[string][]figures.Availability{"redlock": {all, all, all, none}, "single": {all, none}} {
			scheme, err := schemes.ByName(name)
			must(t, err)
			r, m := live.Run{Pool: pool, Scheme: scheme}, new(figures.Measures)
			if err := live.MeasureDown(bounded(t), r, m); err != nil || !slices.Equal(m.Down, want) {
				t.Errorf("%s: %v, %v, want %v", name, m.Down, err, want)
			}
			err = live.MeasureFailover(bounded(t), r, m)
			if name == "single" && c.Kind == embedded.Kind { // which has no replicas
				testenv.ErrorIs(t, err, masters.ErrKind)
			} else if err != nil || m.FailoverMS <= 0 {
				t.Errorf("%s: %v ms, %v", name, m.FailoverMS, err)
			}
		}
	})
}
