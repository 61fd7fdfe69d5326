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
	lines     []line // lines that the target function must contain
	elsewhere []line // lines from any function, used only to bind names
	added     string
}

// A line is a line of a patch that must match existing code.
type line struct {
	words   []word
	removed bool
	skips   bool // other code may precede this line
}

// An edit replaces the byte range [from, to) of a function's source file with text.
type edit struct {
	*function
	from, to int
	text     string
}

// body returns the function's body with the edit applied.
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
			p.lines = append(p.lines, line{words: words, removed: l[0] == '-', skips: skips})
			skips = false
		}
	}
	p.added = strings.TrimSpace(p.added)
	return p
}

// find returns the edit described by p, which must match exactly one place in functions.
func (p patch) find(functions []*function) (edit, error) {
	// Collect the patch's wildcards by matching each line against itself.
	known := names{}
	for _, l := range slices.Concat(p.lines, p.elsewhere) {
		known, _ = known.bind(l.words, l.words)
	}
	for _, w := range scan(p.added, 0) {
		if w.wildcard != "" && known[w.wildcard] == "" {
			return edit{}, fmt.Errorf("%s appears only in a + line: add a context line that contains it", w.wildcard)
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
				edits = append(edits, e)
				places = append(places, fmt.Sprintf("%s:%d (%s)", e.path, e.line(e.from), e.text))
			}
		})
	})
	switch {
	case len(edits) == 0:
		return edit{}, errors.New("no function contains this code, even with different names: rewrite the mutant for the new code")
	case len(edits) > 1:
		return edit{}, fmt.Errorf("it matches %s: add a line that makes the match unique", strings.Join(places, " and "))
	case edits[0].from < edits[0].begin || edits[0].to > edits[0].end:
		return edit{}, errors.New("it needs a - line inside the function body")
	}
	return edits[0], nil
}

// search calls found for every match of lines within a function, or once if lines is empty.
func search(lines []line, functions []*function, found func(edit, names)) {
	for _, f := range functions {
		match(lines, f.words, names{}, edit{function: f}, found)
		if len(lines) == 0 {
			return
		}
	}
}

// match matches lines against code, the remainder of one function. The bindings and the edit from
// earlier lines are passed in n and e.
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
			if e.from == 0 { // this is the first removed line
				e.from = code[i].from
			}
		}
		if n, ok := n.bind(l.words, code[i:end]); ok {
			match(lines[1:], code[end:], n, e, found)
		}
	}
}

// names maps each wildcard to the identifier it matched.
type names map[string]string

// bind reports whether words match code and, if so, returns a copy of n extended with their
// wildcard bindings.
func (n names) bind(words, code []word) (names, bool) {
	matches := func(w, c word) bool {
		if w.text == c.text {
			return true
		}
		// A plain name matches only a plain name, and a name after a dot only a name after a dot.
		bothWildcards := w.wildcard != "" && c.wildcard != ""
		return bothWildcards && (w.wildcard == w.text) == (c.wildcard == c.text)
	}
	if !slices.EqualFunc(words, code, matches) {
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

// rename replaces each wildcard in text with the identifier bound to it.
func (n names) rename(text string) string {
	for _, w := range slices.Backward(scan(text, 0)) {
		if w.wildcard != "" {
			text = text[:w.from] + n[w.wildcard] + text[w.to:]
		}
	}
	return text
}
