//go:build unix

package main

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/quorumlock/quorumlock/chaos/report"
)

// The files of a run.
const (
	resultsFile = "results.json"
	pageFile    = "report.html"

	partialFolder    = "partial"    // for the results of an incomplete run
	comparisonFolder = "comparison" // for those of a comparison with all other locks
)

// saveAll writes the files of a run.
func saveAll(ctx context.Context, folder string, r report.Results, stories []report.Story) error {
	return errors.Join(
		r.Save(filepath.Join(folder, resultsFile)),
		report.SaveStories(storiesBeside(filepath.Join(folder, resultsFile)), stories),
		saveReport(ctx, filepath.Join(folder, pageFile), r, stories))
}

// storiesBeside returns the path of the stories for a results file.
func storiesBeside(results string) string {
	return strings.TrimSuffix(results, filepath.Ext(results)) + "-stories.json"
}

// storiesOf loads the stories for a results file, if they exist.
func storiesOf(results string) ([]report.Story, error) {
	stories, err := report.LoadStories(storiesBeside(results))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return stories, err
}

// cpu returns the model of the processor, or its architecture.
func cpu() string {
	info, _ := os.ReadFile("/proc/cpuinfo") // only Linux has it
	for line := range strings.Lines(string(info)) {
		if name, model, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(name) == "model name" {
			return strings.TrimSpace(model)
		}
	}
	return runtime.GOARCH
}

// addComparison adds the comparison with other systems that is below the folder of the results, if there is one.
func addComparison(r *report.Results, folder string) error {
	comparison, err := report.Load(filepath.Join(folder, comparisonFolder, resultsFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err == nil:
		r.Comparison = &comparison
	}
	return err
}
