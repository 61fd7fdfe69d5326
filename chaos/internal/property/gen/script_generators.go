package gen

// This file generates scripts of up to 20 steps. A partition hides only a minority of the masters
// from a client, and at least half of the possible actions are work. The generators differ in
// their faults and their minimum length, and none is biased toward a failure.

import (
	"slices"

	"pgregory.net/rapid"
)

const (
	// manySteps is the minimum script length for a property that must hold. rapid favors short
	// slices, in which the clients rarely contend.
	manySteps = 12
	maxSteps  = 20
)

// Scripts generates scripts with the given faults. Each client can reach a majority of the masters.
func Scripts(lock string, faults ...Action) *rapid.Generator[Script] {
	return scriptsOfAtLeast(0, lock, faults...)
}

// LongScripts generates scripts with pauses, delayed writes, and either crashes or clock jumps.
// Combining the last two can repeat a token, as properties_virtual_test.go shows.
func LongScripts(lock string) *rapid.Generator[Script] {
	return rapid.OneOf(
		scriptsOfAtLeast(manySteps, lock, Pause, Kill, DelayWrite),
		scriptsOfAtLeast(manySteps, lock, Pause, Jump, JumpBack, DelayWrite),
	)
}

// ScriptsWithoutPartitions generates long scripts without partitions. Only master A fails, so they
// work with any number of masters.
func ScriptsWithoutPartitions(fault Action) *rapid.Generator[Script] {
	// A single master has no minority from which a client could be partitioned.
	return scriptsOfAtLeast(manySteps, OneRedis, fault)
}

// LeaseScripts generates scripts with the faults that a valid lease must tolerate.
func LeaseScripts() *rapid.Generator[Script] {
	return scriptsOfAtLeast(manySteps, FiveMasters, LongWork, SlowClock, ShortPauseInAcquire, LongPauseInAcquire)
}

// scriptsOfAtLeast is like Scripts, but with a minimum number of steps.
func scriptsOfAtLeast(minSteps int, lock string, faults ...Action) *rapid.Generator[Script] {
	scheme := SchemeOf(lock)
	masters := rapid.SampledFrom(allMasters[:scheme.Masters])
	// Compute the minority size here, to avoid relying on the quorum code under test.
	minorities := rapid.SliceOfNDistinct(masters, 0, (scheme.Masters-1)/2, rapid.ID)
	// At least half of the choices are work, so that the clients make progress between faults.
	workChoices := slices.Repeat([]Action{Work}, max(len(faults), 2))
	actions := rapid.SampledFrom(append(workChoices, faults...))
	steps := rapid.Custom(func(t *rapid.T) Step {
		return Step{Action: actions.Draw(t, "action"), Client: rapid.IntRange(0, 1).Draw(t, "client")}
	})

	return rapid.Custom(func(t *rapid.T) Script {
		return Script{
			Faulty: masters.Draw(t, "faulty master"),
			Cuts:   [2][]string{minorities.Draw(t, "cuts of one client"), minorities.Draw(t, "cuts of the other")},
			Steps:  rapid.SliceOfN(steps, minSteps, maxSteps).Draw(t, "steps"),
		}.renumbered()
	})
}
