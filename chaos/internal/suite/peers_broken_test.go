//go:build unix

package suite

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/live/cluster"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// Peers are the third-party locks in a comparison. With "all", a peer whose server cannot start is
// skipped with a note, but a peer that the user asked for by name is never dropped.
func TestOmitBrokenPeersOmitsOnlyThoseThatWereNotNamed(t *testing.T) {
	const failsToStart = "sh -c 'echo no heap >&2; exit 1'"
	broken := cluster.NewPool(cluster.System{Name: "zookeeper", Command: failsToStart, Servers: 1})
	tests := []struct {
		name        string
		selected    string
		wantOmitted int
	}{
		{name: "selected implicitly", selected: "all", wantOmitted: 1},
		{name: "selected by name", selected: "redsync,zookeeper", wantOmitted: 0},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			peers := []externalLock{
				{Name: "redsync"},
				{Name: "zookeeper", clusters: broken},
			}
			s := &Suite{sel: selection{Options: Options{Peers: tt.selected}, external: peers}}
			var out strings.Builder

			err := s.omitBrokenPeers(testenv.Bounded(t), &out)

			require.NoError(t, err)
			assert.Len(t, s.sel.external, len(peers)-tt.wantOmitted)
			assert.Len(t, s.missing, tt.wantOmitted)
			assert.Equal(t, tt.wantOmitted, strings.Count(out.String(), "no heap"), "output:\n%s", &out)
		})
	}
}
