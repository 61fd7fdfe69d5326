package report

// SaveFirstHTML writes a preliminary report for a run that is still in progress but has completed
// the cells of the overview table. The page shows that table and its conclusions. It omits the
// advice and the rulings on claims, which depend on the remaining runs.
func SaveFirstHTML(path string, r Results, stories []Story) error {
	const inProgress = "The run is still in progress, and only this table is complete. When the run finishes, open report.html in the same folder, " +
		"which has all runs and the playground. This page will then be deleted."
	// Mark a copy as partial, so that newPage omits everything that needs a complete run.
	partial := r
	partial.Meta.Partial = inProgress
	p := newPage(partial, stories)
	p.GoesOn, p.Busy, p.Scope, p.Dispute = true, sentences(inProgress, p.Busy), nil, dispute{}
	p.Title, p.Overview = "Redlock or one Redis?", new(r.overview())
	p.Conclusion, p.Answer = r.conclusion(), r.recommendations()
	return p.save(path, "page", nil, nil)
}
