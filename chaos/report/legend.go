package report

import (
	"fmt"
	"slices"
	"strings"
)

// A term is a word or sign in the cells of a matrix.
type term struct{ text, meaning string }

// A legend explains the results of grid.needs.
type legend []term

const legendTitle = "What the resource must check so that nothing breaks:"

// legendOf returns the terms that occur in the cells.
func legendOf(cells []string) legend {
	return slices.DeleteFunc(legend{
		{"nothing", "the lock was enough"},
		{"writes", "the token of each write"},
		{"reads+writes", "the token of each read and write"},
		{"cas", "the version that a write is based on; needs no token"},
		{"mark", "that no other client has read since"},
		{"breaks", "no check was enough"},
		{"?", "inconclusive"},
		{"!", "not as expected"},
		{"–", "not played"},
	}, func(t term) bool {
		return !slices.ContainsFunc(cells, func(cell string) bool {
			answer, unexpected := strings.CutSuffix(cell, "!")
			return t.text == answer || t.text == "!" && unexpected
		})
	})
}

// lines returns the legend for a terminal.
func (l legend) lines() []string {
	if len(l) == 0 {
		return nil
	}
	lines := []string{legendTitle}
	for _, t := range l {
		lines = append(lines, fmt.Sprintf("  %-14s%s", t.text, t.meaning))
	}
	return lines
}

// markdownWithLegend formats a table of the results of grid.needs, below its legend.
func markdownWithLegend(table [][]string) string {
	var lines []string
	for _, t := range legendOf(slices.Concat(table[1:]...)) {
		lines = append(lines, fmt.Sprintf("`%s`: %s", t.text, t.meaning))
	}
	return legendTitle + "\n\n" + bullets(lines) + "\n" + markdown(table)
}
