//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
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

	firstPageFile = "report-so-far.html" // has the table while the run goes on, so that the last run's report stays until then

	partialFolder    = "partial"    // for the results of an incomplete run
	comparisonFolder = "comparison" // for those of a comparison with all other locks
)

// saveResults writes the files of a run that are for programs.
func saveResults(folder string, r report.Results, stories []report.Story) error {
	path := filepath.Join(folder, resultsFile)
	return errors.Join(r.Save(path), report.SaveStories(storiesBeside(path), stories))
}

// saveReport writes report.html. Only then does it compile the playground, which takes a minute the first time, and replace the page.
// The build needs all cores, so no scenario may run beside it.
func saveReport(ctx context.Context, w io.Writer, path string, r report.Results, stories []report.Story) error {
	if err := report.SaveHTML(path, r, stories, nil); err != nil {
		return err
	}
	if os.Getenv(playgroundVar) == "0" || ctx.Err() != nil {
		return nil
	}
	fmt.Fprintf(w, "You can open %s now. Compiling its playground, about a minute at first.\n", path)
	engine, err := buildEngine(ctx, w)
	if err != nil {
		fmt.Fprintln(os.Stderr, "The report has no playground:", err)
		return nil
	}
	if err := report.SaveHTML(path, r, stories, engine); err != nil {
		return err
	}
	fmt.Fprintf(w, "The playground is in the report now. Reload %s\n", path)
	return nil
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

// cpus returns how many CPUs the harness can use. Unlike runtime.NumCPU, it follows a container's quota.
func cpus() int { return runtime.GOMAXPROCS(0) }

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
