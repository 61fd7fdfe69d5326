package report

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/chaos/odds"
)

// TerminalOdds prints the verdict, the table, the answers to the questions, and the settings. A
// table scrolls the verdict off a small screen, so the verdict is then repeated above the settings.
// The results must have a table.
func (r Results) TerminalOdds(w io.Writer) (err error) {
	r = r.escaped(oneLine)
	advice := r.Table.Advice()
	verdict := advice[0].Take
	_, err = fmt.Fprintln(w, strings.Join(paragraph("VERDICT: "+verdict), "\n"))
	var above, last []string
	if r.Table.UsesRedis() {
		grid := r.Table.Grid()
		grid.Notes = append(grid.Notes, r.Table.Settings())
		err = errors.Join(err, TerminalGrid(w, grid), TerminalGrid(w, r.Table.Leases()))
		last = append([]string{""}, paragraph("In short: "+verdict)...)
	}
	if pauses := r.measuredPauses(); pauses != "" {
		above = append([]string{""}, wrap(pauses, screenWidth)...)
	}
	for _, a := range advice[1:] {
		if isQuestion(a) {
			above = slices.Concat(above, []string{"", a.Case}, indented("  ", sentences(a.Take, a.Why), screenWidth))
		} else {
			last = slices.Concat(last, []string{""}, wrap(a.Case+": "+a.Take, screenWidth), commandLines(a.Command))
		}
	}
	_, lastErr := fmt.Fprintln(w, strings.Join(slices.Concat(above, openQuestions(r.Table.Numbers), last), "\n"))
	return errors.Join(err, lastErr)
}

// commandLines breaks a command so that it fits the screen, and a shell still reads it as one line.
func commandLines(command string) (lines []string) {
	const indent, continued = "    ", ` \`
	if command == "" {
		return nil
	}
	for _, line := range wrap(command, screenWidth-len(indent)-len(continued)) {
		lines = append(lines, indent+line)
	}
	return strings.Split(strings.Join(lines, continued+"\n"), "\n")
}

// openQuestions returns the answers that the reader can still give.
func openQuestions(n odds.Numbers) (lines []string) {
	for _, f := range n.Unanswered() {
		for _, c := range f.Choices() {
			lines = append(lines, fmt.Sprintf("  %-16s%s", strings.ToUpper(strings.ReplaceAll(f.Key, "-", "_"))+"="+c.Word, c.About))
		}
	}
	if lines == nil {
		return nil
	}
	return append([]string{"", "Answer with these variables of make, or with flags such as --go-on yes:"}, lines...)
}

// TerminalGrid prints a grid with its notes, unless it is empty.
func TerminalGrid(w io.Writer, g odds.Grid) error {
	if len(g.Lines) == 0 {
		return nil
	}
	text := "\n" + g.String() + when(len(g.Notes) > 0, "\n")
	for _, note := range g.Notes {
		text += strings.Join(wrap(note, screenWidth), "\n") + "\n"
	}
	_, err := io.WriteString(w, text)
	return err
}

func isQuestion(a Advice) bool { return strings.HasSuffix(a.Case, "?") }

// asMarkdown keeps the Go code of the advice from being read as emphasis.
var asMarkdown = strings.NewReplacer("*", `\*`)

// measuredPauses returns what the reader can compare with the length of the table's pause, or "".
func (r Results) measuredPauses() string {
	if len(r.Pauses) != 2 {
		return ""
	}
	idle, busy := r.Pauses[0], r.Pauses[1]
	return fmt.Sprintf("The longest pause on this machine was %s in an idle process and %s in a busy one, each watched for %s.",
		odds.Duration(idle.Longest), odds.Duration(busy.Longest), odds.Duration(idle.Watched.Round(100*time.Millisecond)))
}
