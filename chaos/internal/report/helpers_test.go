package report

import (
	"html"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/odds"
)

const ms = time.Millisecond

// fixtureTable returns the odds for the default settings.
func fixtureTable() *odds.Table { return new(odds.Compute(odds.Defaults())) }

// oldHolderFirst is the scenario in which a check of writes alone loses an update.
const oldHolderFirst = "gc-pause-before-write-of-2"

// savePage saves a run's HTML report in a temporary file.
func savePage(t *testing.T, r Results, stories []Story) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "report.html")
	require.NoError(t, SaveHTML(path, r, stories, nil))
	return path
}

// savedHTML returns the contents of a run's saved HTML report, without stories.
func savedHTML(t *testing.T, r Results) string {
	t.Helper()
	page, err := os.ReadFile(savePage(t, r, nil))
	require.NoError(t, err)
	return string(page)
}

// renderPage returns the output of the page template.
func renderPage(t *testing.T, r Results, stories []Story) string {
	t.Helper()
	return render(t, func(w io.Writer) error { return pageTemplate.Execute(w, newPage(r, stories)) })
}

// bodyOf returns a page's HTML without its head, styles and scripts.
func bodyOf(page string) string {
	_, body, _ := strings.Cut(page, "<body>")
	body, _, _ = strings.Cut(body, "</main>")
	return body
}

// pageBody returns the body of a run's page, with its HTML entities decoded.
func pageBody(t *testing.T, r Results, stories []Story) string {
	t.Helper()
	return html.UnescapeString(bodyOf(renderPage(t, r, stories)))
}

// render returns the text that a report writes.
func render(t *testing.T, report func(io.Writer) error) string {
	t.Helper()
	var text strings.Builder
	require.NoError(t, report(&text))
	return text.String()
}

// assertContainsAll checks that text contains each of the parts.
func assertContainsAll(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		assert.Contains(t, text, part)
	}
}

// assertContainsIff checks that text contains part if want is true, and lacks it otherwise.
func assertContainsIff(t *testing.T, want bool, text, part string, msgAndArgs ...any) {
	t.Helper()
	if want {
		assert.Contains(t, text, part, msgAndArgs...)
	} else {
		assert.NotContains(t, text, part, msgAndArgs...)
	}
}

// assertMaxWidth checks that no line of text has more than the given number of characters.
func assertMaxWidth(t *testing.T, text string, width int) {
	t.Helper()
	for line := range strings.SplitSeq(text, "\n") {
		assert.LessOrEqual(t, utf8.RuneCountInString(line), width, "width of the line %q", line)
	}
}
