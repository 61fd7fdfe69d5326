package testenv

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

// A Page is a Markdown or Go file, or a section of one, from which a test extracts code. A search
// with no results fails the test immediately, reporting what it looked for and where.
//
// Search for headings or for the code itself, so that rewording the prose does not break tests.
type Page struct {
	Text string

	t    testing.TB
	name string
}

// ReadPage reads the file at path, which is relative to the test's package.
func ReadPage(t testing.TB, path string) Page {
	t.Helper()
	track(path) // it may be outside a nested module
	text, err := os.ReadFile(path)
	NoError(t, err)
	return NewPage(t, path, string(text))
}

// NewPage returns a page with the given text. The name appears in failure messages.
func NewPage(t testing.TB, name, text string) Page {
	return Page{Text: text, t: t, name: name}
}

// headingOrBlock also matches fenced code, so that a comment there is not mistaken for a heading.
var headingOrBlock = regexp.MustCompile("(?m)^(?:// )?(#+) (.*)|(?s:```.*?```)")

// Section returns the text under the given Markdown or doc comment heading, including subsections.
func (p Page) Section(title string) Page {
	p.t.Helper()
	start, end, level := -1, len(p.Text), 0
	for _, match := range headingOrBlock.FindAllStringSubmatchIndex(p.Text, -1) {
		if isBlock := match[2] < 0; isBlock {
			continue
		}
		depth := match[3] - match[2]
		heading := p.Text[match[4]:match[5]]
		if start < 0 && heading == title {
			start, level = match[1], depth
		} else if depth <= level { // level is 0 until the heading is found
			end = match[0]
			break
		}
	}
	if start < 0 {
		p.t.Fatalf("%s has no heading %q", p.name, title)
	}
	return NewPage(p.t, fmt.Sprintf("section %q of %s", title, p.name), p.Text[start:end])
}

// Code returns the first inline code span that starts with prefix, joined into a single line.
func (p Page) Code(prefix string) string {
	p.t.Helper()
	p.Text = strings.Join(strings.Fields(p.Text), " ")
	return p.Find("`(" + regexp.QuoteMeta(prefix) + "[^`]*)`")
}

// Blocks returns the fenced code blocks in the given language. It fails the test if there are none.
func (p Page) Blocks(language string) []string {
	p.t.Helper()
	return p.FindAll("(?s)```" + language + `\n(.*?)` + "```")
}

// Find returns the first result of FindAll.
func (p Page) Find(pattern string) string {
	p.t.Helper()
	return p.FindAll(pattern)[0]
}

// FindAll returns all matches of the regular expression pattern, or of its last capturing group if
// it has any. It fails the test if there are no matches.
func (p Page) FindAll(pattern string) []string {
	p.t.Helper()
	var found []string
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(p.Text, -1) {
		found = append(found, match[len(match)-1])
	}
	if len(found) == 0 {
		p.t.Fatalf("%s has no match for %s", p.name, pattern)
	}
	return found
}
