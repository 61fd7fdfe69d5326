package report

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/english"
)

// comparison writes docs/results/comparison.md for a run that included locks from other libraries
// and systems.
func (r Results) comparison(w io.Writer) error {
	g, _ := r.comparable()
	var locks []string
	for _, scheme := range g.schemes {
		locks = append(locks, fmt.Sprintf("`%s` (%s): %s", scheme, r.servers(scheme), r.about(scheme)))
	}
	// Two columns appear only in report.html: grants with no server down, and latency at the middle
	// delay.
	const noneDownColumn, middleDelayColumn = 2, 3
	availability := withoutColumn(r.availabilityTable(), noneDownColumn)
	cost := r.costTable()
	if len(r.measuresOf(plainLock).Latency) > 2 {
		cost = withoutColumn(cost, middleDelayColumn)
	}
	var d document
	d.section(true, "# Locks compared: "+strings.Join(r.systems(), ", "),
		r.caveats(), bold(r.comparisonConclusion()), r.comparisonAbout(), bullets(locks),
		"[RESULTS.md](../../RESULTS.md) explains which lock to use.")
	r.addSafety(&d)
	d.section(true, "## Who gets a lock while servers are down?",
		availabilityAbout, markdown(availability), r.clusterSizeNote(), r.failoverAbout(),
		textIf(slices.Contains(g.schemes, "redsync"), redsyncExtendAbout))
	d.section(true, "## What does a lock cost?", costAbout, r.fsyncNote(), markdown(cost))
	d.section(r.settings() != nil, "## Server settings for the last two tables", bullets(r.settings()))
	d.section(true, "## This run", markdown(r.machine()))
	return d.writeTo(w)
}

const redsyncExtendAbout = "If one master hangs, redsync 4.18.1 with its defaults can lose its lock, because `Extend` waits for that master " +
	"until the lease has expired. `WithFailFast(true)` prevents that. [A test](../../chaos/peers/extend_test.go) shows the failure and a second remedy."

// comparisonAbout introduces the list of locks.
func (r Results) comparisonAbout() string {
	origin := "`make results` wrote this page from one run of [`make chaos PEERS=all`](../harness/running.md#other-libraries-and-systems)."
	if r.partial() {
		origin = "This page is from a partial run."
	}
	return origin + " It compares these locks, where \"this project's client\" is quorumlock:"
}

// fsyncNote warns, in Markdown, that the cost table favors Redis. It returns "" unless another system
// was timed with its default settings, which include fsync.
func (r Results) fsyncNote() string {
	var systems []string
	for _, l := range r.Locks {
		if l.Measured != "" && len(r.measuresOf(l.Name).Latency) > 0 {
			systems = appendUnique(systems, r.system(l.Name))
		}
	}
	if len(systems) == 0 {
		return ""
	}
	return "**These times favor Redis, which ran without fsync, whereas " + english.List(systems) + " ran with it.** " +
		"Redis needs fsync too, to keep its locks through a power loss. " +
		"[docs/results/speed.md](speed.md) compares quorumlock and etcd with fsync on both sides."
}

// comparisonConclusion says how many of the compared locks a paused holder broke, and whether a
// guard protected the data with all of them. It returns "" if the run is not a complete comparison,
// or if the pause broke no lock.
func (r Results) comparisonConclusion() string {
	if len(r.Locks) == 0 || r.partial() {
		return ""
	}
	const pause = "gc-pause"
	g, _ := r.comparable()
	var broken, systems []string
	var others groups
	for _, scheme := range g.schemes {
		switch c, ran := g.cells[gridKey{pause, scheme, chaos.NoGuard}]; {
		case c.broke():
			broken = append(broken, scheme)
			systems = appendUnique(systems, r.system(scheme))
		case c.held():
			others.add("did not break", scheme)
		case !ran || c.impossible():
			others.add("did not run that scenario", scheme)
		default:
			others.add("had no conclusive run", scheme)
		}
	}
	if len(broken) == 0 {
		return ""
	}
	var text strings.Builder
	fmt.Fprintf(&text, "A holder that paused past its lease broke %d of the %d locks, on %s",
		len(broken), len(g.schemes), english.List(systems))
	for _, group := range others {
		text.WriteString("; " + english.List(group.Names) + " " + group.Text)
	}
	guardHelped := every(broken, func(scheme string) bool {
		check := chaos.Guard(weakestCheck(g.at(pause, scheme)))
		return check == chaos.GuardWrites || check == chaos.GuardReadsWrites || check == chaos.GuardCAS
	})
	return english.Sentences(text.String()+".", textIf(guardHelped, guardConclusion))
}

const guardConclusion = "In that pause, fencing or optimistic locking kept the data correct with every lock that broke, " +
	"so guard your data whichever one you choose."

// settings describes how the servers were configured for the measurements. It returns nil if they
// were all Redis masters.
func (r Results) settings() (lines []string) {
	for _, l := range r.Locks {
		if system := r.system(l.Name); system != systemNames[redis] {
			fallback := system + " ran without fsync, and any election timeouts were shorter than the defaults."
			lines = appendUnique(lines, cmp.Or(l.Measured, fallback))
		}
	}
	if lines == nil {
		return nil
	}
	return append(lines, "Redis ran without persistence, so it never waited for the disk.",
		"All servers shared one machine and one disk. The harness delayed only the client's packets.",
		"A client retried after 1 s, so the time without a lock can be up to 1 s longer than an election.")
}

// withoutColumn deletes column n from table in place and returns table.
func withoutColumn(table [][]string, n int) [][]string {
	for i, row := range table {
		table[i] = slices.Delete(row, n, n+1)
	}
	return table
}
