package report

// SaveFirstHTML writes the page of a run that has played the cells of its table, and goes on. The page has the table and its
// sentences. It gives no advice and judges no claim, because those rest on the runs that follow.
func SaveFirstHTML(path string, r Results, stories []Story) error {
	const goesOn = "The run goes on, and has finished only this table so far. When it ends, open report.html in the same folder, " +
		"which has all runs and the playground. This page is deleted then."
	partial := r
	partial.Meta.Partial = goesOn
	p := newPage(partial, stories)
	p.GoesOn, p.Busy, p.Scope, p.Dispute = true, sentences(goesOn, p.Busy), nil, dispute{}
	p.Title, p.Overview, p.Answer = "Redlock or one Redis?", new(r.overview()), r.answer()
	return p.save(path, "page", nil, nil)
}
