// Results generates RESULTS.md, the README's table and the pages in docs/results from the runs in the
// folder $OUT. A page is left unchanged if its command fails. Run it with make results.
package main

import (
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

func main() {
	log.SetFlags(0)
	out := os.Getenv("OUT")
	chaos, run, comparison := out+"/chaos", out+"/results.json", out+"/comparison/results.json"

	// This command refuses a short or partial run, so it must come first.
	write("docs/results/tables.md", output(chaos, "report", run, "--matrix"))
	write("docs/results/timeline.svg", output(chaos, "report", run, "--picture"))
	write("docs/results/timeline-fencing.svg", fencedPicture(out))

	// The remaining pages make claims about other systems.
	requireSystems(comparison, "etcd", "zookeeper")
	results := output(chaos, "report", run)
	if strings.Contains(results, propertiesPlaceholder) {
		summary := filepath.Join(out, "properties-summary.md")
		defer os.Remove(summary)
		write("docs/results/properties.md", propertiesPage(output("internal/scripts/properties", "-summary", summary)))
		results = withSummary(results, read(summary))
	}
	write("RESULTS.md", results)
	readme, err := withOverview(read("README.md"), results)
	check(err)
	write("README.md", readme)
	write("docs/results/claims.md", output(chaos, "report", run, "--claims"))
	write("docs/results/comparison.md", output(chaos, "report", comparison))
}

func fencedPicture(out string) string {
	picture, err := os.ReadFile(filepath.Join(out, "timeline-fencing.svg"))
	if err != nil {
		log.Fatalf("%v\nThe picture needs a run in which fencing refused redlock's write in gc-pause. "+
			"Run this first: make chaos ALL=1", err)
	}
	return string(picture)
}

// requireSystems exits unless the results in file include each of the systems.
func requireSystems(file string, systems ...string) {
	results, err := os.ReadFile(file)
	for _, system := range systems {
		if err != nil || !regexp.MustCompile(`"scheme": *"`+system+`"`).Match(results) {
			log.Fatalf("RESULTS.md, properties.md, claims.md and comparison.md were not written, "+
				"because the %s results are missing. Run this first: make chaos PEERS=all", system)
		}
	}
}

// output returns the standard output of a command. If the command fails, it prints that output and exits.
func output(program string, args ...string) string {
	cmd := exec.Command(program, args...)
	cmd.Stderr = os.Stderr
	text, err := cmd.Output()
	if err != nil {
		log.Fatalf("%s%v: %v", text, cmd, err)
	}
	return string(text)
}

func read(file string) string {
	text, err := os.ReadFile(file)
	check(err)
	return string(text)
}

func write(file, text string) { check(os.WriteFile(file, []byte(text), 0o666)) }

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
