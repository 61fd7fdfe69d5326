package report

import (
	"html"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// Names and messages can come from a lock program, a server or a results file.
func TestOutputsEscapeUntrustedText(t *testing.T) {
	// HTML, Markdown, terminal control codes and a right-to-left override.
	const untrusted = "<img src=x> [a](b) **bold** `tick` http://x\n# title \x1b[2J\u009b\u202e"
	appendUntrusted := func(text string) string {
		if text == Live || text == Sim {
			return text // these names select a section
		}
		return text + untrusted
	}
	plain, _ := madeUpRun(runSize{searchedFaults: 1})

	for _, r := range []Results{plain, comparisonRun()} {
		r = r.escaped(appendUntrusted) // applies the function to every text in the results

		markdown := render(t, r.Markdown) + render(t, r.Tables) + render(t, r.Claims)
		terminal := render(t, r.Terminal) + render(t, r.escaped(oneLine).printMatrices)
		page := renderPage(t, r, nil)

		for _, output := range []string{markdown, terminal, page} {
			assert.Contains(t, output, "bold", "the text must be escaped, not dropped")
		}
		for _, markup := range []string{"<img", "[a](", "**bold", "`tick", "http://x", "\n# title", "\x1b"} {
			assertAbsent(t, markdown, markup)
		}
		for _, code := range []string{"\x1b", "\u009b", "\u202e"} {
			assertAbsent(t, terminal, code)
		}
		assertAbsent(t, page, "<img src=x")
		assert.Contains(t, r.Cells[0].Scheme, untrusted, "rendering must not modify the results")
	}
}

// assertAbsent is like assert.NotContains, but prints only the text around the match, because a
// whole report is too long to show.
func assertAbsent(t *testing.T, text, part string) {
	t.Helper()
	if i := strings.Index(text, part); i >= 0 {
		t.Errorf("found %q in %.200q", part, text[max(i-100, 0):])
	}
}

func TestEscapeMarkdownKeepsTheText(t *testing.T) {
	for _, text := range []string{"redis_py", `a\*b &amp; <c>`, "- item", "1. item", "www.example"} {
		escaped := escapeMarkdown(text)

		assert.NotEqual(t, text, escaped)
		assert.Equal(t, text, html.UnescapeString(escaped))
	}
}

// The command has two backticks in a row, so its code span needs three. Its newline and its | would
// otherwise end the table's row and cell.
func TestMarkdownKeepsACommandInItsCodeSpan(t *testing.T) {
	r := Results{Run: &Run{Command: "chaos `` <b>\n| `"}}

	assert.Contains(t, render(t, r.Tables), "| ``` chaos `` <b> \\| ` ``` |")
}
