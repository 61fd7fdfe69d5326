//go:build unix && !race

package chaos_test

// This file prints the claims and their evidence. A report that takes a *testing.T also fails the
// test if too few cases were relevant to the claim.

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

func reportLeases(t *testing.T, runs []run) {
	t.Helper()
	note("Simulated: true in all %d cases. The simulation is enough here, because these checks are in the client's code.", len(runs))
	requireAFifth(t, count(runs, run.refusesLock), len(runs), "refuse a client the lock")
}

func reportFencing(t *testing.T, runs []run) {
	t.Helper()
	relevant := countNeedingFencing(runs, fiveMasters)
	note("Simulated: true in all %d cases, of which %d lose an update without fencing.", len(runs), relevant)
	requireAFifth(t, relevant, len(runs), "need fencing")
}

func reportFencingOnServers(runs []run) {
	note("On %s: true in all %d cases, %d of them chosen because they lose an update without fencing.",
		placesOf(runs...), len(runs), countNeedingFencing(runs, fiveMasters))
}

func reportFaultyMaster(t *testing.T, simulated, confirmed []run) {
	t.Helper()
	relevant := countNeedingFencing(simulated, oneRedis)
	note("Simulated: of %d cases without fencing, one Redis lost an update in %d, and Redlock in none.", len(simulated), relevant)
	requireAFifth(t, relevant, len(simulated), "break one Redis")
	if len(confirmed) > 0 {
		note("On %s: confirmed for one crash and one clock jump.", placesOf(confirmed...))
	}
}

func reportAgreement(runs []run) {
	note("On %s: true in all %d runs, which are the cases of property 2 with and without fencing.", placesOf(runs...), len(runs))
	if racy := count(runs, func(r run) bool { return r.simulated.racy }); racy > 0 {
		note("%d of them were compared only until two clients could race for a master, because either may win.", racy)
	}
}

// reportLostUpdate prints a counterexample and its outcomes without and with fencing.
func reportLostUpdate(fault action, alone, fenced run) {
	titles := map[action]string{pause: "A GC pause", kill: "A crashed master", jump: "A clock jump", delayWrite: "A delayed write"}
	lost := alone.History[slices.IndexFunc(alone.History, func(e chaos.Event) bool { return e.Lost })]
	refused := fenced.History[slices.IndexFunc(fenced.History, isRefusedWrite)]
	// Releases are irrelevant to these stories.
	alone.History = slices.DeleteFunc(slices.Clone(alone.History), func(e chaos.Event) bool { return e.Kind == chaos.Left })

	fmt.Printf("   %s, confirmed on %s:\n%s", titles[fault], alone.where, alone.story())
	fmt.Printf("%s=> Without fencing, client %s's write causes a LOST UPDATE.\n", indent, lost.Actor)
	fmt.Printf("%s=> With fencing, client %s's write is REFUSED.\n", indent, refused.Actor)
}

// summaryOf counts the runs that were repeated or inconclusive. It returns "" if there are none.
func summaryOf(runs []run) (text string) {
	repeated := count(runs, func(r run) bool { return len(r.retried) > 0 })
	unexplained := count(runs, func(r run) bool { return count(r.retried, isStall) < len(r.retried) })
	if repeated > 0 {
		text = fmt.Sprintf("REPEATED: %d of %d runs on servers, %d after a measured stall and %d without one.\n",
			repeated, len(runs), repeated-unexplained, unexplained)
	}
	if spoiled := count(runs, run.wasSpoiled); spoiled > 0 {
		text += fmt.Sprintf("INCONCLUSIVE: the machine was too busy for %d of the runs above.\n", spoiled)
	}
	return text
}

// requireAFifth fails the test if fewer than a fifth of the cases were relevant, so that a weak
// generator cannot make a property pass vacuously.
func requireAFifth(t *testing.T, relevant, cases int, what string) {
	t.Helper()
	if 5*relevant < cases {
		t.Fatalf("only %d of %d cases %s, so they show nothing.\nTo repeat this: %s", relevant, cases, what, repeatCommand())
	}
}

const rowFormat = "   %-43s  %-37s  %-14s  %s\n"

var printHeader = sync.OnceFunc(func() {
	fmt.Println("Further claims, only simulated. A biased generator steers some of its cases toward a rare state.")
	fmt.Printf(rowFormat, "CLAIM", "FAULTS", "EVIDENCE", "BIASED TOWARD")
})

// printRow adds a property to the table of results.
func printRow(claim, faults, evidence, bias string) {
	printHeader()
	fmt.Printf(rowFormat, claim, faults, evidence, bias)
}

const exampleFound = "example found"

func allOf(cases int) string { return fmt.Sprintf("all %d cases", cases) }
