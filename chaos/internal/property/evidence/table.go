package evidence

// This file prints the table for the properties that run only in the simulation, one row for each.

import (
	"cmp"
	"fmt"
)

// A Finding is the result of a property that runs only in the simulation.
type Finding struct {
	Property     string
	Faults       string
	Evidence     string // ExampleFound, or the result of AllOf
	BiasedToward string // the rare state that the generator favors, if any
}

// ExampleFound describes the evidence for a property that needs only one counterexample.
const ExampleFound = "example found"

// AllOf describes the evidence for a property that held in every case.
func AllOf(cases int) string { return fmt.Sprintf("all %d cases", cases) }

// rowFormat lays out the columns of the table of results: property, faults, evidence and bias.
const rowFormat = "   %-*s  %-37s  %-14s  %s\n"

// claimWidth is the width of the first column. A longer property gets a line of its own.
const claimWidth = 43

// Row prints a finding as a row of the table, and adds it to the summary.
func (rep *Report) Row(f Finding) {
	if !rep.hasHeader {
		rep.hasHeader = true
		fmt.Println("More properties, tested only in the simulation. " +
			"A biased generator steers some of its cases toward a rare state.")
		fmt.Printf(rowFormat, claimWidth, "PROPERTY", "FAULTS", "EVIDENCE", "BIASED TOWARD")
	}

	label := f.Property
	if len(label) > claimWidth {
		rep.Note("%s", label)
		label = ""
	}
	fmt.Printf(rowFormat, claimWidth, label, f.Faults, f.Evidence, cmp.Or(f.BiasedToward, "(not biased)"))
	rep.summary.add(row{property: f.Property, faults: f.Faults, simulated: f.Evidence, bias: f.BiasedToward})
}
