// Package kindstest runs a test against each kind of master. It is an implementation detail of the
// chaos harness, kept separate from masterstest so that tests in nested modules do not depend on
// the Docker client.
package kindstest

import (
	"testing"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
)

var kinds = []masters.Kind{masters.Process, embedded.Kind}

// OnEachKind runs test as a subtest for each kind, passing the configuration for a single master.
// The kinds are process and embedded, or docker with the containers build tag. Without
// redis-server, the process kind is left out; see [masterstest.HasServer].
func OnEachKind(t *testing.T, test func(t *testing.T, c masters.Config)) {
	for _, kind := range kinds {
		if kind == masters.Process && !masterstest.HasServer(t) {
			continue
		}
		t.Run(kind.String(), func(t *testing.T) {
			masterstest.Need(t, kind)
			test(t, masters.Config{Kind: kind, N: 1, Dir: t.TempDir()})
		})
	}
}

// OnEachMaster is like [OnEachKind] but passes a running master without persistence.
func OnEachMaster(t *testing.T, test func(t *testing.T, m *masters.Master)) {
	OnEachKind(t, func(t *testing.T, c masters.Config) { test(t, masterstest.Start(t, c)[0]) })
}
