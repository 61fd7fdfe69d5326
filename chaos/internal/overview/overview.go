// Package overview has the rows and columns of the one table that compares one Redis, Redlock, and
// Redlock with fencing. The reports fill the table from a run, and the playground plays its cells.
package overview

import (
	"cmp"

	"github.com/quorumlock/quorumlock/chaos"
)

// A Column is a way to lock. Each column differs from the next in one thing.
type Column struct {
	Label  string
	Scheme string
	Guard  chaos.Guard // a row may replace it, see [Row.Guard]
}

// Columns returns the columns. The first is this project's client too, because the scheme single
// would also differ in its check of the elapsed time, and in its tokens.
func Columns() []Column {
	return []Column{
		{"one Redis", "redlock-one", chaos.NoGuard},
		{"Redlock", "redlock", chaos.NoGuard},
		{"Redlock with fencing", "redlock", chaos.GuardReadsWrites},
	}
}

// A Row is something that happens.
type Row struct {
	Label     string // short enough for a terminal of 80 columns
	Scenario  string
	Variant   bool        // the label continues that of the row above
	Kleppmann bool        // his article describes the scenario
	Fencing   chaos.Guard // replaces the guard of the column with fencing, unless it is ""
}

// ServerDown is the scenario whose row says whether locking goes on.
const ServerDown = "server-down"

// Rows returns the rows.
func Rows() []Row {
	return []Row{
		{Label: "a holder pauses past its lease", Scenario: "gc-pause", Kleppmann: true},
		{Label: "and wakes while the next one works", Scenario: "gc-pause-before-write-of-2", Variant: true},
		{Label: "the same, fencing only the writes", Scenario: "gc-pause-before-write-of-2", Variant: true, Fencing: chaos.GuardWrites},
		{Label: "a write is delayed", Scenario: "delayed-write", Kleppmann: true},
		{Label: "a client pauses while acquiring", Scenario: "pause-in-acquire", Kleppmann: true},
		{Label: "one server's clock jumps", Scenario: "clock-jump-alone"},
		{Label: "the same during a partition", Scenario: "clock-jump", Variant: true, Kleppmann: true},
		{Label: "one server restarts empty", Scenario: "crash-alone"},
		{Label: "the same during a partition", Scenario: "crash-no-persistence", Variant: true, Kleppmann: true},
		{Label: "and its clock was wrong before", Scenario: "crash-after-wrong-clock", Variant: true},
		{Label: "one server is down", Scenario: ServerDown},
	}
}

// Guard returns the guard of the row's cell in a column.
func (r Row) Guard(c Column) chaos.Guard {
	if c.Guard == chaos.NoGuard {
		return chaos.NoGuard
	}
	return cmp.Or(r.Fencing, c.Guard)
}
