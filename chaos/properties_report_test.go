//go:build unix && !race

package chaos_test

// This file prints the claims and their evidence. A report that takes a *testing.T also fails the
// test if too few cases were relevant to the claim.
//
// The property numbers are those that properties_test.go prints. Each report also adds its evidence
// to summary, from which "make results" takes its table.

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
)

// claim prints a property and the limits within which it is tested.
func claim(property string, limits ...string) {
	fmt.Println(property)
	for _, limit := range limits {
		note("%s", limit)
	}
}

// note prints a line below the current claim.
func note(format string, args ...any) { fmt.Println("  ", fmt.Sprintf(format, args...)) }

// reportLeases prints the evidence that a valid lease is exclusive (property 0).
func reportLeases(t *testing.T, runs []run) {
	t.Helper()
	note("Simulated: true in all %d cases. The simulation is enough here, because these checks are in the client's code.",
		len(runs))
	requireEnoughRelevant(t, count(runs, run.refusesLock), len(runs), "refuse a client the lock")

	summary.add(evidence{
		property:  "A valid lease is exclusive",
		faults:    "partitions, pauses while acquiring, a slightly slow client clock",
		simulated: allOf(len(runs)),
	})
}

// reportFencing prints the simulation's evidence that fencing loses no update (property 2).
func reportFencing(t *testing.T, runs []run) {
	t.Helper()
	relevant := countNeedingFencing(runs, fiveMasters)
	note("Simulated: true in all %d cases, of which %d lose an update without fencing.", len(runs), relevant)
	requireEnoughRelevant(t, relevant, len(runs), "need fencing")

	summary.add(evidence{
		property:  "With fencing, tokens grow and no update is lost",
		faults:    "pauses, delayed writes, partitions, and clock jumps OR one master's crashes",
		simulated: fmt.Sprintf("%s; %d needed fencing", allOf(len(runs)), relevant),
	})
}

// reportFencingOnServers prints the servers' evidence that fencing loses no update (property 2).
func reportFencingOnServers(runs []run) {
	relevant := countNeedingFencing(runs, fiveMasters)
	note("On %s: true in all %d cases, %d of them chosen because they lose an update without fencing.",
		serverKindsOf(runs...), len(runs), relevant)
	summary.confirm(fmt.Sprintf("%s; %d chosen because they need fencing", allOf(len(runs)), relevant))
}

// reportFaultyMaster prints the evidence that a lock survives one faulty master (property 3).
func reportFaultyMaster(t *testing.T, simulated, confirmed []run) {
	t.Helper()
	relevant := countNeedingFencing(simulated, oneRedis)
	note("Simulated: of %d cases without fencing, one Redis lost an update in %d, and Redlock in none.",
		len(simulated), relevant)
	requireEnoughRelevant(t, relevant, len(simulated), "break one Redis")

	summary.add(evidence{
		property:  "A lock held on all five masters survives a fault on one",
		faults:    "a crash or a clock jump",
		simulated: fmt.Sprintf("%s; one Redis lost an update in %d", allOf(len(simulated)), relevant),
	})
	if len(confirmed) > 0 {
		note("On %s: confirmed for one crash and one clock jump.", serverKindsOf(confirmed...))
		summary.confirm("one case for each fault")
	}
}

// reportAgreement prints the evidence that the simulation matches real servers (property 4).
func reportAgreement(runs []run) {
	note("On %s: true in all %d runs, which are the cases of property 2 with and without fencing.",
		serverKindsOf(runs...), len(runs))
	compared := fmt.Sprintf("all %d runs", len(runs))
	if racy := count(runs, func(r run) bool { return r.simulated.racy }); racy > 0 {
		compared += fmt.Sprintf("; %d only until two clients could race", racy)
		note("%d of them were compared only until two clients could race for a master, because either may win.", racy)
	}

	summary.add(evidence{
		property:  "The simulation acquires and releases like the masters' Lua script",
		faults:    "the sampled fencing cases, with and without fencing",
		simulated: "compared after every step",
		onServers: compared,
	})
}

// reportLostUpdate prints a counterexample and its outcomes without and with fencing.
func reportLostUpdate(fault action, unfenced, fenced run) {
	titles := map[action]string{
		pause:      "A GC pause",
		kill:       "A crashed master",
		jump:       "A clock jump",
		delayWrite: "A delayed write",
	}
	isLostUpdate := func(e chaos.Event) bool { return e.Lost }
	lost := unfenced.History[slices.IndexFunc(unfenced.History, isLostUpdate)]
	refused := fenced.History[slices.IndexFunc(fenced.History, isRefusedWrite)]

	// Releases are irrelevant to these stories.
	isRelease := func(e chaos.Event) bool { return e.Kind == chaos.Left }
	unfenced.History = slices.DeleteFunc(slices.Clone(unfenced.History), isRelease)

	fmt.Printf("   %s, confirmed on %s:\n%s", titles[fault], unfenced.where, unfenced.story())
	without := fmt.Sprintf("Without fencing, client %s's write causes a LOST UPDATE.", lost.Actor)
	with := fmt.Sprintf("With fencing, client %s's write is REFUSED.", refused.Actor)
	fmt.Printf("%s=> %s\n%s=> %s\n", indent, without, indent, with)
	summary.addStory(unfenced.where, unfenced.story(), without+" "+with)
}

// reportAllFaultsLoseUpdates adds property 1 to the summary.
func reportAllFaultsLoseUpdates() {
	summary.add(evidence{
		property:  "Redlock alone can lose an update",
		faults:    "a pause, a delayed write, or a crash or clock jump with a bare majority",
		simulated: exampleFound + " for each",
		onServers: "each example confirmed",
	})
}

// retrySummary counts the runs that were repeated or inconclusive. It returns "" if there are none.
func retrySummary(runs []run) (text string) {
	repeated := count(runs, func(r run) bool { return len(r.retried) > 0 })
	unexplained := count(runs, run.retriedWithoutStall)
	if repeated > 0 {
		text = fmt.Sprintf("REPEATED: %d of %d runs on servers, %d after a measured stall and %d without one.\n",
			repeated, len(runs), repeated-unexplained, unexplained)
	}
	if stalled := count(runs, run.stalled); stalled > 0 {
		text += fmt.Sprintf("INCONCLUSIVE: the machine was too busy for %d of the runs above.\n", stalled)
	}
	return text
}

// retriedWithoutStall reports whether any attempt was discarded although no stall was measured.
func (r run) retriedWithoutStall() bool { return count(r.retried, isStall) < len(r.retried) }

// requireEnoughRelevant fails the test if fewer than a fifth of the cases were relevant, so that
// a weak generator cannot make a property pass vacuously.
func requireEnoughRelevant(t *testing.T, relevant, cases int, what string) {
	t.Helper()
	if 5*relevant < cases {
		t.Fatalf("only %d of %d cases %s, so the result is not meaningful.\nTo reproduce: %s",
			relevant, cases, what, reproduceCommand())
	}
}

// rowFormat lays out the columns of the table of results: property, faults, evidence and bias.
const rowFormat = "   %-*s  %-37s  %-14s  %s\n"

// claimWidth is the width of the first column. A longer property gets a line of its own.
const claimWidth = 43

// printHeader prints the table's header before its first row.
var printHeader = sync.OnceFunc(func() {
	fmt.Println("More properties, tested only in the simulation. A biased generator steers some of its cases toward a rare state.")
	fmt.Printf(rowFormat, claimWidth, "PROPERTY", "FAULTS", "EVIDENCE", "BIASED TOWARD")
})

// printRow adds a property to the table of results.
func printRow(claim, faults, result, bias string) {
	printHeader()
	label := claim
	if len(claim) > claimWidth {
		note("%s", claim)
		label = ""
	}
	fmt.Printf(rowFormat, claimWidth, label, faults, result, bias)
	row := evidence{property: claim, faults: faults, simulated: result}
	if bias != notBiased {
		row.bias = bias
	}
	summary.add(row)
}

// These phrases fill the table's columns for evidence and bias.
const (
	exampleFound = "example found"
	notBiased    = "(not biased)"
)

// allOf describes the evidence for a property that held in every case.
func allOf(cases int) string { return fmt.Sprintf("all %d cases", cases) }
