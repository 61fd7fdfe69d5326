//go:build unix

package cli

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

	"github.com/quorumlock/quorumlock/chaos/internal/report"
)

// Files and folders written by a run.
const (
	resultsFile = "results.json"
	pageFile    = "report.html"
	pictureFile = "timeline-fencing.svg"

	// interimPageFile shows the table while the run is in progress, so that the previous report
	// survives until the run finishes. A partial report has no table, so only a complete run
	// deletes this page.
	interimPageFile = "report-so-far.html"

	partialFolder    = "partial"    // results of an incomplete run
	comparisonFolder = "comparison" // results of a comparison with all other locks
)

// saveResults writes a run's machine-readable files and its picture to folder.
func saveResults(folder string, r report.Results, stories []report.Story) error {
	path := filepath.Join(folder, resultsFile)
	return errors.Join(
		r.Save(path),
		report.SaveStories(storiesPath(path), stories),
		report.SaveFencedPicture(filepath.Join(folder, pictureFile), stories))
}

// saveReport writes the HTML report to path. If withPlayground is set, it then compiles the playground,
// which takes a minute the first time, and rewrites the report to include it. The build uses every
// core, so it must not run concurrently with a scenario. The playground is left out if playgroundVar is
// 0, ctx is done or the build fails, none of which is an error.
func saveReport(ctx context.Context, w io.Writer, path string, r report.Results, stories []report.Story, withPlayground bool) error {
	if err := report.SaveHTML(path, r, stories, nil); err != nil {
		return err
	}
	if !withPlayground || os.Getenv(playgroundVar) == "0" || ctx.Err() != nil {
		return nil
	}
	fmt.Fprintf(w, "You can open %s now.\n", path)
	fmt.Fprintln(w, "Compiling its playground, where you can break a lock in your browser.")
	fmt.Fprintln(w, "That takes about a minute the first time.")
	engine, err := buildEngine(ctx, w)
	if err != nil {
		fmt.Fprintln(os.Stderr, "The report has no playground:", err)
		return nil
	}
	if err := report.SaveHTML(path, r, stories, engine); err != nil {
		return err
	}
	fmt.Fprintf(w, "The report now includes the playground. Reload %s\n", path)
	return nil
}

// storiesPath returns the path of the stories file that accompanies a results file.
func storiesPath(results string) string {
	return strings.TrimSuffix(results, filepath.Ext(results)) + "-stories.json"
}

// storiesOf loads the stories that accompany a results file. A missing stories file is not an
// error.
func storiesOf(results string) ([]report.Story, error) {
	stories, err := report.LoadStories(storiesPath(results))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return stories, err
}

// cpus returns the number of CPUs available to the harness. Unlike runtime.NumCPU, it respects a
// container's CPU quota.
func cpus() int { return runtime.GOMAXPROCS(0) }

// cpu returns the processor model, or the architecture if the model is unknown.
func cpu() string {
	info, _ := os.ReadFile("/proc/cpuinfo") // Linux only
	for line := range strings.Lines(string(info)) {
		if name, model, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(name) == "model name" {
			return strings.TrimSpace(model)
		}
	}
	return runtime.GOARCH
}

// addComparison attaches to r the comparison with other systems stored under folder, if any.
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
