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

// TerminalOdds prints the advice and its table. It begins and ends with the verdict, because the
// rest fills several screens. The results must have a table.
func (r Results) TerminalOdds(w io.Writer) error {
	r = r.escaped(oneLine)
	advice := r.Table.Advice()
	lines := wrap(advice[0].Take, screenWidth)
	for _, a := range advice[1:] {
		lines = slices.Concat(lines, []string{"", a.Case}, indented("  ", sentences(a.Take, a.Why), screenWidth), commandLines(a.Command))
	}
	lines = append(lines, openQuestions(r.Table.Numbers)...)
	if numbers := sentences(when(r.Table.UsesRedis(), r.Table.Settings()), r.measuredPauses()); numbers != "" {
		lines = slices.Concat(lines, []string{""}, wrap(numbers, screenWidth))
	}
	_, err := fmt.Fprintln(w, strings.Join(lines, "\n"))
	if r.Table.UsesRedis() {
		err = errors.Join(err, TerminalGrid(w, r.Table.Grid()), TerminalGrid(w, r.Table.Leases()))
	}
	_, lastErr := fmt.Fprintf(w, "\n%s\n", strings.Join(wrap("VERDICT: "+advice[0].Take, screenWidth), "\n"))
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

func adviceLines(advice []Advice, withReasons bool) (lines []string) {
	for _, a := range advice {
		head := a.Case + when(!isQuestion(a), ".")
		lines = append(lines, "**"+head+"** "+asMarkdown.Replace(sentences(a.Take, when(withReasons, a.Why)))+when(a.Command != "", " `"+a.Command+"`"))
	}
	return lines
}

// measuredPauses returns what the reader can compare with the length of the table's pause, or "".
func (r Results) measuredPauses() string {
	if len(r.Pauses) != 2 {
		return ""
	}
	idle, busy := r.Pauses[0], r.Pauses[1]
	return fmt.Sprintf("The longest pause on this machine was %s in an idle process and %s in a busy one, each watched for %s.",
		odds.Duration(idle.Longest), odds.Duration(busy.Longest), odds.Duration(idle.Watched.Round(100*time.Millisecond)))
}
