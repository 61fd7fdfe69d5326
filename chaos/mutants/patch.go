package mutants

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A patch is the parsed form of [Mutant.Patch].
type patch struct {
	lines     []line // that a function must have
	elsewhere []line // of any function, for the names in them
	added     string
}

type line struct {
	words   []word
	removed bool
	skips   bool // other code may come before it
}

// An edit replaces a part of the file of a function.
type edit struct {
	*function
	from, to int
	text     string
}

// body returns the body of the function after the edit.
func (e edit) body() string { return e.source[e.begin:e.from] + e.text + e.source[e.to:e.end] }

func parsePatch(text string) (p patch) {
	skips := true
	for l := range strings.Lines(text) {
		if l[0] == '+' {
			p.added += l[1:]
		} else if l[0] == '&' {
			p.elsewhere = append(p.elsewhere, line{words: scan(l, 1), skips: true})
		} else if strings.TrimSpace(l) == "..." {
			skips = true
		} else if words := scan(strings.TrimPrefix(l, "-"), 0); len(words) > 0 {
			p.lines = append(p.lines, line{words, l[0] == '-', skips})
			skips = false
		}
	}
	p.added = strings.TrimSpace(p.added)
	return p
}

// find returns the only edit that the patch describes.
func (p patch) find(functions []*function) (edit, error) {
	known := names{}
	for _, l := range slices.Concat(p.lines, p.elsewhere) {
		known, _ = known.bind(l.words, l.words)
	}
	for _, w := range scan(p.added, 0) {
		if w.wildcard != "" && known[w.wildcard] == "" {
			return edit{}, fmt.Errorf("only a + line has %s: add a line of the package that has it", w.wildcard)
		}
	}
	var edits []edit
	var places []string
	search(p.elsewhere, functions, func(_ edit, foreign names) {
		search(p.lines, functions, func(e edit, local names) {
			n := maps.Clone(foreign)
			maps.Copy(n, local)
			e.text = n.rename(p.added)
			if !slices.Contains(edits, e) {
				edits, places = append(edits, e), append(places, fmt.Sprintf("%s:%d (%s)", e.path, e.line(e.from), e.text))
			}
		})
	})
	switch {
	case len(edits) == 0:
		return edit{}, errors.New("no function has this code, even with other names: write the same bug for the new code")
	case len(edits) > 1:
		return edit{}, fmt.Errorf("it fits %s: add a line that only one place has", strings.Join(places, " and "))
	case edits[0].from < edits[0].begin || edits[0].to > edits[0].end:
		return edit{}, errors.New("it needs a - line inside the body of the function")
	}
	return edits[0], nil
}

// search calls found for each way in which the lines fit a function, or once if there are no lines.
func search(lines []line, functions []*function, found func(edit, names)) {
	for _, f := range functions {
		match(lines, f.words, names{}, edit{function: f}, found)
		if len(lines) == 0 {
			return
		}
	}
}

// match searches the rest of one function. n and e have what earlier lines have matched.
func match(lines []line, code []word, n names, e edit, found func(edit, names)) {
	if len(lines) == 0 {
		found(e, n)
		return
	}
	l := lines[0]
	for i := 0; i+len(l.words) <= len(code) && (i == 0 || l.skips); i++ {
		end, e := i+len(l.words), e
		if l.removed {
			e.to = code[end-1].to
			if e.from == 0 {
				e.from = code[i].from
			}
		}
		if n, ok := n.bind(l.words, code[i:end]); ok {
			match(lines[1:], code[end:], n, e, found)
		}
	}
}

// names has the name in the code for each wildcard.
type names map[string]string

// bind reports whether the words fit the code, and returns n with the names of their wildcards.
func (n names) bind(words, code []word) (names, bool) {
	if !slices.EqualFunc(words, code, func(w, c word) bool {
		return w.text == c.text || w.wildcard != "" && c.wildcard != "" && (w.wildcard == w.text) == (c.wildcard == c.text)
	}) {
		return nil, false
	}
	n = maps.Clone(n)
	for i, w := range words {
		if name, bound := n[w.wildcard]; bound && name != code[i].text {
			return nil, false
		} else if w.wildcard != "" {
			n[w.wildcard] = code[i].text
		}
	}
	return n, true
}

// rename replaces the wildcards of a text.
func (n names) rename(text string) string {
	for _, w := range slices.Backward(scan(text, 0)) {
		if w.wildcard != "" {
			text = text[:w.from] + n[w.wildcard] + text[w.to:]
		}
	}
	return text
}
