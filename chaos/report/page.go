package report

import (
	_ "embed"
	"fmt"
	"html/template"
	"slices"
	"strings"
	"unicode"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/check"
	"github.com/quorumlock/quorumlock/chaos/play"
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

// SaveHTML writes report.html. The page needs no other file and no network. If engine is nil, it has no playground.
func SaveHTML(path string, r Results, stories []Story, engine *play.Engine) error {
	return newPage(r, stories).save(path, pageTemplate, engine, r.Locks)
}

// page is the data of the template.
type page struct {
	CSS          template.CSS
	JS           template.JS
	Playground   template.HTML // "" if it was not built
	Packed       []byte        // see pack
	Answer       string
	Scope        []string   // of a partial run
	Opening      []cellView // the stories at the top, if the run has one scenario or fault
	CountsAbout  string
	Advice       []Advice
	Headline     string
	Dispute      dispute
	Findings     findings
	Several      []findingItem
	SeveralLimit []string
	Progress     []string
	Unexpected   []cellView
	Worlds       []worldView
	Machine      [][]string
	FiveAbout    string
	Five         [][]string
	Busy         string
	Settings     []string
	CostAbout    string
	Cost         [][]string
	DownAbout    string
	Availability [][]string
	Limits       []string
	Schemes      []schemeView
	opened       bool // the first story is open
}

type schemeView struct{ Name, About string }

// A worldView is the matrix of a world, with its stories.
type worldView struct {
	ID, Title, About string
	Noun             string // for a row
	Guards           []guardView
	Columns          []columnView
	Rows             []rowView
	Missing          []string // why cells have no result
	grid             grid
	signs            string // of all cells
}

// Shows reports whether a cell of the matrix has the sign.
func (v worldView) Shows(sign string) bool {
	return strings.Contains(v.signs, sign)
}

// A columnView is a scheme, with the guards that it was tested with.
type columnView struct {
	Scheme string
	Guards []guardView
}

type guardView struct {
	Name, Short, About string
	First              bool // of a scheme
}

// A rowView is a fault.
type rowView struct {
	ID, Fault, Source, About string
	Cells                    []cellView // one for each scheme and guard of the matrix; without an ID if it was not tested
	Tested                   []cellView
	Summary                  string
	Open                     bool
}

type cellView struct {
	Cell
	ID       string
	Lock     string // describes the scheme, in a story at the top
	Letter   string
	Class    string // of the verdict
	Label    string // for screen readers
	Summary  string
	First    bool // of a scheme
	Open     bool
	Story    *Story
	Timeline timeline
}

func newPage(r Results, stories []Story) page {
	p := page{
		CSS: template.CSS(pageCSS + claimsCSS), JS: template.JS(pageJS), Headline: r.headline(), Machine: r.machine(), Limits: r.limits(),
		FiveAbout: fiveAbout, Five: r.fiveTable(), CostAbout: costAbout, Cost: r.costTable(),
		DownAbout: availabilityAbout, Availability: r.availabilityTable(),
	}
	p.Busy, p.Settings = r.busy(), r.settings()
	p.Scope, p.CountsAbout = r.scope(), countsAbout
	if !r.partial() {
		p.Answer, p.Advice = r.answer(), r.advice()
	}
	p.Dispute, p.Progress = r.dispute(), r.progressLines()
	p.Findings, p.Several, p.SeveralLimit = r.findings(), r.severalFindings(), r.severalLimits()
	for _, name := range r.schemes() {
		if about := r.about(name); about != "" {
			p.Schemes = append(p.Schemes, schemeView{name, about})
		}
	}
	byKey := map[Key]*Story{}
	for i, s := range stories {
		byKey[s.Key] = &stories[i]
	}
	ids := ids{}
	for _, c := range r.opening() {
		if story := byKey[c.Key()]; story != nil {
			view := newCellView(c, story)
			view.ID, view.Open, p.opened = ids.make("story"), true, true
			view.Lock = r.about(c.Scheme)
			p.Opening = append(p.Opening, view)
		}
	}
	for _, world := range []worldView{
		{ID: Live, grid: r.withHolders(false).grid(Live), Noun: "scenario", Title: "Scenarios " + r.where(),
			About: "A scenario is a script that aims its faults at the worst moment. It shows what can happen, not how often. Each result links to its run."},
		{ID: "several", grid: r.withHolders(true).grid(Live), Noun: "scenario", Title: severalTitle,
			About: "These scenarios ran " + r.where() + ". Without a guard, a run breaks if a semaphore has too many holders, or if a writer is beside a reader."},
		{ID: Sim, grid: r.grid(Sim), Noun: "fault", Title: "Faults in the simulation",
			About: "The harness tried random schedules with one kind of fault in virtual time. Each break links to the simplest schedule that it found."},
		{ID: Progress, grid: r.grid(Progress), Noun: "fault", Title: progressTitle, About: progressAbout},
	} {
		if len(world.grid.cells) > 0 {
			p.addWorld(world, byKey, ids)
		}
	}
	return p
}

// AboutLock describes a scheme.
func (p page) AboutLock(name string) string {
	if i := slices.IndexFunc(p.Schemes, func(s schemeView) bool { return s.Name == name }); i >= 0 {
		return p.Schemes[i].About
	}
	return ""
}

// addWorld adds the rows and columns of a world.
func (p *page) addWorld(v worldView, stories map[Key]*Story, ids ids) {
	g := v.grid
	slices.SortStableFunc(g.schemes, func(a, b string) int { return rank(mainLocks, a) - rank(mainLocks, b) })
	view := func(guard chaos.Guard, first bool) guardView {
		return guardView{string(guard), fmt.Sprintf("%.1s", string(guard)), guardAbout[guard], first}
	}
	v.Missing = g.missing()
	for _, guard := range g.guards {
		v.Guards = append(v.Guards, view(guard, false))
	}
	for _, scheme := range g.schemes {
		column := columnView{Scheme: scheme}
		for i, guard := range g.guardsOf(scheme) {
			column.Guards = append(column.Guards, view(guard, i == 0))
		}
		v.Columns = append(v.Columns, column)
	}
	for _, fault := range g.faults {
		row := rowView{ID: ids.make(g.world, fault), Fault: fault}
		var played tally
		for _, scheme := range g.schemes {
			for i, guard := range g.guardsOf(scheme) {
				c, tried := g.cells[gridKey{fault, scheme, guard}]
				if !tried {
					v.signs += "·"
					row.Cells = append(row.Cells, cellView{First: i == 0})
					continue
				}
				story := stories[c.Key()]
				if c.impossible() {
					story = nil
				}
				view := newCellView(c, story)
				view.ID, view.First = ids.make(g.world, fault, scheme, string(guard)), i == 0
				if story != nil && !p.opened {
					row.Open, view.Open, p.opened = true, true, true
				}
				if !c.AsExpected() {
					p.Unexpected = append(p.Unexpected, view)
				}
				v.signs += view.Letter
				row.Cells = append(row.Cells, view)
				row.Tested = append(row.Tested, view)
				played.add(c)
				if s := view.Story; s != nil && row.About == "" {
					row.About, row.Source = s.About, s.Source
				}
			}
		}
		row.Summary = played.String() + when(played.reached > 0, " broke")
		v.Rows = append(v.Rows, row)
	}
	p.Worlds = append(p.Worlds, v)
}

// guardAbout explains the guards.
var guardAbout = map[chaos.Guard]string{
	chaos.NoGuard:          "the resource checks nothing",
	chaos.GuardWrites:      "the resource refuses a write if it has seen a write with a larger token",
	chaos.GuardReadsWrites: "the resource refuses a read or write if it has seen a larger token",
	chaos.GuardCAS:         "the resource refuses a write that is based on an old version, and ignores tokens",
	chaos.GuardMark:        "the resource accepts writes only from the last client that has read",
}

// GuardAbout explains the guard of the cell.
func (v cellView) GuardAbout() string { return guardAbout[v.Guard] }

func newCellView(c Cell, s *Story) cellView {
	v := cellView{Cell: c, Story: s, Summary: c.summary(), Class: string(c.Verdict), Letter: "✓"}
	switch {
	case c.Verdict == chaos.Breaks:
		v.Letter = "B"
	case c.Verdict == chaos.Holds:
	case c.impossible():
		v.Class, v.Letter = "impossible", "–"
	default:
		v.Class, v.Letter = string(chaos.Inconclusive), "?"
	}
	expected := "as expected"
	if c.Busy {
		expected = "no result"
	}
	if !c.AsExpected() {
		v.Letter += "!"
		expected = "expected: " + string(c.Expected)
	}
	if c.impossible() {
		expected = c.Why
	}
	v.Label = fmt.Sprintf("%s, %s, %s: %s, %s", c.Fault, c.Scheme, c.Guard.Label(), c.Outcome(), expected)
	if s != nil {
		var events chaos.History
		for _, e := range s.Events {
			events = append(events, c.Guard.Judged(e))
		}
		v.Timeline = newTimeline(events)
		if c.World == Sim { // the cell counts all schedules, and its story is one of them
			found := check.Judge(events, check.Criteria{Guard: c.Guard})
			c.Overlaps, c.Corruptions, c.Refusals, c.Others = found.Overlaps, found.Corruptions, found.Refusals, strings.Join(found.LockFailures(), ", ")
			v.Summary = c.summary()
		}
	}
	return v
}

// headline summarizes the run in one sentence.
func (r Results) headline() string {
	text := fmt.Sprintf("The run tested %s of lock, fault and guard: %d broke, %d held", plural(r.tested(), "combination"), r.count(chaos.Breaks), r.count(chaos.Holds))
	if n := r.count(chaos.Inconclusive); n > 0 {
		text += fmt.Sprintf(", %d were inconclusive", n)
	}
	if n := len(r.Unexpected()); n > 0 {
		return text + fmt.Sprintf("; %d NOT as expected.", n)
	}
	return text + when(len(r.Locks) == 0 && r.count(chaos.Inconclusive) == 0, "; all as expected") + "." // nothing is expected of other locks
}

// ids creates unique anchors.
type ids map[string]int

func (ids ids) make(parts ...string) string {
	id := strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return r
		}
		return '-'
	}, strings.Join(parts, "-"))
	ids[id]++
	if n := ids[id]; n > 1 {
		id = fmt.Sprintf("%s--%d", id, n)
	}
	return id
}
