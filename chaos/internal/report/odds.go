package report

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/chaos/internal/english"
	"github.com/quorumlock/quorumlock/chaos/internal/odds"
)

// TerminalOdds prints the odds tables, the answers to the questions, the verdict and the recommended
// settings. The verdict comes late, because the start scrolls off a small screen. If the advice is not
// to use Redis, the tables and the settings are omitted. r.Table must not be nil.
func (r Results) TerminalOdds(w io.Writer) (err error) {
	r = r.escaped(oneLine)
	advice := r.Table.Advice()
	var above []string
	last := append([]string{""}, paragraph("VERDICT: "+advice[0].Take)...)
	if r.Table.UsesRedis() {
		grid := r.Table.Grid()
		grid.Notes = append(grid.Notes, r.Table.Settings())
		err = errors.Join(TerminalGrid(w, r.Table.Availability()), TerminalGrid(w, grid), TerminalGrid(w, r.Table.Leases()))
	}
	if pauses := r.measuredPauses(); pauses != "" {
		above = append([]string{""}, wrap(pauses, screenWidth)...)
	}
	for _, a := range advice[1:] {
		if isQuestion(a) {
			answer := indented("  ", english.Sentences(a.Take, a.Why), screenWidth)
			above = slices.Concat(above, []string{"", a.Case}, answer)
			continue
		}
		if a.Command == "" { // the command is an alternative to the paragraph above it
			last = append(last, "")
		}
		last = slices.Concat(last, wrap(a.Case+": "+a.Take, screenWidth), commandLines(a.Command))
	}
	lines := slices.Concat(above, openQuestions(r.Table.Numbers), last)
	_, lastErr := fmt.Fprintln(w, strings.Join(lines, "\n"))
	return errors.Join(err, lastErr)
}

// argumentPattern matches a word of a command. A flag and its value count as one word, so that they
// stay on the same line.
var argumentPattern = regexp.MustCompile(`--\S* [^-\s]\S*|\S+`)

// commandLines wraps command to the screen width, using shell line continuations.
func commandLines(command string) (lines []string) {
	const continued = ` \`
	const width = screenWidth - len(continued)
	if command == "" {
		return nil
	}
	words := argumentPattern.FindAllString(command, -1)
	indent := 4
	for _, word := range words { // a Sentinel URL fits only with a smaller indent
		indent = min(indent, max(width-len(word), 0))
	}
	for _, line := range fill(words, width-indent) {
		lines = append(lines, strings.Repeat(" ", indent)+line)
	}
	return strings.Split(strings.Join(lines, continued+"\n"), "\n")
}

// openQuestions lists the choices for each question that the user has not answered yet.
func openQuestions(n odds.Numbers) (lines []string) {
	for _, f := range n.Unanswered() {
		for _, c := range f.Choices() {
			variable := strings.ToUpper(strings.ReplaceAll(f.Key, "-", "_"))
			lines = append(lines, fmt.Sprintf("  %-16s%s", variable+"="+c.Word, c.About))
		}
	}
	if lines == nil {
		return nil
	}
	return append([]string{"", "To refine the advice, set these make variables, or flags such as --go-on yes:"}, lines...)
}

// TerminalGrid prints g followed by its notes. It prints nothing if g is empty.
func TerminalGrid(w io.Writer, g odds.Grid) error {
	if len(g.Lines) == 0 {
		return nil
	}
	var text strings.Builder
	text.WriteString("\n" + g.String() + textIf(len(g.Notes) > 0, "\n"))
	for _, note := range g.Notes {
		text.WriteString(strings.Join(wrap(note, screenWidth), "\n") + "\n")
	}
	_, err := io.WriteString(w, text.String())
	return err
}

func isQuestion(a odds.Advice) bool { return strings.HasSuffix(a.Case, "?") }

// measuredPauses describes the longest pauses measured on this machine, for comparison with the
// pause length that the odds table assumes. It returns "" if none were measured.
func (r Results) measuredPauses() string {
	if len(r.Pauses) != 2 {
		return ""
	}
	idle, busy := r.Pauses[0], r.Pauses[1]
	watched := idle.Watched.Round(100 * time.Millisecond)
	return fmt.Sprintf("The longest pause on this machine was %s in an idle process and %s in a busy one, each observed for %s.",
		odds.Duration(idle.Longest), odds.Duration(busy.Longest), odds.Duration(watched))
}
