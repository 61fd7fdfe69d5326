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
		{World: Live, Fault: doubleFault, Scheme: five, Guard: chaos.GuardReadsWrites, Verdict: chaos.Breaks, Corruptions: 1},
		{World: Live, Fault: "crash-no-persistence", Scheme: base, Guard: chaos.GuardReadsWrites, Verdict: chaos.Breaks, Corruptions: 1},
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
			picture, "Take one Redis", "breaks every lock", "INCR", "no update was lost unless a master", "broke in 1 of 2 scenarios",
		} {
			var found bool
			if _, text, found = strings.Cut(text, next); !found {
				t.Fatalf("the page with %s lacks %q, or has it too early", picture, next)
			}
		}
	}
}

func TestAnswerWithdrawsWhatARunContradicts(t *testing.T) {
	const alone, guarded = chaos.NoGuard, chaos.GuardReadsWrites
	for c, withdrawn := range map[Cell]string{
		{World: Live, Fault: "gc-pause", Scheme: base, Guard: alone, Verdict: chaos.Holds}:                               "every lock",
		{World: Sim, Fault: "client-pause", Scheme: one, Guard: alone, Verdict: chaos.Holds}:                             "every lock",
		{World: Sim, Fault: "eviction", Scheme: one, Guard: guarded, Verdict: chaos.Breaks, Corruptions: 1}:              "no update was lost",
		{World: Live, Fault: "gc-pause/file", Scheme: "redlock-six", Guard: guarded, Verdict: chaos.Breaks, Repeated: 1}: "no update was lost",
		{World: Live, Fault: doubleFault, Scheme: five, Guard: guarded, Verdict: chaos.Breaks}:                           "wrong clock",
		{World: Sim, Fault: "master-amnesia", Scheme: base, Guard: guarded, Verdict: chaos.Holds}:                        "INCR",
		{World: Live, Fault: "minority-down", Scheme: five, Guard: alone, Verdict: chaos.Inconclusive}:                   "still got the lock",
		{World: Live, Fault: "minority-down", Scheme: "redlock-six", Guard: alone, Verdict: chaos.Breaks}:                "still got the lock",
	} {
		r, _ := answered()
		contains(t, sentences(r.answer()...), withdrawn)
		r.Cells = append(slices.DeleteFunc(r.Cells, func(other Cell) bool { return other.Key() == c.Key() }), c)
		if answer := sentences(r.answer()...); strings.Contains(answer, withdrawn) {
			t.Errorf("%v %s: %s", c.Key(), c.Verdict, answer)
		}
	}
}

func TestSummaryWithdrawsALineIfOneOfItsTrialsIsMissing(t *testing.T) {
	for _, line := range summaryLines {
		contains(t, sentences(listedRun().dispute().Summary()...), line.text)
		eachTrial(func(_ question, c claim, tr trial) {
			if !slices.Contains(strings.Fields(line.claims), c.ID) {
				return
			}
			r := listedRun()
			r.Cells = slices.DeleteFunc(r.Cells, func(cell Cell) bool { return cell == tr.cell(tr.listed) })
			if slices.Contains(r.dispute().Summary(), line.text) {
				t.Errorf("without %v: %s", tr.at, line.text)
			}
		})
	}
}

func TestReportsOfEmbeddedMastersSaySoBeforeTheAnswer(t *testing.T) {
	r, stories := answered()
	r.Meta.Nodes = "embedded"
	for _, text := range []string{printed(t, r.Terminal), printed(t, r.Markdown), pageBody(t, r, stories)} {
		before, _, _ := strings.Cut(sentences(text), "Take one Redis, unless")
		contains(t, before, "This run used no Redis")
		if strings.Contains(sentences(text), "five Redis servers") || strings.Contains(sentences(text), "real servers") {
			t.Errorf("it speaks of servers that did not run:\n%s", text)
		}
	}
}
