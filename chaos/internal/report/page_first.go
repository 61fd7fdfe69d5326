package report

import "github.com/quorumlock/quorumlock/chaos/internal/english"

// SaveFirstHTML writes a preliminary report for a run that is still in progress but has completed
// the cells of the overview table. The page shows that table and its conclusions. It omits the
// advice and the rulings on claims, which depend on the remaining runs.
func SaveFirstHTML(path string, r Results, stories []Story) error {
	// The page outlives an interrupted run, so the note must be true then, too.
	const inProgress = "This page was written early in the run, when only this table was complete. If the run finishes, " +
		"report.html in the same folder replaces this page, and has all runs and the playground."
	// Mark a copy as partial, so that newPage omits everything that needs a complete run.
	partial := r
	partial.Meta.Partial = inProgress
	p := newPage(partial, stories)
	p.GoesOn, p.Busy, p.Scope, p.Dispute = true, english.Sentences(inProgress, p.Busy), nil, dispute{}
	p.Title, p.Overview = "Redlock or one Redis?", new(r.overview())
	p.Conclusion, p.Answer = r.conclusion(), r.recommendations()
	return p.save(path, "page", nil, nil)
}
