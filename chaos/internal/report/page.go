package report

import (
	_ "embed"
	"fmt"
	"html/template"
	"slices"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/english"
	"github.com/quorumlock/quorumlock/chaos/internal/odds"
	"github.com/quorumlock/quorumlock/chaos/internal/play"
)

var (
	//go:embed page/page.html
	pageHTML string
	//go:embed page/page.css
	pageCSS string
	//go:embed page/page.js
	pageJS string

	pageTemplate = template.Must(template.New("page").Parse(pageHTML))
)

// SaveHTML writes the HTML report, report.html, to path. The page works offline and is
// self-contained, apart from any links to a comparison report. If engine is nil, the playground is
// omitted.
func SaveHTML(path string, r Results, stories []Story, engine *play.Engine) error {
	return newPage(r, stories).save(path, "page", engine, r.Locks)
}

// A page holds the data for pageTemplate.
type page struct {
	Title        string
	Description  string // shown in link previews
	CSS          template.CSS
	JS           template.JS
	Playground   template.HTML  // "" if it was not built
	Table        *odds.Table    // nil if the run has none
	Recorded     template.HTML  // static odds table, for a report without the playground
	GoesOn       bool           // the run is still in progress; see [SaveFirstHTML]
	Short        bool           // the run had only the cells that the table, the advice and the claims cite
	Busy         string         // warnings shown before the results; see Results.caveats
	Overview     *overviewTable // nil if the table does not apply to this run
	Scenarios    []scenarioView // the rows of Overview, in pictures
	Conclusion   string
	Answer       []recommendation
	Evidence     string
	Scope        []string   // what a partial run covered
	Opening      []cellView // stories shown first if the run has a single scenario or fault
	Findings     findings
	Unexpected   []cellView
	Pauses       string
	Dispute      dispute
	Compared     bool // a comparison report is in a folder next to this page
	Worlds       []worldView
	Several      []findingItem
	SeveralLimit []string
	Progress     []string
	Cost         [][]string
	Availability [][]string
	Settings     []string
	Locks        [][]string
	Guards       [][]string
	Headline     string
	Machine      [][]string
	Limits       []string

	TermsAbout, CountsAbout, CostAbout, DownAbout string
}

// newPage assembles the template data for the HTML report.
func newPage(r Results, stories []Story) page {
	p := page{
		CSS:          template.CSS(pageCSS + claimsCSS),
		JS:           template.JS(pageJS),
		Short:        r.Meta.Short,
		Busy:         r.caveats(),
		Scope:        r.scope(),
		Findings:     r.findings(),
		Dispute:      r.dispute(),
		Compared:     r.Comparison != nil,
		Several:      r.multiHolderFindings(),
		SeveralLimit: r.multiHolderLimits(),
		Progress:     r.progressLines(),
		Cost:         r.costTable(),
		Availability: r.availabilityTable(),
		Settings:     r.settings(),
		Locks:        r.locksTable(),
		Guards:       r.guardsTable(),
		Headline:     r.headline(),
		Machine:      r.machine(),
		Limits:       r.limits(),
		TermsAbout:   termsAbout,
		CountsAbout:  countsAbout,
		CostAbout:    english.Sentences(costAbout, withoutMarkup(r.fsyncNote())),
		DownAbout:    english.Sentences(availabilityAbout, r.clusterSizeNote(), r.failoverAbout()),
	}
	if !r.partial() {
		p.Answer = r.recommendations()
		p.Table = r.Table
		p.Evidence = r.evidence()
		p.Pauses = r.measuredPauses()
	}
	byKey := map[Key]*Story{}
	for i, s := range stories {
		byKey[s.Key] = &stories[i]
	}
	ids := ids{}
	for _, c := range r.opening() {
		if story := byKey[c.Key()]; story != nil {
			view := newCellView(c, story)
			view.ID = ids.make("story")
			view.Open = true
			view.Lock = r.about(c.Scheme)
			p.Opening = append(p.Opening, view)
		}
	}
	p.Worlds = r.worlds(byKey, ids)
	for c := range p.cells {
		if !c.AsExpected() {
			p.Unexpected = append(p.Unexpected, *c)
		}
	}
	aboutOurLocks := !r.partial() && len(r.Locks) == 0
	if table := r.overview(); aboutOurLocks && p.recordsAny(table) {
		p.Overview = &table
		p.Scenarios = p.illustrate(r, ids)
	}
	p.Title = "Where do locks break?"
	p.Description = p.Headline
	if p.Overview != nil {
		p.Title = "Redlock or one Redis?"
		p.Description = english.Sentences(overviewAbout, english.Sentences(r.answer()...))
		p.Conclusion = r.conclusion()
	}
	return p
}

const overviewAbout = "Kleppmann's scenarios, run on one Redis and on Redlock, with and without fencing tokens."

// TableAbout returns the definitions that precede the overview table.
func (p page) TableAbout() string { return english.Sentences(fencingNote.Text, p.Overview.About) }

// AdviceTitle returns the heading above the recommendations.
func (page) AdviceTitle() string { return adviceTitle }

// Anchor returns the anchor to which a link to a cell leads, or "" if there is no run to show. A
// scenario that these masters cannot run has only the playground to show it.
func (p page) Anchor(k Key) string {
	c := p.record(k)
	if c == nil || !c.Possible() && p.Playground == "" {
		return ""
	}
	return c.ID
}

// record returns a cell's detailed record, or nil if the run has no such cell.
func (p page) record(k Key) *cellView {
	for c := range p.cells {
		if c.Key() == k {
			return c
		}
	}
	return nil
}

func (p page) recordsAny(t overviewTable) bool {
	return slices.ContainsFunc(slices.Concat(t.Rows, t.Questions), func(row overviewRow) bool {
		return slices.ContainsFunc(row.Cells, func(c overviewCell) bool { return p.record(c.Key) != nil })
	})
}

// cells yields the cells of all worlds.
func (p page) cells(yield func(*cellView) bool) {
	for _, world := range p.Worlds {
		for _, row := range world.Rows {
			for i := range row.Cells {
				if !yield(&row.Cells[i]) {
					return
				}
			}
		}
	}
}

// AboutLock returns the description of the named scheme.
func (p page) AboutLock(name string) string {
	if i := slices.IndexFunc(p.Locks, func(row []string) bool { return row[0] == name }); i >= 0 {
		return p.Locks[i][1]
	}
	return ""
}

// headline summarizes the run in one sentence.
func (r Results) headline() string {
	text := fmt.Sprintf("The run tested %s of lock, fault and guard: %d broke, %d passed",
		plural(r.tested(), "combination"), r.count(chaos.Breaks), r.count(chaos.Holds))
	if n := r.count(chaos.Inconclusive); n > 0 {
		text += fmt.Sprintf(", %d had no result", n)
	}
	if n := len(r.Unexpected()); n > 0 {
		return text + fmt.Sprintf("; %d NOT as expected.", n)
	}
	// External locks have no expected outcomes.
	return text + textIf(len(r.Locks) == 0 && r.count(chaos.Inconclusive) == 0, "; all as expected") + "."
}
