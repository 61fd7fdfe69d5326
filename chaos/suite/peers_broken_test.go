//go:build unix

package suite

import (
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live/cluster"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestOmitBrokenPeersOmitsOnlyThoseThatWereNotNamed(t *testing.T) {
	broken := cluster.NewPool(cluster.System{Name: "zookeeper", Command: "sh -c 'echo no heap >&2; exit 1'", Servers: 1})
	peers := []externalLock{{Scheme: chaos.Scheme{Name: "redsync"}}, {Scheme: chaos.Scheme{Name: "zookeeper"}, clusters: broken}}
	for want, left := range map[string]int{"all": 1, "redsync,zookeeper": 2} {
		s := &Suite{sel: selection{Options: Options{Peers: want}, external: peers}}
		var said strings.Builder
		testenv.NoError(t, s.omitBrokenPeers(testenv.Bounded(t), &said))
		omitted := len(peers) - left
		if len(s.sel.external) != left || len(s.missing) != omitted || strings.Count(said.String(), "no heap") != omitted {
			t.Errorf("%s: %d peers are left, and %q are missing: %s", want, len(s.sel.external), s.missing, &said)
		}
	}
}
