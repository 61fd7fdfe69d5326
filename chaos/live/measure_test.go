//go:build long || full

package live_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/check/figures"
	"github.com/quorumlock/quorumlock/chaos/live"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/live/masters/kinds/kindstest"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/chaos/live/proxy"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestMeasureFindsHowManyMastersASchemeCanLoseAndForHowLongOnEachKind(t *testing.T) {
	all, none := figures.Availability{Granted: 5, Tried: 5}, figures.Availability{Tried: 5}
	wantByScheme := map[string][]figures.Availability{ // indexed by the number of masters that are down
		"redlock": {all, all, all, none},
		"single":  {all, none},
	}

	kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) {
		pool := masterstest.NewPool(t, c.Kind)
		for name, want := range wantByScheme {
			t.Run(name, func(t *testing.T) {
				scheme, err := schemes.ByName(name)
				require.NoError(t, err)
				run := live.Run{Pool: pool, Scheme: scheme}
				var got figures.Measures

				assert.NoError(t, live.MeasureDown(testenv.Bounded(t), run, &got))
				assert.Equal(t, want, got.Down)

				err = live.MeasureFailover(testenv.Bounded(t), run, &got)
				if name == "single" && c.Kind == embedded.Kind {
					assert.ErrorIs(t, err, masters.ErrKind, "embedded masters have no replicas")
					return
				}
				require.NoError(t, err)
				assert.Positive(t, got.FailoverMS)
			})
		}
	})
}

func TestMeasureDownDoesNotCountASlowMasterAsDown(t *testing.T) {
	master := masterstest.Start(t, masters.Config{Kind: embedded.Kind, N: 1})[0]
	link, err := proxy.New(master.Addr())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, link.Close()) })

	scheme, err := schemes.ByName("redlock-one")
	require.NoError(t, err)
	pool := masterstest.NewPool(t, masters.Existing([]string{master.URL(link.Addr())}))
	link.Delay(proxy.Replies, schemes.MasterTimeout(time.Second, 0)*11/10) // 10% beyond the first timeout

	var got figures.Measures
	err = live.MeasureDown(testenv.Bounded(t), live.Run{Pool: pool, Scheme: scheme}, &got)

	require.ErrorIs(t, err, masters.ErrUnsupported, "an existing master cannot be killed")
	assert.Equal(t, []figures.Availability{{Granted: 5, Tried: 5}}, got.Down)
}
