// Package evidence prints each property's claim and the evidence for it, and condenses them into
// the summary that "make results" publishes.
package evidence

import (
	"fmt"

	"github.com/quorumlock/quorumlock/chaos/internal/property/execute"
)

// A Report prints to standard output as the properties pass, and remembers their evidence for the
// summary. It is not safe for concurrent use.
type Report struct {
	executor         execute.Executor // simulates a case again, to find out whether it was relevant
	reproduceCommand string

	summary   summary
	hasHeader bool // the header of the table has been printed
}

// NewReport returns an empty report. Its failures tell the reader to run reproduceCommand.
func NewReport(executor execute.Executor, reproduceCommand string) *Report {
	return &Report{executor: executor, reproduceCommand: reproduceCommand}
}

// Claim prints a property and the limits within which it is tested.
func (rep *Report) Claim(property string, limits ...string) {
	fmt.Println(property)
	for _, limit := range limits {
		rep.Note("%s", limit)
	}
}

// Note prints a line below the current claim.
func (rep *Report) Note(format string, args ...any) { fmt.Println("  ", fmt.Sprintf(format, args...)) }

// Markdown returns the summary of the properties that have passed. It takes all runs on servers, so
// that it can name the servers and mention any run that was repeated or inconclusive.
func (rep *Report) Markdown(serverRuns []execute.Run) string { return rep.summary.markdown(serverRuns) }
