//go:build long

package masters_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

func TestAvailableRefusesMoreExistingMastersThanARunCanHave(t *testing.T) {
	_, err := masters.Existing(make([]string, chaos.MaxMasters+1)).Available(t.Context())

	require.Error(t, err)
	assert.Regexp(t, fmt.Sprintf("supports 1 to %d$", chaos.MaxMasters), err.Error())
}

// Existing masters belong to the user, so the harness must never disturb them.
func TestExistingMastersRefuseAllFaults(t *testing.T) {
	urls := masterstest.StartExistingOf(t, masterstest.ProcessOrEmbedded(t), 5)
	ctx := testenv.Bounded(t)
	m := mustTake(t, masterstest.NewPool(t, masters.Existing(urls)), 1, masters.NoPersistence)[0]

	tests := []struct {
		name string // the word that the error uses for the fault
		err  error
	}{
		{name: "kill", err: m.Kill(ctx)},
		{name: "restart", err: m.Restart(ctx)},
		{name: "power", err: errorOf(m.PowerLoss(ctx))},
		{name: "pause", err: errorOf(m.Pause(ctx))},
		{name: "resume", err: m.Resume(ctx)},
		{name: "step", err: errorOf(m.StepClock(ctx, time.Minute))},
		{name: "evict", err: errorOf(m.Evict(ctx, "allkeys-lru", "lock"))},
		{name: "a replica", err: errorOf(m.StartReplica(ctx))},
	}
	for _, tt := range tests {
		assert.ErrorIs(t, tt.err, masters.ErrUnsupported, tt.name)
		assert.ErrorContains(t, tt.err, tt.name, "the error must name the fault")
	}
}

func TestReturnDeletesOnlyHarnessKeys(t *testing.T) {
	urls := masterstest.StartExistingOf(t, masterstest.ProcessOrEmbedded(t), 5)
	p := masterstest.NewPool(t, masters.Existing(urls))

	// The warning tells the user which keys the harness will write.
	assert.Contains(t, p.Warning(), p.Lock())
	assert.NotContains(t, p.Warning(), masterstest.Password)

	// The owner has a key with a name like those of the harness.
	all := mustTake(t, p, 1, masters.NoPersistence)
	owner, err := masters.NewClient(urls[0])
	require.NoError(t, err)
	defer owner.Close()
	masterstest.Do(t, owner, "SET", "quorumlock-chaos", "of another user")

	// Neither a client of the run nor the harness itself can delete the owner's key.
	runClient, err := masters.NewClient(all[0].URL(all[0].Addr()))
	require.NoError(t, err)
	defer runClient.Close()
	require.ErrorContains(t, runClient.FlushAll(testenv.Bounded(t)).Err(), "NOPERM")
	require.ErrorContains(t, all[0].Client().FlushAll(testenv.Bounded(t)).Err(), "NOPERM")

	// Return deletes the run's key, and keeps the owner's.
	do(t, all[0], "SET", p.Lock()+":fence", "1")
	require.NoError(t, p.Return(all))

	assert.Equal(t, "quorumlock-chaos", masterstest.Do(t, owner, "KEYS", "*"))
}
