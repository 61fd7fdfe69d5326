package odds

import (
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/quorumlock/quorumlock/chaos/internal/english"
)

// A Grid is a human-readable table. The first line holds the column headings, and the first column
// holds the line labels.
type Grid struct {
	Title string
	Lines [][]string
	Notes []string
}

// A column shows the worst figure among its rows.
type column struct {
	head string
	rows []Row
}

// columns returns the columns of the summary grid, which are few enough to fit on a phone screen.
func (n Numbers) columns() []column {
	all := []column{
		{"one Redis", []Row{MastersRow(1)}},
		{"Sentinel", []Row{SentinelRow()}},
		{"3 or 5 masters", []Row{MastersRow(3), MastersRow(5)}},
	}
	if !slices.Contains([]int{1, 3, 5}, n.Masters) {
		all = append(all, column{fmt.Sprint(n.Masters, " masters"), []Row{MastersRow(n.Masters)}})
	}
	return all
}

// per100 formats the double runs per 100 faults across all lock names, for the worst combination of
// the given rows and faults.
func (n Numbers) per100(rows []Row, faults ...Fault) string {
	worst := Risk{Basis: Guarantee}
	for _, r := range rows {
		for _, f := range faults {
			if risk := n.Risk(r, f); risk.DoubleRuns > worst.DoubleRuns || worst.Basis == Guarantee {
				worst = risk
			}
		}
	}
	return worst.text(100 * float64(n.Names))
}

// whileDown describes what happens to locking when a server is permanently down.
func (n Numbers) whileDown(r Row) string {
	switch {
	case r.Sentinel:
		return "waits " + roughly(n.failover())
	case r.mayBeDown() > 0:
		return "available"
	}
	return "stops"
}

// afterRestart describes what happens to locking when one server restarts empty.
func (n Numbers) afterRestart(r Row) string {
	switch {
	case r.mayBeDown() > 0:
		return "available"
	case r.Sentinel && n.Restart > n.failover():
		return n.whileDown(r)
	}
	return "waits " + roughly((n.Restart + n.withoutVote()).Round(time.Second))
}

// line returns a line of a grid, with a cell for each of the columns.
func (n Numbers) line(label string, cell func(column) string) []string {
	line := []string{label}
	for _, c := range n.columns() {
		line = append(line, cell(c))
	}
	return line
}

// Availability returns the table that says whether locking goes on during a fault.
func (t Table) Availability() Grid {
	n := t.Numbers
	return Grid{Title: "Locking during a fault", Lines: [][]string{
		n.line("fault", func(c column) string { return c.head }),
		n.line("a server is down", func(c column) string { return n.whileDown(c.rows[0]) }),
		n.line("one restarts empty", func(c column) string { return n.afterRestart(c.rows[0]) }),
	}}
}

// Grid returns the table of double runs that accompanies the advice.
func (t Table) Grid() Grid {
	n := t.Numbers
	g := Grid{Title: "Double runs per 100 faults"}
	add := func(name string, cell func(column) string) { g.Lines = append(g.Lines, n.line(name, cell)) }
	addFaults := func(name string, faults ...Fault) {
		add(name, func(c column) string { return n.per100(c.rows, faults...) })
	}
	add("fault", func(c column) string { return c.head })
	addFaults("a server loses its locks¹", Restart, PowerLoss, ClockJump)
	addFaults("all lose their locks¹", RollingRestart, AllClocksJump)
	addFaults("one is partitioned for "+Duration(n.Outage), Cut)
	addFaults("a client pauses for "+Duration(n.Pause), Pause)
	if n.yearly() {
		add("two holders per year", func(c column) string { return n.perYear(c) })
	}
	g.Notes = n.notes()
	advised := n.withProposedLease(minReplicasSentinel())
	byDefault, withSetting := n.per100([]Row{SentinelRow()}, Cut), advised.per100([]Row{minReplicasSentinel()}, Cut)
	if byDefault != withSetting {
		setting := "min-replicas-to-write"
		if advised.Lease != n.Lease {
			setting += " and a " + Duration(advised.Lease) + " lease"
		}
		g.Notes = append(g.Notes, fmt.Sprintf("With %s, Sentinel's %s becomes %s for a partition.", setting, byDefault, withSetting))
	}
	if n.Pause >= n.Lease && n.Risk(MastersRow(1), Pause).DoubleRuns == 0 {
		g.Notes = append(g.Notes, n.aboutUnnoticedPause())
	}
	return g
}

// perYear formats the yearly incidents for the worst row in c. The result is marked as an upper
// bound if it comes mostly from upper bounds.
func (n Numbers) perYear(c column) string {
	var worst, withoutBounds float64
	possible := false
	for _, r := range c.rows {
		year := n.incidents(r).Unguarded
		worst = max(worst, year.Value)
		withoutBounds = max(withoutBounds, n.incidentsWithoutBounds(r))
		possible = possible || year.High > 0
	}
	risk := Risk{Basis: Formula, DoubleRuns: worst}
	if !possible {
		risk.Basis = Guarantee
	} else if mostlyBounds(worst, withoutBounds) {
		risk.Basis = Bound
	}
	return risk.text(1)
}

func (n Numbers) notes() []string {
	return []string{
		`A double run is a job during which a second client gets the lock. The figures are for all your locks, without the recommended ` +
			`settings. "Never" is a guarantee, and "<" marks an upper bound. The other figures come from formulas that tend to overestimate.`,
		fmt.Sprintf("¹ Whichever is worst: an empty restart (%s), a clock jump (%s) or, for one server, a power loss. After an empty restart, "+
			"a server has no vote for %s, but a new process cannot tell if all servers have restarted.",
			Duration(n.Restart), Duration(n.ClockStep), Duration(n.withoutVote())),
	}
}

// aboutUnnoticedPause explains why a pause that outlasts the lease causes no double run here, even
// though it causes a lost update in "make chaos".
func (n Numbers) aboutUnnoticedPause() string {
	why := "The paused holder does lose its lease. Its row shows ≈0 only because no other client requests the lock during the pause"
	if n.Shape == Cron && !n.waits() {
		why += ": the others have skipped this job, and the next job starts later"
	}
	return why + ". A retry or a manual start would get the lock."
}

// Details returns a grid that lists every fault and every row separately.
func (t Table) Details() Grid {
	n := t.Numbers
	g := Grid{Title: "Double runs per 100 faults, for each fault", Lines: [][]string{{"fault"}}}
	for _, w := range wordings {
		g.Lines = append(g.Lines, []string{w.event})
	}
	for _, r := range n.rows() {
		g.Lines[0] = append(g.Lines[0], r.Name)
		for f := range faultCount {
			g.Lines[1+f] = append(g.Lines[1+f], n.per100([]Row{r}, f))
		}
	}
	return g
}

// Leases returns a grid showing how the yearly incidents vary with the lease. The grid is empty if
// no fault frequencies were given.
func (t Table) Leases() Grid {
	n := t.Numbers
	if !n.yearly() {
		return Grid{}
	}
	g := Grid{Title: "Two holders per year, by lease", Lines: [][]string{{"lease"}}}
	for _, c := range n.columns() {
		g.Lines[0] = append(g.Lines[0], c.head)
	}
	g.Lines[0] = append(g.Lines[0], "delay if a holder dies")
	for _, p := range n.series(MastersRow(1)).Points {
		n.Lease = p.Lease
		line := []string{Duration(p.Lease)}
		for _, c := range n.columns() {
			line = append(line, n.perYear(c))
		}
		g.Lines = append(g.Lines, append(line, p.HolderDies.String()))
	}
	return g
}

// Settings describes the inputs that [Table.Grid] does not show.
func (t Table) Settings() string {
	n := t.Numbers
	jobs := fmt.Sprintf("Jobs take %s and start at a rate of %s", Duration(n.Work), rateText(n.Rate))
	twice := ""
	switch {
	case n.Shape == Leader:
		jobs = "There is one leader"
	case n.Shape == Cron:
		jobs = fmt.Sprintf("Jobs take %s, and cron starts %s", Duration(n.Work), rateText(n.Rate))
	case n.Duplicates > 0:
		twice = fmt.Sprintf("Of these jobs, %s %% arrive twice.", Count(100*n.Duplicates))
	}
	if n.Names > 1 {
		jobs += fmt.Sprintf(" for each of %d locks", n.Names)
	}
	losers := "wait"
	if !n.waits() {
		losers = "skip the job"
	}
	text := english.Sentences(
		fmt.Sprintf("The lease is %s, and a round trip takes %s.", Duration(n.Lease), Duration(n.RoundTrip)),
		jobs+".",
		twice,
		fmt.Sprintf("There are %d clients, and they %s if the lock is taken.", n.Clients, losers),
		fmt.Sprintf("Sentinel's down-after is %s, and its replicas are %s behind.",
			Duration(n.DownAfter), Duration(n.Lag)))
	var faults []string
	for _, f := range n.yearlyFaults() {
		w := wordings[f]
		faults = append(faults, fmt.Sprintf("%s (%s per %s)", w.label(), plain(n.PerYear[f]), w.per))
	}
	if n.yearly() {
		text += " You expect these faults: " + strings.Join(faults, ", ") + "."
	}
	return text
}

// String formats the title and lines for display in a terminal.
func (g Grid) String() string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, line := range g.Lines {
		fmt.Fprintln(w, strings.Join(line, "\t"))
	}
	w.Flush()
	return g.Title + "\n" + b.String()
}
