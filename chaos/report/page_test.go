package report

import (
	"html"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestHTMLOverviewLinksEachCellToItsRecord(t *testing.T) {
	r, stories := answeredRun()

	body := pageBody(t, r, stories)

	// Each match is a link in a table cell, with its target and text. They follow the order of the cells.
	cellLink := regexp.MustCompile(`<td[^>]*><a href="#([^"]+)">([^<]+)</a>`)
	links := cellLink.FindAllStringSubmatch(body, -1)
	for _, row := range allRows(r) {
		for _, c := range row.Cells {
			require.NotEmpty(t, links, "%v has no link", c.Key)
			target, text := links[0][1], links[0][2]
			links = links[1:]

			anchor := ids{}.make(Live, c.Key.Fault, c.Key.Scheme, string(c.Key.Guard))
			assert.Equal(t, anchor, target)
			assert.Equal(t, c.Text, text, "text of the link to %s", anchor)
			assert.Contains(t, body, ` id="`+anchor+`"`)
		}
	}
}

func TestHeadHasTheQuestionAndTheAnswer(t *testing.T) {
	r, stories := answeredRun()

	page, err := os.ReadFile(savePage(t, r, stories))
	require.NoError(t, err)

	head, _, _ := strings.Cut(html.UnescapeString(string(page)), "<style>")
	assert.Contains(t, head, "<title>Redlock or one Redis?</title>")
	assert.Contains(t, head, `name="description"`)
	assert.Contains(t, head, `property="og:description"`)
	assert.Contains(t, head, r.answer()[0])
}

func TestPageOpensWithTheConclusionSeparateFootnotesAndTitledAdvice(t *testing.T) {
	r, stories := answeredRun()
	preliminary := filepath.Join(t.TempDir(), "first.html")
	require.NoError(t, SaveFirstHTML(preliminary, r, stories))

	for _, path := range []string{preliminary, savePage(t, r, stories)} {
		page, err := os.ReadFile(path)
		require.NoError(t, err)
		text := html.UnescapeString(string(page))

		assertContainsAll(t, text, "<b>"+r.conclusion()+"</b>", "<h2>"+adviceTitle+"</h2>")
		for _, note := range r.overview().Notes {
			assert.Contains(t, text, "<p>"+note.Text+"</p>")
		}
	}
}
