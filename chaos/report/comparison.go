package report

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
)

// comparison writes docs/results/comparison.md, from a run with locks of other libraries and systems.
func (r Results) comparison(w io.Writer) error {
	g := r.comparable()
	_, err := fmt.Fprintf(w, `# Locks compared: %s

`+"`make results` wrote this page from one run of `make chaos PEERS=all`"+`. Each lock had its own real servers, and the same faults at the same
steps. [running.md](../harness/running.md#other-libraries-and-systems) says how to repeat it.

## What this run shows

%s
[RESULTS.md](../../RESULTS.md) says which lock to take in which case, and [choosing.md](../guide/choosing.md) has the reasons.

## The locks

%s
## What breaks without a check, and which check helps?

%s
%s

%s
%s## Who gets a lock while servers are down?

%s

%s
## What does a lock cost?

%s

%s
## This run

%s`, strings.Join(r.systems(), ", "), bullets(r.conclusions()), markdown(r.serversTable(g)), markdownWithLegend(checksTable(g)), fewerScenarios,
		bullets(append(g.abouts(), g.missing()...)),
		when(r.settings() != nil, "## How the servers ran for the next two tables\n\n"+bullets(r.settings())+"\n"),
		availabilityAbout, markdown(r.availabilityTable()), costAbout, markdown(r.costTable()), markdown(r.machine()))
	return err
}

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
	return append(lines, "Redis ran without persistence, so it never waited for the disk, and a restart loses its locks.",
		"All servers shared one machine, and the disk of its temporary folder. The network delayed only the client's packets, not those between servers.",
		"A client gave up an attempt after its lease of 1 s, and tried again. So a time without a lock can be up to 1 s longer than the election.")
}

// conclusions returns the findings that compare the systems.
func (r Results) conclusions() []string {
	return slices.DeleteFunc([]string{r.busy(), r.database(), r.available()}, func(text string) bool { return text == "" || text == seeComparison || text == notShown })
}

// comparable returns the matrix of the locks, with the scenarios that every system has played.
func (r Results) comparable() grid {
	g := r.grid(Live)
	g.schemes = slices.DeleteFunc(g.schemes, func(scheme string) bool { return scheme == noLock })
	g.faults = slices.DeleteFunc(slices.Clone(g.inMemory), func(fault string) bool {
		var systems []string
		for _, scheme := range g.schemes {
			if len(g.at(fault, scheme)) > 0 {
				systems = appendNew(systems, r.system(scheme))
			}
		}
		return len(systems) < len(r.systems())
	})
	return g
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
