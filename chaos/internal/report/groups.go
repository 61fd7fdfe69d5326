package report

import (
	"slices"
	"strings"
)

// groups collects names under a shared text, in order of first appearance.
type groups []group

type group struct {
	Text  string
	Names []string // no duplicates
}

func (g *groups) add(text, name string) {
	i := slices.IndexFunc(*g, func(entry group) bool { return entry.Text == text })
	if i < 0 {
		i = len(*g)
		*g = append(*g, group{Text: text})
	}
	(*g)[i].Names = appendUnique((*g)[i].Names, name)
}

// String returns a sentence such as "a, b: text; c: other text."
func (g groups) String() string {
	var parts []string
	for _, entry := range g {
		parts = append(parts, strings.Join(entry.Names, ", ")+": "+entry.Text)
	}
	return strings.Join(parts, "; ") + "."
}
