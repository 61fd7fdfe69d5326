package bench

import (
	"fmt"
	"io"
	"strings"
	"unicode/utf8"
)

// A table is a heading, then rows of the same length. The first column holds words, the others numbers.
type table [][]string

// write prints a Markdown table whose columns are aligned, for readers in a terminal.
func (t table) write(w io.Writer, title string) {
	fmt.Fprintf(w, "\n### %s\n\n", title)
	widths := make([]int, len(t[0]))
	for _, row := range t {
		for i, cell := range row {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}
	for n, row := range t {
		rule := "|"
		for i, cell := range row {
			if i == 0 {
				fmt.Fprintf(w, "| %-*s ", widths[i], cell)
				rule += strings.Repeat("-", widths[i]+2) + "|"
			} else {
				fmt.Fprintf(w, "| %*s ", widths[i], cell)
				rule += strings.Repeat("-", widths[i]+1) + ":|"
			}
		}
		fmt.Fprintln(w, "|")
		if n == 0 {
			fmt.Fprintln(w, rule)
		}
	}
}
