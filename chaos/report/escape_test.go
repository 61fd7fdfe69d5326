package report

import (
	"html"
	"strings"
	"testing"
)

func TestOutputsEscapeUntrustedText(t *testing.T) {
	const outside = "<img src=x> [a](b) **bold** `tick` http://x\n# title \x1b[2J\u009b\u202e"
	plain, _ := madeUpRun(1, 1)
	for _, r := range []Results{plain, comparisonRun()} {
		r = r.escaped(func(text string) string { return text + textIf(text != Live && text != Sim, outside) })
		var page strings.Builder
		must(t, pageTemplate.Execute(&page, newPage(r, nil)))
		for _, output := range []struct {
			text      string
			forbidden []string
		}{
			{render(t, r.Markdown) + render(t, r.Tables) + render(t, r.Claims), []string{"<img", "[a](", "**bold", "`tick", "http://x", "\n# title", "\x1b"}},
			{render(t, r.Terminal) + render(t, r.escaped(oneLine).printMatrices), []string{"\x1b", "\u009b", "\u202e"}},
			{page.String(), []string{"<img src=x"}},
		} {
			assertContainsAll(t, output.text, "bold")
			for _, part := range output.forbidden {
				if i := strings.Index(output.text, part); i >= 0 {
					t.Errorf("%q is in %.200q", part, output.text[max(i-100, 0):])
				}
			}
		}
		assertContainsAll(t, r.Cells[0].Scheme, outside) // the outputs have changed only their copies
	}
}

func TestEscapeMarkdownKeepsTheText(t *testing.T) {
	for _, text := range []string{"redis_py", `a\*b &amp; <c>`, "- item", "1. item", "www.example"} {
		if got := escapeMarkdown(text); got == text || html.UnescapeString(got) != text {
			t.Errorf("%q became %q", text, got)
		}
	}
}

func TestMarkdownKeepsACommandInItsCodeSpan(t *testing.T) {
	r := Results{Run: &Run{Command: "chaos `` <b>\n| `"}}
	assertContainsAll(t, render(t, r.Tables), "| ``` chaos `` <b> \\| ` ``` |")
}
