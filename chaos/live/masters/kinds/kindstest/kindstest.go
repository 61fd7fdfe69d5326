// Package kindstest is plumbing of the chaos harness: it runs a test on each kind of master. It is
// apart from masterstest, so that the tests of nested modules do not depend on Docker's client.
package kindstest

import (
	"testing"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
)

var kinds = []masters.Kind{masters.Process, embedded.Kind}

// OnEachKind runs a test with the settings of one master: as a process and embedded or, with the build tag containers, in a container.
// Without redis-server it runs only embedded, as [masterstest.HasServer] reports.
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

// OnEachMaster is OnEachKind with a master that was started, without persistence.
func OnEachMaster(t *testing.T, test func(t *testing.T, m *masters.Master)) {
	OnEachKind(t, func(t *testing.T, c masters.Config) { test(t, masterstest.Start(t, c)[0]) })
}
