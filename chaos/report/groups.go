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
	i := slices.IndexFunc(*g, func(one group) bool { return one.Text == text })
	if i < 0 {
		i, *g = len(*g), append(*g, group{Text: text})
	}
	(*g)[i].Names = appendNew((*g)[i].Names, name)
}

// String returns a sentence such as "a, b: text; c: other text."
func (g groups) String() string {
	var parts []string
	for _, one := range g {
		parts = append(parts, strings.Join(one.Names, ", ")+": "+one.Text)
	}
	return strings.Join(parts, "; ") + "."
}
