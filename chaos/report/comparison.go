package report

import (
	"cmp"
	"io"
	"slices"
	"strings"
)

// comparison writes docs/results/comparison.md, from a run with locks of other libraries and systems.
func (r Results) comparison(w io.Writer) error {
	g, rest := r.comparable()
	var d document
	d.section(true, "# Locks compared: "+strings.Join(r.systems(), ", "), comparisonAbout)
	d.section(true, "## What this run shows", bullets(r.conclusions()),
		"[RESULTS.md](../../RESULTS.md) says which lock to take, and [choosing.md](../guide/choosing.md) has the reasons.")
	d.section(true, "## The locks", markdown(r.serversTable(g)))
	d.section(true, "## What breaks without a check, and which check helps?", checksAbout, markdown(checksTable(g)), bullets(g.missing()))
	if len(rest.faults) > 0 {
		d.section(true, "## The scenarios that not every system played", fewerScenarios, markdownWithLegend(scenariosTable(rest)),
			bullets(rest.missing()), when(slices.Contains(rest.faults, "ghost-lock"), ghostLockAbout), singleAbout)
	}
	d.section(true, "## Who gets a lock while servers are down?", availabilityAbout, markdown(r.availabilityTable()), failoverAbout,
		when(slices.Contains(g.schemes, "redsync"), redsyncExtendAbout))
	d.section(true, "## What does a lock cost?", costAbout, markdown(r.costTable()))
	d.section(r.settings() != nil, "## How the servers ran for the last two tables", bullets(r.settings()))
	d.section(true, "## This run", markdown(r.machine()))
	return d.writeTo(w)
}

const (
	comparisonAbout = "The harness gave each lock its own servers, and caused the same faults at the same steps. `make results` wrote this page " +
		"from one run of `make chaos PEERS=all`, and [running.md](../harness/running.md#other-libraries-and-systems) says how to repeat that run."
	checksAbout = "Each cell says what the protected resource had to check so that nothing broke in the scenarios of that column. For example, " +
		"`nothing` means that the lock alone was enough, and `writes` means that the resource had to check the fencing token of each write. `cas` " +
		"means that it had to check that the data had not changed since the client read it (compare-and-set), which needs no token. " +
		"[running.md](../harness/running.md) explains the other cells, and the command `chaos list` describes each scenario."
	singleAbout = "To compare one Redis with five, read redlock-one and redlock, which differ only in the number of masters. single differs " +
		"in two more things. It does not check how long an acquisition took, which is what pause-in-acquire tests. And it takes its token " +
		"from INCR, so the token repeats if the master loses its counter."
	ghostLockAbout = "In ghost-lock, `breaks` does not mean damaged data or two holders: a failed attempt left its key on a master, " +
		"and that master refuses other clients until the key expires."
	redsyncExtendAbout = "If one of five masters hangs, a holder that uses the defaults of redsync 4.18.1 and go-redis 9.24 can lose its lock " +
		"in `Extend`. The other four masters extend the key at once, but `Extend` waits for all five: if a connection to the hung master was " +
		"open, go-redis gives up only after 10 s or more, and the lease lasts 8 s. redsync keeps the lock if you set `WithFailFast(true)`, or " +
		"if you set `ContextTimeoutEnabled` in go-redis and give `ExtendContext` a deadline well within the lease. A separate test, " +
		"[TestExtendWhileOneMasterHangs](../../chaos/peers/extend_test.go), shows the failure, both remedies, and that this project's client " +
		"keeps its lock under the same fault."
)

// settings says how the servers ran for the measurements. It returns nil if all were Redis masters.
func (r Results) settings() (lines []string) {
	for _, l := range r.Locks {
		if system := r.system(l.Name); system != systemNames[redis] {
			lines = appendNew(lines, cmp.Or(l.Measured, system+" ran without fsync, and any election had shorter timeouts than by default."))
		}
	}
	if lines == nil {
		return nil
	}
	return append(lines, "Redis ran without persistence, so it never waited for the disk, and it would lose its locks in a restart.",
		"All servers shared one machine and one disk. The network delayed only the client's packets, not the packets between servers.",
		"A client gave up an attempt after 1 s, the length of its lease, and then tried again. So the time without a lock can be up to 1 s longer "+
			"than the election of a new leader.")
}

// conclusions returns the findings that compare the systems.
func (r Results) conclusions() []string {
	return slices.DeleteFunc([]string{r.caveats(), r.database(), r.available()}, func(text string) bool { return text == "" || text == seeComparison || text == notShown })
}

// comparable returns the matrix of the locks in two parts: the scenarios that every system has played, and the rest.
func (r Results) comparable() (common, rest grid) {
	g := r.grid(Live)
	g.schemes = slices.DeleteFunc(g.schemes, func(scheme string) bool { return scheme == noLock })
	common, rest = g, g
	common.faults, rest.faults, rest.schemes = nil, nil, nil
	for _, fault := range g.inMemory {
		var systems []string
		for _, scheme := range g.schemes {
			if len(g.at(fault, scheme)) > 0 {
				systems = appendNew(systems, r.system(scheme))
			}
		}
		if len(systems) == len(r.systems()) {
			common.faults = append(common.faults, fault)
		} else if len(systems) > 0 {
			rest.faults = append(rest.faults, fault)
		}
	}
	for _, scheme := range g.schemes {
		if slices.ContainsFunc(rest.faults, func(fault string) bool { return len(g.at(fault, scheme)) > 0 }) {
			rest.schemes = append(rest.schemes, scheme)
		}
	}
	return common, rest
}

// serversTable describes each lock, with its servers.
func (r Results) serversTable(g grid) [][]string {
	table := [][]string{{"lock", "servers", "what it is"}}
	for _, scheme := range g.schemes {
		table = append(table, []string{scheme, r.servers(scheme), r.about(scheme)})
	}
	return table
}

// checksTable returns what the resource must check for each lock. Scenarios with the same results share a column.
func checksTable(g grid) [][]string {
	var columns groups
	for _, fault := range g.faults {
		var needs []string
		for _, scheme := range g.schemes {
			needs = append(needs, cmp.Or(g.needs(fault, scheme), dash))
		}
		columns.add(strings.Join(needs, "\n"), fault)
	}
	table := [][]string{{"lock"}}
	for _, scheme := range g.schemes {
		table = append(table, []string{scheme})
	}
	for _, column := range columns {
		table[0] = append(table[0], strings.Join(column.Names, ", "))
		for i, needs := range strings.Split(column.Text, "\n") {
			table[i+1] = append(table[i+1], needs)
		}
	}
	return table
}

// scenariosTable is checksTable with a row for each group of scenarios, because there are too many for columns.
func scenariosTable(g grid) [][]string {
	byLock := checksTable(g)
	table := make([][]string, len(byLock[0]))
	for _, row := range byLock {
		for i, text := range row {
			table[i] = append(table[i], text)
		}
	}
	table[0][0] = "scenarios"
	return table
}
