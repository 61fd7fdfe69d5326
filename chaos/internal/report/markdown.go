package report

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/chaos/internal/english"
)

// Markdown writes the contents of RESULTS.md to w, or those of docs/results/comparison.md if the
// run included external locks. If the results are not sufficient to recommend a lock, for example
// because they come from a search or have no odds table, it writes the full tables instead.
func (r Results) Markdown(w io.Writer) error {
	r = r.escaped(escapeMarkdown)
	var d document
	switch {
	case len(r.Locks) > 0:
		return r.comparison(w)
	case r.partial():
		d.section(true, "# Results: what ran", r.caveats(), bullets(r.scope()))
		r.addTables(&d)
	case r.Table == nil:
		d.section(true, "# Results", r.caveats(), r.overviewMarkdown())
		r.addExceptions(&d)
		r.addTables(&d)
	default:
		r.addShortAnswer(&d)
	}
	return d.writeTo(w)
}

// addShortAnswer adds a summary about two screens long. The run must be complete and have an odds
// table.
func (r Results) addShortAnswer(d *document) {
	d.section(true, "# Redlock or one Redis?", r.caveats(), r.overviewMarkdown(), picturesAbout, picturesMarkdown)
	r.addExceptions(d)
	right := r.dispute().Summary()
	d.section(len(right) > 0, "## Who was right?", disputeAbout, bullets(right),
		"[claims.md](docs/results/claims.md) has the result for each of their claims.")
	d.section(true, "## With and without fencing", propertiesAbout)
	d.paragraphs(fmt.Sprintf("`make results` wrote this page from one run of `%s`, on %s with %s. "+
		"A run that finds no failure is not a proof. "+
		"[tables.md](docs/results/tables.md) shows which fault breaks which lock, and [`make odds`](docs/guide/odds.md) shows how often.",
		runAll, r.Meta.Started.UTC().Format(time.DateOnly), r.Meta.Redis))
}

// overviewMarkdown returns the conclusion, both overview tables and the advice. "make results"
// copies them into the README, from the bold conclusion up to picturesAbout.
func (r Results) overviewMarkdown() string {
	t := r.overview()
	head := []string{t.Title + " (" + t.Where + ")"}
	for _, column := range t.Columns {
		head = append(head, column.Label())
	}
	table := [][]string{head}
	for _, row := range t.Rows {
		table = append(table, row.texts())
	}
	var d document
	d.paragraphs(bold(r.conclusion()), english.Sentences(fencingNote.markdown, t.About), asteriskEscaper.Replace(markdown(table)))
	var notes []string
	for _, note := range t.Notes {
		notes = append(notes, cmp.Or(note.markdown, asteriskEscaper.Replace(note.Text)))
	}
	d.paragraphs(strings.Join(notes, "\n\n")+" "+seeAlso, markdown(t.questionTexts()))
	var advice []string
	for _, a := range r.recommendations() {
		advice = append(advice, english.Sentences(bold(a.Case), a.Advice))
	}
	d.section(len(advice) > 0, "## "+adviceTitle, numbered(advice))
	return strings.TrimSuffix(d.String(), "\n")
}

const seeAlso = "See [the exceptions](RESULTS.md#exceptions) and [the throughput](docs/results/speed.md#results)."

// addExceptions adds what the overview table leaves out. It is not part of overviewMarkdown, so that it
// stays out of the README.
func (r Results) addExceptions(d *document) {
	t := r.overview()
	tokens := english.Sentences(bold(t.Tokens.Result), cmp.Or(t.Tokens.markdown, t.Tokens.Text))
	d.section(true, "## Exceptions", t.Restart.markdown, addedToken, tokens, r.aboutOneRedis(),
		r.aboutPublished(), r.evidence())
}

func bold(text string) string { return textIf(text != "", "**"+text+"**") }

// asteriskEscaper keeps a footnote mark from being rendered as emphasis or as a list item.
var asteriskEscaper = strings.NewReplacer("*", `\*`)

const picturesAbout = "In these two runs, a GC pause outlasts the lease, so the paused client overwrites the other's update, " +
	"unless the database refuses its write:"

const disputeAbout = "In 2016, Martin Kleppmann called Redlock unsafe. antirez, the author of Redis and Redlock, disagreed."

// propertiesAbout ends with a command; "make results" replaces it with a summary of its results.
const propertiesAbout = "[The property tests](chaos/properties_test.go) (`make properties`) show where mutual exclusion breaks on five masters. rapid generates " +
	"random cases for a simulation, and Redis runs a sample of them. The properties fail if you remove any of Redlock's three checks from " +
	"the client: the majority, the elapsed time or the clock drift." +
	"\n\n    $ make properties"

// costAbout explains the cost table.
const costAbout = "One client acquired a free lock while the harness added a delay to each round trip. Coarse timers add another 1 to 2 ms. " +
	"The number of round trips is computed from how the time grows with the delay. Each time is a median, ± half the range of the measurements."

// machine returns a table that describes the run.
func (r Results) machine() [][]string {
	table := [][]string{
		{"item", "value"},
		{"commit", r.Meta.Commit},
		{"date", r.Meta.Started.UTC().Format("2006-01-02 15:04 MST")},
		{"duration", fmt.Sprintf("%.0f s", r.Meta.DurationS)},
		{"CPUs", fmt.Sprint(r.Meta.CPUs)},
		{"Go", r.Meta.Go},
		{"Redis", cmp.Or(textIf(r.Meta.Nodes != "", r.Meta.Redis+" (NODES="+r.Meta.Nodes+")"), notTried)},
	}
	var versions []string
	for _, l := range r.Locks {
		if l.Version != "" {
			versions = appendUnique(versions, l.Version)
		}
	}
	if len(versions) > 0 {
		table = append(table, []string{"other servers", strings.Join(versions, ", ")})
	}
	if r.Meta.Missing != "" {
		table = append(table, []string{"not compared", r.Meta.Missing})
	}
	if r.Run != nil {
		const cpuRow = 4
		table[cpuRow][1] = fmt.Sprintf("%d, %s", r.Meta.CPUs, r.Run.CPU)
		table = append(table, []string{"command", codeSpan(r.Run.Command)})
	}
	return table
}

// A document accumulates a Markdown page.
type document struct{ strings.Builder }

func (d *document) section(shown bool, title string, paragraphs ...string) {
	if shown {
		d.paragraphs(title)
		d.paragraphs(paragraphs...)
	}
}

// paragraphs appends each non-empty string as a paragraph.
func (d *document) paragraphs(all ...string) {
	for _, p := range all {
		d.WriteString(textIf(p != "", strings.TrimSpace(p)+"\n\n"))
	}
}

func (d *document) writeTo(w io.Writer) error {
	_, err := fmt.Fprintln(w, strings.TrimSpace(d.String()))
	return err
}

// markdown formats table as Markdown, using its first row as the header.
func markdown(table [][]string) string {
	var b strings.Builder
	for i, row := range table {
		for _, cell := range row {
			b.WriteString("| " + escapePipes(cell) + " ")
		}
		b.WriteString("|\n")
		if i == 0 {
			b.WriteString(strings.Repeat("| --- ", len(row)) + "|\n")
		}
	}
	return b.String()
}

func numbered(lines []string) string {
	var b strings.Builder
	for i, line := range lines {
		fmt.Fprintf(&b, "%d. %s\n", i+1, line)
	}
	return b.String()
}

func bullets(lines []string) string {
	var b strings.Builder
	for _, line := range lines {
		b.WriteString("- " + line + "\n")
	}
	return b.String()
}
