//go:build unix && !race

package chaos_test

// This file condenses a run into the table and the story that "make results" puts in RESULTS.md.

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

var summaryFlag = flag.String("summary", "", "also write a Markdown summary of the results to this file")

// A runSummary collects the evidence for each property that has passed.
type runSummary struct {
	rows  []evidence
	story string // the first counterexample, as a Markdown list with an introduction
}

// evidence is one row of the summary's table.
type evidence struct {
	property, faults string
	simulated        string
	onServers        string // "" if the property was only simulated
	bias             string // the rare state that the generator favors, if any
}

const aboutBias = `"Biased toward" means that the generator steers some of its cases toward that rare state, ` +
	"which purely random faults would seldom reach.\n"

var summary runSummary

func (s *runSummary) add(e evidence) { s.rows = append(s.rows, e) }

// confirm adds the result on servers to the most recent property.
func (s *runSummary) confirm(result string) { s.rows[len(s.rows)-1].onServers = result }

// addStory keeps the given counterexample if it is the first. Each line of steps is one event.
func (s *runSummary) addStory(where, steps, outcome string) {
	if s.story != "" {
		return
	}
	s.story = "rapid found and shrank this example, which was then confirmed on " + where + ":\n\n"
	for i, step := range strings.Split(strings.TrimSpace(steps), "\n") {
		s.story += fmt.Sprintf("%d. %s\n", i+1, strings.TrimSpace(step))
	}
	s.story += "\n" + outcome + "\n"
}

// markdown formats the summary. It takes all runs on servers, so that it can name the servers and
// mention any run that was repeated or inconclusive.
func (s *runSummary) markdown(runs []run) string {
	var text strings.Builder
	fmt.Fprintf(&text, "| property | faults | in the simulation | on %s |\n", cmp.Or(serverKindsOf(runs...), "servers"))
	text.WriteString("| --- | --- | --- | --- |\n")
	legend := ""
	for _, e := range s.rows {
		if e.bias != "" {
			e.simulated += "; biased toward " + e.bias
			legend = aboutBias
		}
		fmt.Fprintf(&text, "| %s | %s | %s | %s |\n", e.property, e.faults, e.simulated, cmp.Or(e.onServers, "–"))
	}
	for _, paragraph := range []string{legend, retrySummary(runs), s.story} {
		if paragraph != "" {
			text.WriteString("\n" + paragraph)
		}
	}
	return text.String()
}

// saveSummary writes the file that -summary names, if any.
func saveSummary() error {
	if *summaryFlag == "" {
		return nil
	}
	return os.WriteFile(*summaryFlag, []byte(summary.markdown(serverRuns)), 0o644)
}

func TestSummaryHasEveryPropertyAndOnlyTheFirstStory(t *testing.T) {
	var s runSummary
	s.add(evidence{property: "First", faults: "pauses", simulated: allOf(10)})
	s.add(evidence{property: "Second", faults: "crashes", simulated: allOf(20)})
	s.confirm(allOf(2))
	s.addStory("miniredis", "  Client 1 reads.\n  Client 2 writes.\n", "An update is lost.")
	s.addStory("miniredis", "  Master A crashes.\n", "Another update is lost.")

	got := s.markdown([]run{{where: "miniredis"}})

	const want = `| property | faults | in the simulation | on miniredis |
| --- | --- | --- | --- |
| First | pauses | all 10 cases | – |
| Second | crashes | all 20 cases | all 2 cases |

rapid found and shrank this example, which was then confirmed on miniredis:

1. Client 1 reads.
2. Client 2 writes.

An update is lost.
`
	assert.Equal(t, want, got)
}

func TestSummaryExplainsBiasOnce(t *testing.T) {
	var s runSummary
	s.add(evidence{property: "First", simulated: allOf(10), bias: "long pauses"})
	s.add(evidence{property: "Second", simulated: allOf(20), bias: "repeated tokens"})

	got := s.markdown(nil)

	assert.Contains(t, got, "| all 10 cases; biased toward long pauses |")
	assert.Equal(t, 1, strings.Count(got, aboutBias), got)
}
