package sim_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// Getting a holder from a lock must not change the schedule, or stored plans would replay differently.
// Times are compared as printed, because the lock's context can round an expiry by a nanosecond.
func TestHoldersChangeARunOnlyIfATokenIsRefusedAsRepeated(t *testing.T) {
	const seeds = 40
	scheme, err := schemes.ByName("redlock")
	require.NoError(t, err)

	for _, fault := range sim.Faults() {
		for seed := range uint64(seeds) {
			plan := sim.Cell{Scheme: scheme, Fault: fault, Guard: chaos.GuardReadsWrites}.Draw(seed)
			plan.Bare = false
			withHolders := sim.Run(scheme, plan, nil).History
			plan.Bare = true
			bare := sim.Run(scheme, plan, nil).History

			if i := slices.IndexFunc(withHolders, func(e chaos.Event) bool { return e.SameToken }); i >= 0 {
				withHolders, bare = withHolders[:i], bare[:i]
			}
			require.Equal(t, bare.String(), withHolders.String(), plan.Replay())
		}
	}
}

// A repeated token is acceptable only if a wrong clock and data loss explain it, and the guard can
// tell the holders apart.
func TestRunAcceptsARepeatedTokenOnlyWithHolders(t *testing.T) {
	scheme, err := schemes.ByName("redlock-one")
	require.NoError(t, err)
	fault, err := sim.FaultByName("lost-memory-and-clock")
	require.NoError(t, err)

	repeats := 0
	for seed := range uint64(200) {
		plan := sim.Cell{Scheme: scheme, Fault: fault, Guard: chaos.GuardReadsWrites}.Draw(seed)
		verdict := sim.Run(scheme, plan, nil).Verdict
		if verdict.TokenFaults == 0 {
			continue
		}
		repeats++
		assert.Equal(t, chaos.Holds, verdict.Outcome, plan.Replay())
		plan.Bare = true
		assert.Equal(t, chaos.Breaks, sim.Run(scheme, plan, nil).Verdict.Outcome, plan.Replay())
	}
	assert.Positive(t, repeats)
}
