//go:build long || full

package live_test

import (
	"context"
	"slices"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/live"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/schemes"
)

// recordingKind notes the persistence of the masters that it prepares.
type recordingKind struct {
	masters.Kind
	prepared []masters.Persistence
}

func (k *recordingKind) Prepare(ctx context.Context, dir string, p masters.Persistence) (masters.StartFunc, error) {
	k.prepared = append(k.prepared, p)
	return k.Kind.Prepare(ctx, dir, p)
}

func TestMeasureDiskUsesMastersWithAndWithoutFsync(t *testing.T) {
	scheme, err := schemes.ByName("setnx")
	must(t, err)
	kind := &recordingKind{Kind: embedded.Kind}
	costs, err := live.MeasureDisk(bounded(t), live.Run{Pool: newPool(t, kind), Scheme: scheme})
	must(t, err)
	if !slices.Equal(kind.prepared, []masters.Persistence{masters.NoPersistence, masters.AOFAlways}) || costs[0].Memory.Median <= 0 || costs[1].Fsync.Median <= 0 {
		t.Errorf("%+v on %v", costs, kind.prepared)
	}
}
