package report

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/english"
	"github.com/quorumlock/quorumlock/chaos/internal/overview"
	"github.com/quorumlock/quorumlock/internal/testing/golden"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// An answerStatement is a phrase of the report's answer, with the scenarios whose results support it.
type answerStatement struct {
	phrase         string
	unguarded      []string // scenarios without a guard
	fenced         []string // scenarios with fencing
	advisesFencing bool     // so any new failure of fencing also withdraws it
}

var answerStatements = []answerStatement{
	{phrase: "need no Redis", unguarded: []string{"gc-pause"}},
	{phrase: "Redis is enough", unguarded: []string{"gc-pause"}},
	{phrase: "corrupt data", unguarded: []string{"gc-pause"}, fenced: []string{"gc-pause"}, advisesFencing: true},
	{phrase: "use Redlock", unguarded: []string{"server-down"}},
	{phrase: "Fencing stops that", unguarded: []string{"gc-pause"}, fenced: []string{"gc-pause"}, advisesFencing: true},
	{phrase: "five tolerate two", unguarded: []string{"server-down", "minority-down"}},
	{phrase: "With Redlock, one server's death", unguarded: []string{"server-down"}},
	{phrase: "nor gives two holders", unguarded: []string{"server-down", "server-dies"}},
	{phrase: "or give two holders", unguarded: []string{"server-down", "server-dies"}},
	{phrase: "cannot be fenced", unguarded: []string{"gc-pause"}},
}

// reliesOn reports whether the statement needs a cell, the result for one scenario, lock and guard.
func (s answerStatement) reliesOn(c Cell) bool {
	switch {
	case !ownClient(c):
		return false // the answer is about quorumlock
	case c.Guard == chaos.NoGuard:
		return slices.Contains(s.unguarded, c.Fault)
	case c.Guard == chaos.GuardReadsWrites:
		return slices.Contains(s.fenced, c.Fault)
	}
	return false
}

func TestAnswerWithdrawsOnlyWhatReliesOnAMissingCell(t *testing.T) {
	all := overviewRun()
	for i, c := range all.Cells {
		t.Run(c.Fault+"/"+c.Scheme+"/"+string(c.Guard), func(t *testing.T) {
			text := answerAndConclusion(withoutCell(all, i))

			for _, s := range answerStatements {
				assertContainsIff(t, !s.reliesOn(c), text, s.phrase)
			}
		})
	}
}

func TestAnswerWithdrawsWhatARunContradicts(t *testing.T) {
	all := overviewRun()
	for i, c := range all.Cells {
		t.Run(c.Fault+"/"+c.Scheme+"/"+string(c.Guard), func(t *testing.T) {
			flipBreaksFencing := c.Scheme != plainLock && c.Guard == chaos.GuardReadsWrites && c.held()

			text := answerAndConclusion(withFlippedCell(all, i))

			for _, s := range answerStatements {
				refuted := s.reliesOn(c) || (s.advisesFencing && flipBreaksFencing)
				assertContainsIff(t, !refuted, text, s.phrase)
			}
		})
	}
}

// A complete run prints a summary as soon as it has the cells of the table, and another at its end.
// The first may omit a sentence or its last clause, or say "so far", but must not say anything else.
func TestFirstSummaryNeverContradictsTheLast(t *testing.T) {
	tests := []struct {
		name, scheme string
		laterCell    Cell // does not belong to the table
	}{
		{name: "five masters", scheme: fiveMasters},
		{name: "three masters", scheme: "redlock/3"},
		{name: "seven masters", scheme: "redlock/7"},
		{
			name: "a later run is unexpected", scheme: fiveMasters,
			laterCell: Cell{World: Sim, Fault: "eviction", Verdict: chaos.Holds, Expected: chaos.Breaks},
		},
		{
			name: "a later run is inconclusive", scheme: fiveMasters,
			laterCell: Cell{World: Live, Fault: "eviction", Verdict: chaos.Inconclusive, Expected: chaos.Holds},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			last := overviewRun()
			first := last
			first.Cells = slices.DeleteFunc(slices.Clone(last.Cells), func(c Cell) bool {
				return !overview.Has(c.Fault, c.Scheme, c.Guard)
			})
			if tt.laterCell != (Cell{}) {
				last.Cells = append(last.Cells, tt.laterCell)
			}
			renameRedlock(first, tt.scheme)
			renameRedlock(last, tt.scheme)

			firstText, lastText := english.Sentences(render(t, first.Terminal)), english.Sentences(render(t, last.Terminal))

			assert.NotContains(t, lastText, "so far")
			for sentence := range strings.SplitSeq(firstText, ". ") {
				if !strings.Contains(sentence, "so far") {
					assert.Contains(t, lastText, sentence)
				}
			}
		})
	}
}

// renameRedlock changes r as if its runs on five masters had used the given scheme.
func renameRedlock(r Results, scheme string) {
	for i, c := range r.Cells {
		if c.Scheme == fiveMasters {
			r.Cells[i].Scheme = scheme
		}
	}
}

// A run on the user's own masters may have any number of them, so the text must not assume five.
func TestConclusionCountsTheExistingMasters(t *testing.T) {
	tests := []struct {
		name   string
		scheme string
		want   []string
	}{
		{
			name:   "one master",
			scheme: "redlock/1",
			want:   []string{"lose updates. Fencing stops that.**", "With only one master"},
		},
		{
			name:   "three masters",
			scheme: "redlock/3",
			want:   []string{"or three.", "nor gives two holders", "What three masters add"},
		},
		{
			name:   "two masters",
			scheme: "redlock/2",
			want:   []string{"or two. Fencing stops that.**", "server is down? | no | no |"},
		},
		{
			name:   "four masters",
			scheme: "redlock/4",
			want:   []string{"or four.", "nor gives two holders"},
		},
		{
			name:   "six masters",
			scheme: "redlock/6",
			want:   []string{"or six.", "nor gives two holders"},
		},
		{
			name:   "seven masters",
			scheme: "redlock/7",
			want:   []string{"or seven.", "nor gives two holders", "What seven masters add"},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := overviewRun()
			renameRedlock(r, tt.scheme)

			assertContainsAll(t, r.overviewMarkdown(), tt.want...)
		})
	}
}

func TestOverviewMentionsOptimisticLockingOnlyIfItWasTested(t *testing.T) {
	const claim = "WHERE version" // from the advice on optimistic locking, which GuardCAS tests
	all := overviewRun()
	assert.Contains(t, all.overviewMarkdown(), claim)

	for i, c := range all.Cells {
		if c.Guard != chaos.GuardCAS {
			continue
		}
		r := withoutCell(all, i)

		// The claim needs each of the overview's own cells, and no others.
		needed := overview.Has(c.Fault, c.Scheme, c.Guard)
		assertContainsIff(t, !needed, r.overviewMarkdown(), claim, "without %v", c.Key())
	}
}

func TestAnswerNamesCorruptionThatTheTableDoesNotShow(t *testing.T) {
	const adviceOnFencing = 3 // follows the advice on one database, one Redis and Redlock
	tests := []struct {
		name string
		cell Cell
	}{
		{
			name: "in the simulation",
			cell: Cell{
				World: Sim, Fault: "eviction", Scheme: oneMaster,
				Guard: chaos.GuardReadsWrites, Verdict: chaos.Breaks, Corruptions: 1,
			},
		},
		{
			name: "with another resource and six masters",
			cell: Cell{
				World: Live, Fault: "gc-pause/file", Resource: "file", Scheme: "redlock-six",
				Guard: chaos.GuardReadsWrites, Verdict: chaos.Breaks, Repeated: 1,
			},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := overviewRun()
			r.Cells = append(r.Cells, tt.cell)

			answer := r.answer()

			assert.Contains(t, answer[adviceOnFencing], "did not protect the data in "+tt.cell.Fault+".")
		})
	}
}

func TestAnswerWarnsOfARepeatedTokenOnlyIfTheClientsSentHolders(t *testing.T) {
	answerAfterLoss := func(fault string, expected chaos.Outcome) []string {
		r := overviewRun()
		r.Cells = append(r.Cells, Cell{
			World: Sim, Fault: fault, Scheme: fiveMasters, Guard: chaos.GuardReadsWrites,
			Expected: expected, Verdict: chaos.Breaks, Corruptions: 1,
		})
		return r.answer()
	}

	assert.Equal(t, overviewRun().answer(), answerAfterLoss(bareToken, chaos.Breaks))
	assert.Equal(t, overviewRun().answer(), answerAfterLoss(lostMemoryAndClock, chaos.Breaks), "stored results")
	assert.Contains(t, strings.Join(answerAfterLoss(lostMemoryAndClock, chaos.Holds), " "), "did not protect the data")
}

// The report may blame a flaw in the plain SET NX lock only if our client survived the same scenario
// on one server. Otherwise the cause could be the single server itself.
func TestEvidenceBlamesThePlainLockOnlyWhereOurClientHeldOnOneServer(t *testing.T) {
	tests := []struct {
		scenario string
		flaw     string // from the sentence that blames the plain lock
	}{
		{scenario: "pause-in-acquire", flaw: "elapsed time"},
		{scenario: "crash-no-persistence", flaw: "INCR"},
	}
	for _, tt := range tests {
		t.Run(tt.scenario, func(t *testing.T) {
			r := overviewRun()
			assert.Contains(t, r.evidence(), tt.flaw)

			r.Cells = slices.DeleteFunc(r.Cells, func(c Cell) bool {
				return c.Fault == tt.scenario && c.Scheme == oneMaster
			})

			assert.NotContains(t, r.evidence(), tt.flaw, "without a run on one master")
		})
	}
}

// The tables report a run on real servers, so only make results may change them. The sentences
// follow from the tables, so -update rewrites them along with the golden files.
func TestREADMEHasTheTableAndTheGoldenSentences(t *testing.T) {
	// This matches from the bold conclusion to the README's closing comment, or through the pictures.
	copied := regexp.MustCompile(`(?ms)^(\*\*.*?\n(?:<!-- end|!\[.*?$))`)
	full := overviewRun().overviewMarkdown()
	pages := map[string]string{
		"../../../README.md":  full + "\n<!-- end",
		"../../../RESULTS.md": full + "\n" + picturesAbout + "\n\n" + picturesMarkdown,
	}

	for path, want := range pages {
		t.Run(filepath.Base(path), func(t *testing.T) {
			text := testenv.ReadPage(t, path).Text
			match := copied.FindStringSubmatch(text)
			require.NotNil(t, match, "%s lacks the overview that %s matches", path, copied)

			got := match[1]
			require.Equal(t, onlyTableRows(want), onlyTableRows(got),
				"to update the tables in %s, run make chaos PEERS=all, make chaos ALL=1 and make results", path)
			if golden.Updating() {
				require.NoError(t, os.WriteFile(path, []byte(strings.Replace(text, got, want, 1)), 0o644))
				return
			}
			assert.Equal(t, want, got, "the sentences around the tables in %s come from answer.go and overview_prose.go; "+
				"edit them there, and run go test ./chaos/internal/report -run Golden -update", path)
		})
	}
}

func TestREADMEEndsItsIntroductionWithThePictures(t *testing.T) {
	assert.Contains(t, testenv.ReadPage(t, "../../../README.md").Text, picturesMarkdown+"\n\n## Redlock or one Redis?")
}

func TestOverviewCreditsTheElapsedTimeCheckOnlyIfTheRunShowsIt(t *testing.T) {
	all := overviewRun()
	for i, c := range all.Cells {
		if c.Fault != pauseInAcquire {
			continue
		}
		t.Run(c.Scheme+"/"+string(c.Guard), func(t *testing.T) {
			needed := c.Guard == chaos.NoGuard && c.Scheme != publishedLock

			for _, r := range []Results{withoutCell(all, i), withFlippedCell(all, i)} {
				for _, text := range []string{render(t, r.Markdown), pageBody(t, r, nil)} {
					assert.Contains(t, text, `"One Redis" is quorumlock on one server.`)
					assertContainsIff(t, !needed || c.Scheme == plainLock, text, "is safe because of Redlock")
					assertContainsIff(t, !needed, text, "a plain SET NX lock lacks")
				}
			}
		})
	}
}

// Each line of the summary rests on some of Kleppmann's and antirez's claims, and a trial is a run that
// tests a claim. listedRun has all the trials, so the line appears until one of them is removed.
func TestSummaryWithdrawsALineIfOneOfItsTrialsIsMissing(t *testing.T) {
	for _, line := range summaryLines {
		t.Run(line.claims, func(t *testing.T) {
			assert.Contains(t, english.Sentences(listedRun().dispute().Summary()...), line.text)

			eachTrial(func(_ question, c claim, tr trial) {
				if !slices.Contains(strings.Fields(line.claims), c.ID) {
					return
				}
				r := listedRun()
				r.Cells = slices.DeleteFunc(r.Cells, func(cell Cell) bool { return cell == tr.cell(tr.listed) })

				assert.NotContains(t, r.dispute().Summary(), line.text, "without %v", tr.at)
			})
		})
	}
}

// Embedded masters only imitate Redis, and a reader must learn that before trusting the conclusion.
func TestReportsDiscloseEmbeddedMastersBeforeTheAnswer(t *testing.T) {
	r, stories := answeredRun()
	r.Meta.Nodes = "embedded"

	reports := map[string]string{
		"terminal": render(t, r.Terminal),
		"Markdown": render(t, r.Markdown),
		"page":     pageBody(t, r, stories),
	}

	for name, text := range reports {
		t.Run(name, func(t *testing.T) {
			before, _, _ := strings.Cut(english.Sentences(text), r.conclusion())
			assert.Contains(t, before, "This run used no Redis")
			assert.NotContains(t, english.Sentences(text), "real Redis servers")
			assert.NotContains(t, english.Sentences(text), "real servers")
		})
	}
}

// withoutCell returns a copy of r that lacks cell i.
func withoutCell(r Results, i int) Results {
	r.Cells = slices.Delete(slices.Clone(r.Cells), i, i+1)
	return r
}

// withFlippedCell returns a copy of r in which cell i has the opposite verdict.
func withFlippedCell(r Results, i int) Results {
	r.Cells = slices.Clone(r.Cells)
	if c := &r.Cells[i]; c.held() {
		c.Verdict, c.Corruptions = chaos.Breaks, 1
	} else {
		c.Verdict, c.Corruptions = chaos.Holds, 0
	}
	return r
}

func answerAndConclusion(r Results) string {
	return english.Sentences(append(r.answer(), r.conclusion())...)
}

// onlyTableRows returns the lines of Markdown that belong to a table.
func onlyTableRows(markdown string) (rows string) {
	for line := range strings.Lines(markdown) {
		if strings.HasPrefix(line, "|") && strings.HasSuffix(line, "\n") {
			rows += line
		}
	}
	return rows
}

func TestAnswerRecommendsFencingUnlessAnotherRealRunContradictsIt(t *testing.T) {
	tests := map[string]struct {
		other Cell
		want  bool
	}{
		"a break on six masters":  {other: Cell{World: Live, Scheme: "redlock-six", Verdict: chaos.Breaks}},
		"an inconclusive run":     {other: Cell{World: Live, Scheme: "redlock-six", Verdict: chaos.Inconclusive}, want: true},
		"a search with that name": {other: Cell{World: Sim, Scheme: fiveMasters, Verdict: chaos.Breaks}, want: true},
	}
	for name, tt := range tests {
		tt.other.Fault, tt.other.Guard = "gc-pause", chaos.GuardReadsWrites
		r := overviewRun()
		r.Cells = slices.Insert(r.Cells, 0, tt.other)

		assertContainsIff(t, tt.want, r.conclusion(), "Fencing stops that", name)
	}
}
