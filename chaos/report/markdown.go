package report

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/chaos/odds"
)

// Markdown writes RESULTS.md, or docs/results/comparison.md if the run compared other locks. Results that cannot name a lock, such as a search or
// those of an earlier release, get the full tables instead.
func (r Results) Markdown(w io.Writer) error {
	r = r.escaped(escapeMarkdown)
	var d document
	switch {
	case len(r.Locks) > 0:
		return r.comparison(w)
	case r.partial():
		d.section(true, "# Results: what ran", r.busy(), bullets(r.scope()))
		r.addTables(&d)
	case r.Table == nil:
		d.section(true, "# Results", r.busy(), numbered(r.answer()), r.evidence(), bullets(adviceLines(r.advice(), false)))
		r.addTables(&d)
	default:
		r.addShortAnswer(&d)
	}
	return d.writeTo(w)
}

// addShortAnswer adds two screens, for a complete run with a table.
func (r Results) addShortAnswer(d *document) {
	d.section(true, "# Where locks break", r.busy(), "!["+pictureAbout+"](docs/results/timeline.svg)", numbered(r.answer()))
	d.section(true, "## Which lock should you use?", choiceOf(*r.Table))
	r.addQuestions(d)
	d.section(true, "## With and without fencing", namesAbout, r.evidence()+" "+propertiesAbout)
	d.paragraphs(fmt.Sprintf("`make results` wrote this page from one run of `make chaos`, on %s. What held in this run is not proven. "+
		"[The full tables](docs/results/tables.md) have every result, and [choosing.md](docs/guide/choosing.md) has the reasons for the advice.",
		r.Meta.Started.UTC().Format(time.DateOnly)))
}

// choiceOf returns the advice for a reader who answers no question.
func choiceOf(t odds.Table) string {
	choice, rest, _ := strings.Cut(t.Advice()[0].Take+" ", ". ")
	return sentences("**"+choice+".**", rest, "A *master* is an independent Redis server.")
}

const (
	namesAbout = "A *lock* lets one program, a *client*, work at a time. It ends after its *lease*, so that a dead holder cannot keep it. *Redlock* " +
		"asks several *masters*, and a majority, the *quorum*, decides. Each holder gets a larger number, its *token*. The protected *resource*, " +
		"such as a database, can refuse old tokens: that is *fencing*, or a *guard*. The *harness* causes faults in scripted *scenarios* and in a simulation."
	setupsAbout = "*Sentinel* replaces a master by a copy, its *replica*, when it has been silent for *down-after*. With *appendfsync always*, a master saves each write to disk."
	etcdAbout   = "*etcd* is another system with locks, whose servers elect a leader."
)

// propertiesAbout ends with a command, below which make results inserts its output.
const propertiesAbout = "[Four properties](chaos/properties_test.go) show the same with random faults. The first stays within Redlock's assumptions. " +
	"The others add pauses, clock jumps and lost data, and differ only in what the resource checks.\n\n    $ make properties"

// The explanations of the measurements.
const (
	costAbout = "One client acquires a free lock, while the network delays each round trip by 0, 1 or 10 ms, and a millisecond or two more, because timers are " +
		"coarse. The number of round trips is computed from these times. It is the same on any network. ± is half of the range of " +
		"several measurements. They are too noisy if that is more than a third of their median."
)

// machine returns a table that describes the run.
func (r Results) machine() [][]string {
	table := [][]string{
		{"item", "value"},
		{"commit", r.Meta.Commit},
		{"date", r.Meta.Started.UTC().Format("2006-01-02 15:04 MST")},
		{"duration", fmt.Sprintf("%.0f s", r.Meta.DurationS)},
		{"CPUs", fmt.Sprint(r.Meta.CPUs)},
		{"Go", r.Meta.Go},
		{"Redis", cmp.Or(when(r.Meta.Nodes != "", r.Meta.Redis+" (NODES="+r.Meta.Nodes+")"), notTried)},
	}
	var versions []string
	for _, l := range r.Locks {
		if l.Version != "" {
			versions = appendNew(versions, l.Version)
		}
	}
	if len(versions) > 0 {
		table = append(table, []string{"other servers", strings.Join(versions, ", ")})
	}
	if r.Meta.Missing != "" {
		table = append(table, []string{"not compared", r.Meta.Missing})
	}
	if r.Run != nil {
		table[4][1] = fmt.Sprintf("%d, %s", r.Meta.CPUs, r.Run.CPU)
		table = append(table, []string{"command", codeSpan(r.Run.Command)})
	}
	return table
}

// A document is a page in Markdown.
type document struct{ strings.Builder }

// folded adds paragraphs that a click on the summary shows.
func (d *document) folded(summary string, paragraphs ...string) {
	d.paragraphs("<details><summary>" + summary + "</summary>")
	d.paragraphs(paragraphs...)
	d.paragraphs("</details>")
}

func (d *document) section(shown bool, title string, paragraphs ...string) {
	if shown {
		d.paragraphs(title)
		d.paragraphs(paragraphs...)
	}
}

// paragraphs adds those that are not empty.
func (d *document) paragraphs(all ...string) {
	for _, p := range all {
		d.WriteString(when(p != "", strings.TrimSpace(p)+"\n\n"))
	}
}

func (d *document) writeTo(w io.Writer) error {
	_, err := fmt.Fprintln(w, strings.TrimSpace(d.String()))
	return err
}

// markdown formats a table.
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
