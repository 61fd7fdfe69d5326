package odds

import (
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
)

// A Grid is a table for readers. Its first line has the heads, and its first column the names of the lines.
type Grid struct {
	Title string
	Lines [][]string
	Notes []string
}

// A column shows the worst figure of some rows.
type column struct {
	head string
	rows []Row
}

// columns returns so few that they fit a phone.
func (n Numbers) columns() []column {
	all := []column{{"one Redis", []Row{MastersRow(1)}}, {"Sentinel", []Row{SentinelRow()}}, {"3 or 5 masters", []Row{MastersRow(3), MastersRow(5)}}}
	if !slices.Contains([]int{1, 3, 5}, n.Masters) {
		all = append(all, column{fmt.Sprint(n.Masters, " masters"), []Row{MastersRow(n.Masters)}})
	}
	return all
}

// per100 returns the double runs of all names in 100 faults, for the worst of some rows and faults.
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

// whileDown says what locking does while a server is down for good.
func (n Numbers) whileDown(r Row) string {
	switch {
	case r.Sentinel:
		return "waits " + roughly(n.failover())
	case r.mayBeDown() > 0:
		return "goes on"
	}
	return "stops"
}

// Grid returns the table that goes with the advice.
func (t Table) Grid() Grid {
	n := t.Numbers
	g := Grid{Title: "Double runs per 100 faults"}
	add := func(name string, cell func(column) string) {
		line := []string{name}
		for _, c := range n.columns() {
			line = append(line, cell(c))
		}
		g.Lines = append(g.Lines, line)
	}
	addFaults := func(name string, faults ...Fault) {
		add(name, func(c column) string { return n.per100(c.rows, faults...) })
	}
	add("fault", func(c column) string { return c.head })
	add("a server is down", func(c column) string { return n.whileDown(c.rows[0]) })
	addFaults("one loses its locks¹", Restart, PowerLoss, ClockJump)
	addFaults("all lose their locks²", RollingRestart, AllClocksJump)
	addFaults("one is cut off³", Cut)
	addFaults("a client pauses "+Duration(n.Pause), Pause)
	if n.yearly() {
		add("two holders in your year", func(c column) string { return n.perYear(c) })
	}
	g.Notes = n.notes()
	return g
}

// perYear returns the incidents of the worst row of a column.
func (n Numbers) perYear(c column) string {
	var worst Estimate
	for _, r := range c.rows {
		year := n.incidents(r).Unguarded
		worst = Estimate{Value: max(worst.Value, year.Value), High: max(worst.High, year.High)}
	}
	if worst.High == 0 {
		return "never"
	}
	return figure(worst.Value)
}

func (n Numbers) notes() []string {
	of := func(r Row, f Fault) string { return n.per100([]Row{r}, f) }
	one, three := MastersRow(1), MastersRow(3)
	return []string{
		fmt.Sprintf("¹ The worst of an empty restart of %s (%s on one Redis), a power loss (%s), and a clock jump of %s (%s). "+
			"Three masters in a partition: %s.", Duration(n.Restart), of(one, Restart), of(one, PowerLoss), Duration(n.ClockStep), of(one, ClockJump),
			of(three, Partition)),
		"² A quick rolling restart, or a jump of all clocks. Without a failover, appendfsync always or WithRejoinDelay makes restarts safe.",
		fmt.Sprintf("³ For %s, with half of the clients. Sentinel with min-replicas-to-write: %s. If its master dies instead: %s.",
			Duration(n.Outage), of(n.curedSentinel(), Cut), of(SentinelRow(), Death)),
		`A double run is a job during which a second client gets the lock. "Never" is guaranteed. The rest comes from formulas, which mostly err high.`,
	}
}

// Details returns each fault and each row by itself.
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

// Leases returns how the lease changes the incidents of a year. It has no lines without frequencies.
func (t Table) Leases() Grid {
	n := t.Numbers
	if !n.yearly() {
		return Grid{}
	}
	g := Grid{Title: "Two holders in your year, by lease", Lines: [][]string{{"lease"}}}
	for _, c := range n.columns() {
		g.Lines[0] = append(g.Lines[0], c.head)
	}
	g.Lines[0] = append(g.Lines[0], "a dead holder blocks")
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

// Settings names the numbers that the grid does not.
func (t Table) Settings() string {
	n := t.Numbers
	jobs := fmt.Sprintf("jobs of %s, %s", Duration(n.Work), rateText(n.Rate))
	switch {
	case n.Shape == Leader:
		jobs = "a leader"
	case n.Shape == Cron:
		jobs += " from cron"
	case n.Duplicates > 0:
		jobs += fmt.Sprintf(", %s %% of them twice", Count(100*n.Duplicates))
	}
	if n.Names > 1 {
		jobs += fmt.Sprintf(", for each of %d names", n.Names)
	}
	losers := "wait"
	if !n.waits() {
		losers = "skip a taken lock"
	}
	text := fmt.Sprintf("Lease %s, %s, %d clients that %s, round trip %s. Sentinel: down-after %s, replicas %s behind.",
		Duration(n.Lease), jobs, n.Clients, losers, Duration(n.RoundTrip), Duration(n.DownAfter), Duration(n.Lag))
	var faults []string
	for _, f := range n.yearlyFaults() {
		faults = append(faults, f.String()+" "+plain(n.PerYear[f]))
	}
	if n.yearly() {
		text += " Faults per year, without the settings of the advice: " + strings.Join(faults, ", ") + "."
	}
	return text
}

// String returns the title and the lines for a terminal.
func (g Grid) String() string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, line := range g.Lines {
		fmt.Fprintln(w, strings.Join(line, "\t"))
	}
	w.Flush()
	return g.Title + "\n" + b.String()
}
