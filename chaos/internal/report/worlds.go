package report

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
)

// A worldView is a section of the page, with a row for each scenario or fault.
type worldView struct {
	ID, Title, About string
	Rows             []rowView
	Missing          []string // why cells have no result
}

// A rowView summarizes how each lock fared in one scenario or under one fault. It can be expanded
// to show the individual runs.
type rowView struct {
	ID, Fault, Source, About string
	Results                  []resultView
	Cells                    []cellView
}

// A resultView groups the locks in a row that had the same result. Each lock is represented by its
// most informative run.
type resultView struct {
	Words, Tone string
	Locks       []cellView
}

// A cellView is the template data for a [Cell].
type cellView struct {
	Cell
	ID       string
	Lock     string // scheme description; set only for the opening stories
	Label    string // for screen readers
	Summary  string
	Open     bool
	Story    *Story
	Timeline timeline
}

// worlds returns the sections that have results.
func (r Results) worlds(stories map[Key]*Story, ids ids) (all []worldView) {
	add := func(id string, g grid, title, about string) {
		if len(g.cells) == 0 {
			return
		}
		slices.SortStableFunc(g.schemes, func(a, b string) int {
			return rank(mainLocks, a) - rank(mainLocks, b)
		})
		v := worldView{ID: id, Title: title, About: about, Missing: g.missing()}
		for _, fault := range g.faults {
			v.Rows = append(v.Rows, g.row(fault, stories, ids))
		}
		all = append(all, v)
	}
	add(Live, r.withHolders(false).grid(Live), "Scenarios "+r.where(), scenariosAbout)
	add("several", r.withHolders(true).grid(Live), severalTitle, "These scenarios ran "+r.where()+". "+severalAbout)
	add(Sim, r.grid(Sim), searchTitle, searchAbout)
	add(Progress, r.grid(Progress), progressTitle, progressAbout)
	return all
}

// row returns the template data for one fault, with the schemes grouped by result.
func (g grid) row(fault string, stories map[Key]*Story, ids ids) rowView {
	row := rowView{ID: ids.make(g.world, fault), Fault: fault}
	row.About, row.Source = g.describe(fault)
	byResult := map[string][]cellView{}
	for _, scheme := range g.schemes {
		cells := g.at(fault, scheme)
		if len(cells) == 0 {
			continue
		}
		var views []cellView
		for _, c := range cells {
			view := newCellView(c, stories[c.Key()])
			view.ID = ids.make(g.world, fault, scheme, string(c.Guard))
			if s := view.Story; s != nil && row.About == "" { // a stored scenario that the harness does not know
				row.About, row.Source = s.About, s.Source
			}
			views = append(views, view)
		}
		result := weakestCheck(cells)
		byResult[result] = append(byResult[result], views[mostInformative(cells)])
		row.Cells = append(row.Cells, views...)
	}
	for _, t := range terms {
		if locks := byResult[t.text]; len(locks) > 0 {
			row.Results = append(row.Results, resultView{t.words, t.tone, locks})
		}
	}
	return row
}

// mostInformative returns the index of the first unexpected cell or, failing that, the first cell
// that broke. It returns 0 if there is neither.
func mostInformative(cells []Cell) int {
	if i := slices.IndexFunc(cells, func(c Cell) bool { return !c.AsExpected() }); i >= 0 {
		return i
	}
	return max(0, slices.IndexFunc(cells, Cell.broke))
}

// Possible reports whether these masters can run the cell's scenario.
func (v cellView) Possible() bool { return !v.impossible() }

// GuardAbout returns the description of the cell's guard.
func (v cellView) GuardAbout() string { return guardAbout[v.Guard] }

// GuardName returns the cell's guard for the table of totals.
func (v cellView) GuardName() string { return string(v.Guard) + v.tokenRemark() }

// newCellView returns the template data for c. Only a scenario that ran, and has a story, gets a
// timeline.
func newCellView(c Cell, s *Story) cellView {
	expected := "as expected"
	switch {
	case c.impossible():
		expected = c.Why
		s = nil
	case !c.decided():
		expected = "no result"
	case !c.AsExpected():
		expected = "expected: " + string(c.Expected)
	}
	v := cellView{Cell: c, Story: s, Summary: c.summary()}
	v.Label = fmt.Sprintf("%s, %s, %s: %s, %s", c.Fault, c.Scheme, c.Guard.Label(), c.Outcome(), expected)
	if c.Nodes != "" && !c.impossible() {
		v.Label += ", on " + describeNodes(c.Nodes)
	}
	if s == nil {
		return v
	}
	var events chaos.History
	for _, e := range s.Events {
		events = append(events, c.Guard.Judged(e))
	}
	// A search does not record when a lease expires, so only the playground can draw its runs.
	if c.World == Live {
		v.Timeline = newTimeline(events, c.Guard)
	}
	// The cell's counts cover all schedules, but its story shows only one, so recount.
	if c.World == Sim {
		found := check.Judge(events, check.Criteria{Guard: c.Guard})
		c.Overlaps = found.Overlaps
		c.Corruptions = found.Corruptions
		c.Refusals = found.Refusals
		c.Others = strings.Join(found.LockFailures(), ", ")
		v.Summary = c.summary()
	}
	return v
}

// ids generates unique anchors by counting how often each has been used.
type ids map[string]int

// make joins parts into an anchor and records its use. A repeated anchor gets a suffix, such as
// "--2".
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
