//go:build long || full

package live_test

import (
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos/check/figures"
	"github.com/quorumlock/quorumlock/chaos/live"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/chaos/live/proxy"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestMeasureFindsHowManyMastersASchemeCanLoseAndForHowLongOnEachKind(t *testing.T) {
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

func TestMeasureDownDoesNotCountASlowMasterAsDown(t *testing.T) {
	master := masterstest.Start(t, masters.Config{Kind: embedded.Kind, N: 1})[0]
	link, err := proxy.New(master.Addr())
	must(t, err)
	t.Cleanup(func() { must(t, link.Close()) })
	scheme, err := schemes.ByName("redlock-one")
	must(t, err)
	r, m := live.Run{Pool: newPool(t, masters.Existing([]string{master.URL(link.Addr())})), Scheme: scheme}, new(figures.Measures)
	link.Delay(proxy.Replies, schemes.MasterTimeout(time.Second, 0)*11/10)
	testenv.ErrorIs(t, live.MeasureDown(bounded(t), r, m), masters.ErrUnsupported) // it cannot kill an existing master
	if want := []figures.Availability{{Granted: 5, Tried: 5}}; !slices.Equal(m.Down, want) {
		t.Errorf("%v, want %v", m.Down, want)
	}
}
