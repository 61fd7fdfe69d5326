package report_test

import (
	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/chaos/internal/report/internal/runs"
)

func init() {
	report.Runs.MadeUp = runs.MadeUp
	report.Runs.Smallest = runs.Smallest
	report.Runs.Largest = runs.Largest
	report.Runs.Answered = runs.Answered
	report.Runs.Short = runs.Short
	report.Runs.Overview = runs.Overview
	report.Runs.Comparison = runs.Comparison
}
