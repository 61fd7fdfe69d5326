package report

// Runs has the functions of package runs, which documents them. That package imports this one, so
// the tests here cannot import it. runs_init_test.go, which is outside this package, sets the fields.
var Runs struct {
	MadeUp                             func(extraScenarios, searchedFaults int) (Results, []Story)
	Smallest, Largest, Answered, Short func() (Results, []Story)
	Overview, Comparison               func() Results
}

// A runSize says what a made-up run has in addition to its four basic scenarios.
type runSize struct {
	extraScenarios int
	searchedFaults int
}

func madeUpRun(size runSize) (Results, []Story) {
	return Runs.MadeUp(size.extraScenarios, size.searchedFaults)
}

func smallestRun() (Results, []Story) { return Runs.Smallest() }
func largestRun() (Results, []Story)  { return Runs.Largest() }
func answeredRun() (Results, []Story) { return Runs.Answered() }
func shortRun() (Results, []Story)    { return Runs.Short() }
func overviewRun() Results            { return Runs.Overview() }
func comparisonRun() Results          { return Runs.Comparison() }
