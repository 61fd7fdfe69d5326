package report

// A BreakRate records how often a single master fault broke an unguarded lock in the search's
// random schedules. A run does not compute it, and no report shows it, but results that have the
// field "odds" keep it when they are loaded and saved.
type BreakRate struct {
	Scheme string `json:"scheme"`
	Fault  string `json:"fault"`
	Broke  int    `json:"broke"`
	// Reached counts the schedules in which a client was holding or waiting for the lock when the
	// fault occurred.
	Reached int `json:"reached"`
}
