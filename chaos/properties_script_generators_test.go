//go:build unix && !race

package chaos_test

import (
	"slices"

	"pgregory.net/rapid"
)

// scripts generates scripts with the given faults. Each client can reach a majority of the masters.
func scripts(lock string, faults ...action) *rapid.Generator[script] {
	return scriptsOfAtLeast(0, lock, faults...)
}

const (
	// manySteps is the minimum script length for a property that must hold. rapid favors short
	// slices, in which the clients rarely contend.
	manySteps = 12
	maxSteps  = 20
)

// longScripts generates scripts with pauses, delayed writes, and either crashes or clock jumps.
// Combining the last two can repeat a token, as properties_virtual_test.go shows.
func longScripts(lock string) *rapid.Generator[script] {
	return rapid.OneOf(
		scriptsOfAtLeast(manySteps, lock, pause, kill, delayWrite),
		scriptsOfAtLeast(manySteps, lock, pause, jump, jumpBack, delayWrite),
	)
}

// scriptsWithoutPartitions generates long scripts without partitions. Only master A fails, so they work
// with any number of masters.
func scriptsWithoutPartitions(fault action) *rapid.Generator[script] {
	// A single master has no minority from which a client could be partitioned.
	return scriptsOfAtLeast(manySteps, oneRedis, fault)
}

// scriptsOfAtLeast is like scripts, but with a minimum number of steps.
func scriptsOfAtLeast(minSteps int, lock string, faults ...action) *rapid.Generator[script] {
	scheme := schemeOf(lock)
	masters := rapid.SampledFrom(allMasters[:scheme.Masters])
	// Compute the minority size here, to avoid relying on the quorum code under test.
	minorities := rapid.SliceOfNDistinct(masters, 0, (scheme.Masters-1)/2, rapid.ID)
	// At least half of the choices are work, so that the clients make progress between faults.
	workChoices := slices.Repeat([]action{work}, max(len(faults), 2))
	actions := rapid.SampledFrom(append(workChoices, faults...))
	steps := rapid.Custom(func(t *rapid.T) step {
		return step{action: actions.Draw(t, "action"), client: rapid.IntRange(0, 1).Draw(t, "client")}
	})

	return rapid.Custom(func(t *rapid.T) script {
		return script{
			faulty: masters.Draw(t, "faulty master"),
			cuts:   [2][]string{minorities.Draw(t, "cuts of one client"), minorities.Draw(t, "cuts of the other")},
			steps:  rapid.SliceOfN(steps, minSteps, maxSteps).Draw(t, "steps"),
		}.renumbered()
	})
}

// leaseScripts generates scripts with the faults that a valid lease must tolerate.
func leaseScripts() *rapid.Generator[script] {
	return scriptsOfAtLeast(manySteps, fiveMasters, longWork, slowClock, shortPauseInAcquire, longPauseInAcquire)
}
