package bench

import (
	"fmt"
	"io"
	"strings"
	"unicode/utf8"
)

// A table is a header row followed by rows of the same length. The first column holds labels and
// the rest hold numbers.
type table [][]string

// write prints t as a Markdown table, with the columns aligned for reading in a terminal.
func (t table) write(w io.Writer, title string) {
	fmt.Fprintf(w, "\n### %s\n\n", title)
	widths := make([]int, len(t[0]))
	for _, row := range t {
		for i, cell := range row {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}
	for n, row := range t {
		var rule strings.Builder
		rule.WriteString("|")
		for i, cell := range row {
			if i == 0 {
				fmt.Fprintf(w, "| %-*s ", widths[i], cell)
				rule.WriteString(strings.Repeat("-", widths[i]+2) + "|")
			} else {
				fmt.Fprintf(w, "| %*s ", widths[i], cell)
				rule.WriteString(strings.Repeat("-", widths[i]+1) + ":|")
			}
		}
		fmt.Fprintln(w, "|")
		if n == 0 {
			fmt.Fprintln(w, rule.String())
		}
	}
}
