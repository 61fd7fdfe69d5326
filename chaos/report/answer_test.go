package report

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
)

// answered returns a run that shows all three sentences, with its stories.
func answered() (Results, []Story) {
	r, _ := fixtureOf(0, 0)
	r.Cells = []Cell{
		{World: Live, Fault: "gc-pause", Scheme: five, Guard: chaos.NoGuard, Verdict: chaos.Breaks},
		{World: Live, Fault: "gc-pause", Scheme: five, Guard: chaos.GuardReadsWrites, Verdict: chaos.Holds},
		{World: Live, Fault: "minority-down", Scheme: five, Guard: chaos.NoGuard, Verdict: chaos.Holds},
		{World: Sim, Fault: "lost-memory-and-clock", Scheme: five, Guard: chaos.GuardReadsWrites, Verdict: chaos.Breaks},
	}
	for i, c := range r.Cells {
		r.Cells[i].Expected = c.Verdict
	}
	return r, []Story{{Key: pictured, Events: gcPause(false)}}
}

func TestPagesOpenWithTheTimelineAndThreeSentences(t *testing.T) {
	r, stories := answered()
	html, err := os.ReadFile(pageOf(t, r, stories))
	must(t, err)
	for picture, text := range map[string]string{"timeline.svg": printed(t, r.Markdown), "data:image/svg": string(html)} {
		for _, next := range []string{
			picture, "breaks every lock", "lost no update, unless a master lost its data", "More masters buy availability",
			"two holders damage data", "broke in 1 of 2 scenarios",
		} {
			var found bool
			if _, text, found = strings.Cut(text, next); !found {
				t.Fatalf("the page with %s lacks %q, or has it too early", picture, next)
			}
		}
	}
}

func TestAnswerWithdrawsWhatARunContradicts(t *testing.T) {
	for withdrawn, c := range map[string]Cell{
		"every lock":     {World: Live, Fault: "gc-pause", Scheme: base, Guard: chaos.NoGuard, Verdict: chaos.Holds},
		"lost no update": {World: Sim, Fault: "eviction", Scheme: five, Guard: chaos.GuardReadsWrites, Verdict: chaos.Breaks},
		"availability":   {World: Live, Fault: "minority-down", Scheme: five, Guard: chaos.NoGuard, Verdict: chaos.Inconclusive},
	} {
		r, _ := answered()
		r.Cells = append(slices.DeleteFunc(r.Cells, func(other Cell) bool { return other.Key() == c.Key() }), c)
		if answer := sentences(r.answer()...); strings.Contains(answer, withdrawn) {
			t.Errorf("%v %s: %s", c.Key(), c.Verdict, answer)
		}
	}
}
