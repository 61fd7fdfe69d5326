package report

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/english"
)

// The widths of the summary and the matrices, in columns.
const screenWidth, lineWidth = 80, 110

// Terminal prints a summary of a complete run. If the run was partial or included external locks,
// it prints the result matrices instead.
func (r Results) Terminal(w io.Writer) error {
	r = r.escaped(oneLine)
	if r.partial() || len(r.Locks) > 0 {
		return r.printMatrices(w)
	}
	_, err := fmt.Fprintln(w, strings.Join(r.summary(), "\n"))
	return err
}

// summary returns the run's status, the conclusion, the overview table and the recommendations. After a
// usual run, they take at most 35 lines, so that they fit on one screen. The report has the exceptions.
func (r Results) summary() []string {
	blank := []string{""}
	lines := paragraph(english.Sentences(r.caveats(), r.expectations()))
	if conclusion := r.conclusion(); conclusion != "" {
		lines = slices.Concat(lines, blank, paragraph(conclusion))
	}
	lines = slices.Concat(lines, blank, r.overview().lines(), blank)
	advice := r.recommendations()
	if len(advice) > 0 {
		lines = append(lines, adviceTitle)
	}
	for i, a := range advice {
		text := cmp.Or(a.brief, a.String())
		lines = append(lines, indented(fmt.Sprintf("%d. ", i+1), text, screenWidth)...)
	}
	return lines
}

// paragraph wraps text to the screen width. It returns nil if text is empty.
func paragraph(text string) []string {
	if text == "" {
		return nil
	}
	return wrap(text, screenWidth)
}

// expectations says whether the runs ended as the harness predicted. A run that has only the cells
// of the overview table is not finished.
func (r Results) expectations() string {
	const maxNames = 3
	soFar := textIf(every(r.Cells, Cell.inOverview), " so far")
	var names []string
	for _, c := range r.Unexpected() {
		names = append(names, fmt.Sprintf("%s (%s, %s)", c.Fault, c.Scheme, c.Guard.Label()))
	}
	if len(names) > maxNames {
		names = append(names[:maxNames], fmt.Sprintf("%d more", len(names)-maxNames))
	}
	if len(names) > 0 {
		return "NOT as predicted" + soFar + ": " + english.List(names) + "."
	}
	return "Every run" + textIf(r.count(chaos.Inconclusive) > 0, " with a result") + soFar + " ended as the harness predicted."
}

// lines formats both overview tables for a terminal. To fit the screen, each pair of columns shares a
// heading.
func (t overviewTable) lines() []string {
	labelWidth, oneWidth, fiveWidth := 41, 10, 8 // these fill the screen's width
	for _, row := range t.Rows {
		if n := len(row.Heading()); n > labelWidth { // it says where the row ran
			labelWidth, oneWidth = n, len(t.Columns[0].Servers)
		}
	}
	servers := []string{t.Where}
	for _, column := range t.Columns {
		servers = append(servers, column.Servers)
	}
	line := func(s []string) string {
		return fmt.Sprintf("%-*s %-*s %-*s %-*s %s", labelWidth, s[0], oneWidth, s[1], fiveWidth, s[2], oneWidth, s[3], s[4])
	}
	head := fmt.Sprintf("%-*s %-*s %s", labelWidth, t.Title, oneWidth+1+fiveWidth, t.Columns[0].Check(), t.Columns[2].Check())
	lines := paragraph(english.Sentences(fencingNote.Text, t.About))
	lines = append(lines, "", head, line(servers))
	for _, row := range t.Rows {
		lines = append(lines, line(row.texts()))
	}
	for _, note := range t.Notes {
		lines = append(lines, paragraph(note.Text)...)
	}
	lines = append(lines, "")
	questions, questionWidth := t.questionTexts(), 0
	for _, row := range questions {
		questionWidth = max(questionWidth, len(row[0]))
	}
	for _, row := range questions {
		lines = append(lines, fmt.Sprintf("%-*s  %-10s %s", questionWidth, row[0], row[1], row[2]))
	}
	return lines
}

// printMatrices prints one matrix for the scenarios and one for the simulated faults, showing what
// the resource must check to prevent a break. Faults with identical results share a line. If there
// are many schemes, only the main ones are shown. A single scenario is described in sentences
// instead.
func (r Results) printMatrices(w io.Writer) error {
	if scope := r.scope(); scope != nil {
		lines := hanging("  ", strings.Join(scope, " "))
		if _, err := fmt.Fprintf(w, "WHAT RAN\n%s\n\n", strings.Join(lines, "\n")); err != nil {
			return err
		}
	}
	if caveats := r.caveats(); caveats != "" {
		if _, err := fmt.Fprintf(w, "%s\n\n", strings.Join(wrap(caveats, lineWidth), "\n")); err != nil {
			return err
		}
	}
	var cells []string // results that the legend must explain
	for _, world := range []struct{ name, title string }{
		{Live, "SCENARIOS " + r.where()},
		{Sim, "FAULTS in the simulation"},
	} {
		g := r.grid(world.name)
		if len(g.cells) == 0 {
			continue
		}
		shown := r.mainSchemes(g)
		lines := []string{world.title}
		switch {
		case world.name == Live && len(r.In(Live).subjects()) == 1:
			shown = g.schemes
			lines = append(lines, g.scenarioSummary()...)
		case len(shown) > maxColumns:
			lines = append(lines, g.listed(shown)...)
		default:
			lines = append(lines, g.grouped(shown)...)
			for _, fault := range g.mainFaults() {
				for _, scheme := range shown {
					cells = append(cells, g.needs(fault, scheme))
				}
			}
		}
		if others := len(g.schemes) - len(shown); others > 0 {
			lines = append(lines, fmt.Sprintf("More locks in the results: %d", others))
		}
		for _, line := range g.missing() {
			lines = append(lines, wrap(line, lineWidth)...)
		}
		if _, err := fmt.Fprintln(w, strings.Join(append(lines, ""), "\n")); err != nil {
			return err
		}
	}
	rest := slices.Concat(r.formatMultiHolder(), r.formatProgress(), r.formatFindings(),
		legendOf(cells).lines(r.legendTitle()))
	if conclusion := r.comparisonConclusion(); conclusion != "" {
		rest = append(rest, "CONCLUSION")
		rest = append(rest, hanging("  ", conclusion)...)
	}
	for _, line := range rest {
		if _, err := fmt.Fprintln(w, line); err != nil {
			return err
		}
	}
	return nil
}

// maxColumns is the number of schemes that fit side by side.
const maxColumns = 4

// mainFaults returns the faults to show in a terminal: those run against the in-memory resource, or
// all of them if the run used only other resources.
func (g grid) mainFaults() []string {
	if len(g.inMemory) > 0 {
		return g.inMemory
	}
	return g.faults
}

// mainLocks lists the locks that take priority when space is limited. Each differs from the next in
// only one respect.
var mainLocks = []string{plainLock, oneMaster, fiveMasters}

// mainSchemes returns the schemes to show in a terminal: all of them if they fit side by side or
// there is only one fault, and otherwise mainLocks and the external locks.
func (r Results) mainSchemes(g grid) []string {
	if len(g.schemes) <= maxColumns || len(g.mainFaults()) == 1 {
		return g.schemes
	}
	return slices.DeleteFunc(slices.Clone(g.schemes), func(s string) bool {
		_, external := r.external(s)
		return !slices.Contains(mainLocks, s) && !external
	})
}

// listed formats the grid as a list. For each group of faults with identical results, it shows
// which schemes had which result.
func (g grid) listed(schemes []string) (lines []string) {
	var rows groups
	results := map[string]groups{}
	for _, fault := range g.mainFaults() {
		var needs groups
		for _, scheme := range schemes {
			if answer := g.needs(fault, scheme); answer != "" {
				needs.add(answer, scheme)
			}
		}
		if len(needs) > 0 {
			rows.add(needs.String(), fault)
			results[needs.String()] = needs
		}
	}
	for _, row := range rows {
		lines = append(lines, hanging("  ", strings.Join(row.Names, ", "))...)
		for _, result := range results[row.Text] {
			lines = append(lines, hanging("      "+inWords(result.Text)+": ", strings.Join(result.Names, ", "))...)
		}
	}
	return lines
}

// grouped formats the grid in columns, with one line for each distinct combination of results,
// followed by the faults that produced it.
func (g grid) grouped(schemes []string) []string {
	column := func(scheme, text string) string {
		return fmt.Sprintf("%-*s", max(14, len(scheme)+1), text)
	}
	var head strings.Builder
	head.WriteString("  ")
	for _, scheme := range schemes {
		head.WriteString(column(scheme, scheme))
	}
	lines := []string{strings.TrimRight(head.String(), " ")}
	var rows groups
	for _, fault := range g.mainFaults() {
		outcomes, tried := "", false
		for _, scheme := range schemes {
			needs := g.needs(fault, scheme)
			outcomes += column(scheme, cmp.Or(needs, notTried))
			tried = tried || needs != ""
		}
		if tried {
			rows.add(outcomes, fault)
		}
	}
	for _, row := range rows {
		lines = append(lines, hanging("  "+row.Text, strings.Join(row.Names, ", "))...)
	}
	return lines
}

// hanging is like indented, using the width of the matrices.
func hanging(prefix, text string) []string { return indented(prefix, text, lineWidth) }

// indented wraps prefix and text to width, with a hanging indent as wide as prefix.
func indented(prefix, text string, width int) (lines []string) {
	for _, line := range wrap(text, width-len(prefix)) {
		lines = append(lines, prefix+line)
		prefix = strings.Repeat(" ", len(prefix))
	}
	return lines
}

// wrap splits text at word boundaries into lines that fit width. A word that is longer than width
// gets a line of its own. Empty text yields one empty line.
func wrap(text string, width int) []string {
	return fill(wordPattern.FindAllString(english.Sentences(text), -1), width)
}

// fill is like wrap, for text that is already split into words.
func fill(words []string, width int) []string {
	lines := []string{""}
	for _, word := range words {
		last := &lines[len(lines)-1]
		switch {
		case *last == "":
			*last = word
		case utf8.RuneCountInString(*last+" "+word) <= width:
			*last += " " + word
		default:
			lines = append(lines, word)
		}
	}
	return lines
}

// wordPattern matches a word. A number and its unit count as one word, so that they stay on the
// same line.
var wordPattern = regexp.MustCompile(`\S*\d (µs|ms|s|min|h)\b\S*|\S*\d %\S*|\S+`)
