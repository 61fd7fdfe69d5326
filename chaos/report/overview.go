package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/overview"
	"github.com/quorumlock/quorumlock/chaos/schemes"
)

// An overviewTable is the table of package overview, with the results of a run.
type overviewTable struct {
	Title   string // of the first column
	Where   string // continues the title with the servers that ran
	Columns []overview.Column
	Rows    []overviewRow
	Notes   []string // explain the words and the marks
}

type overviewRow struct {
	overview.Row
	Text  string // the label with its mark
	Cells []overviewCell
}

type overviewCell struct {
	Key        Key           // it has no workload if the cell was not played
	Text       string        // what became of the data, with the marks
	Outcome    chaos.Outcome // chaos.Unknown if the cell was not played
	Unexpected bool
}

const (
	kleppmannMark  = "(K)"
	unexpectedMark = "!"
	standInMark    = "*"

	overviewNote = kleppmannMark + ": Kleppmann's. Fencing: the database checks a token on each read and write."
)

// overview fills the table from the scenarios of the run.
func (r Results) overview() overviewTable {
	t := overviewTable{Title: "what became of the data", Columns: overview.Columns(), Notes: []string{overviewNote}}
	redlock, _ := schemes.ByName(r.sized(five))
	servers := "real Redis servers"
	if r.standIns() {
		servers = describeNodes(standInNodes)
	}
	for i, column := range t.Columns {
		t.Columns[i].Scheme = r.sized(column.Scheme)
	}
	for _, row := range overview.Rows() {
		filled := overviewRow{Row: row, Text: sentences(row.Label, when(row.Kleppmann, kleppmannMark))}
		for _, column := range t.Columns {
			c := r.played(row.Scenario, column.Scheme, row.Guard(column))
			cell := overviewCell{
				Key:  Key{Live, column.Scheme, row.Scenario, row.Guard(column), c.Workload},
				Text: c.fate(), Outcome: c.Verdict, Unexpected: c.decided() && !c.AsExpected(),
			}
			if cell.Unexpected {
				cell.Text += unexpectedMark
				t.Notes = appendNew(t.Notes, "A result with "+unexpectedMark+" was NOT expected.")
			}
			if c.decided() && c.Nodes == standInNodes && !r.standIns() {
				cell.Text += standInMark
				servers = "servers (" + standInMark + ": stand-ins)"
			}
			filled.Cells = append(filled.Cells, cell)
		}
		t.Rows = append(t.Rows, filled)
	}
	t.Where = fmt.Sprintf("on 1 or %d %s", redlock.Masters, servers)
	if redlock.Masters == 1 { // the user has given only one master
		t.Where = "all on 1 real Redis server"
	}
	return t
}

// body returns the texts of the rows. The label of a variant begins with indent.
func (t overviewTable) body(indent string) (rows [][]string) {
	for _, row := range t.Rows {
		texts := []string{when(row.Variant, indent) + row.Text}
		for _, c := range row.Cells {
			texts = append(texts, c.Text)
		}
		rows = append(rows, texts)
	}
	return rows
}

// sized returns the name that a scheme has in this run. On three existing masters, redlock is redlock/3.
func (r Results) sized(scheme string) string {
	played := r.grid(Live).schemes
	i := slices.IndexFunc(played, func(name string) bool { return strings.HasPrefix(name, scheme+"/") })
	if i < 0 || slices.Contains(played, scheme) {
		return scheme
	}
	return played[i]
}

// What locking does while a server is down.
const goesOn, stops = "goes on", "stops"

// fate says in a word or two what became of the data in a scenario.
func (c Cell) fate() string {
	switch {
	case !c.decided():
		return cmp.Or(c.Outcome(), "not played")
	case c.damaged():
		return "LOST UPDATE"
	case c.broke() && c.Guard == chaos.NoGuard && c.Overlaps > 0:
		return "TWO HOLDERS"
	case c.broke():
		return "LOCK FAILED"
	case c.Fault != overview.ServerDown:
		return "intact"
	}
	// This scenario holds only if the lock was granted with a master to spare, and refused without one.
	if s, err := schemes.ByName(c.Scheme); err == nil && s.Masters > s.Quorum() {
		return goesOn
	}
	return stops
}
