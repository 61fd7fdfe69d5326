//go:build long

package masters_test

import (
	"testing"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
)

func TestReplicaHasOnlyTheKeysFromBeforeItsPartitionOnEachKind(t *testing.T) {
	onEachKind(t, func(t *testing.T, c masters.Config) {
		m := start(t, c)[0]
		ctx := bounded(t)
		do(t, m, "SET", "before", "1")
		r, err := m.StartReplica(ctx)
		if c.Kind == embedded.Kind {
			mustBe(t, err, masters.ErrUnsupported)
			return
		}
		must(t, err)
		do(t, m, "SET", "copied", "1")
		proved(t)(r.Cut(ctx))
		do(t, m, "SET", "late", "1")
		must(t, m.Kill(ctx))
		proved(t)(r.Promote(ctx))
		assertReply(t, r.Master, "2", "EXISTS", "before", "copied")
		assertReply(t, r.Master, "0", "EXISTS", "late")
		do(t, r.Master, "SET", "late", "2")
		must(t, m.Close())
		must(t, masters.ProbePort(r.Addr()))
	})
}

func TestReturnClosesReplicas(t *testing.T) {
	masterstest.Need(t, masters.Process)
	p := newPool(t, masters.Process)
	all := mustTake(t, p, 1, masters.NoPersistence)
	r, err := all[0].StartReplica(bounded(t))
	must(t, err)
	must(t, p.Return(all))
	must(t, masters.ProbePort(r.Addr()))
	if again := mustTake(t, p, 1, masters.NoPersistence); again[0] != all[0] {
		t.Error("the master was not kept")
	}
}
