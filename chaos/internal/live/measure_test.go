//go:build long

package live_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/check/figures"
	"github.com/quorumlock/quorumlock/chaos/internal/live"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/servers/masters/proxy"
	"github.com/quorumlock/quorumlock/internal/testing/kindstest"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// MeasureDown makes five attempts to acquire the lock for each number of masters that are down.
var (
	available   = figures.Availability{Granted: 5, Tried: 5}
	unavailable = figures.Availability{Granted: 0, Tried: 5}
)

func TestMeasureFindsHowManyMastersASchemeCanLoseAndForHowLongOnEachKind(t *testing.T) {
	tests := []struct {
		scheme string
		want   []figures.Availability // indexed by the number of masters that are down
	}{
		// Redlock needs three of its five masters.
		{scheme: "redlock", want: []figures.Availability{0: available, 1: available, 2: available, 3: unavailable}},
		{scheme: "single", want: []figures.Availability{0: available, 1: unavailable}},
	}

	kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) {
		pool := masterstest.NewPool(t, c.Kind)
		for _, tt := range tests {
			t.Run(tt.scheme, func(t *testing.T) {
				scheme, err := schemes.ByName(tt.scheme)
				require.NoError(t, err)
				run := live.Run{Pool: pool, Scheme: scheme}
				var got figures.Measures

				// How many masters can be down?
				assert.NoError(t, live.MeasureDown(testenv.Bounded(t), run, &got))
				assert.Equal(t, tt.want, got.Down)

				// How long is the lock unavailable after a master fails?
				err = live.MeasureFailover(testenv.Bounded(t), run, &got)
				if tt.scheme == "single" && c.Kind == embedded.Kind {
					assert.ErrorIs(t, err, masters.ErrKind, "embedded masters have no replicas")
					return
				}
				require.NoError(t, err)
				assert.Positive(t, got.FailoverMS)
			})
		}
	})
}

// The only master replies too late for the first timeout, yet every attempt must count as granted in
// the end. To put a proxy in front of the master, the test passes it as an existing one. MeasureDown
// cannot kill such a master, so it stops with an error after its first result.
func TestMeasureDownDoesNotCountASlowMasterAsDown(t *testing.T) {
	master := masterstest.Start(t, masters.Config{Kind: embedded.Kind, N: 1})[0]
	link, err := proxy.New(master.Addr())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, link.Close()) })

	scheme, err := schemes.ByName("redlock-one")
	require.NoError(t, err)
	pool := masterstest.NewPool(t, masters.Existing([]string{master.URL(link.Addr())}))
	const ttl, noRetries = time.Second, 0
	link.Delay(proxy.Replies, schemes.MasterTimeout(ttl, noRetries)*11/10) // 10% beyond the first timeout

	var got figures.Measures
	err = live.MeasureDown(testenv.Bounded(t), live.Run{Pool: pool, Scheme: scheme}, &got)

	require.ErrorIs(t, err, masters.ErrUnsupported, "an existing master cannot be killed")
	assert.Equal(t, []figures.Availability{available}, got.Down, "the result with no master down")
}
