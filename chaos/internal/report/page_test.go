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

// An overviewLink leads from a table cell to the element whose ID is target.
type overviewLink struct{ target, text string }

// linksInTableCells returns the links with which a page's table cells begin, in order.
func linksInTableCells(body string) (links []overviewLink) {
	cellWithLink := regexp.MustCompile(`<td[^>]*><a href="#([^"]+)">([^<]+)</a>`)
	for _, match := range cellWithLink.FindAllStringSubmatch(body, -1) {
		links = append(links, overviewLink{target: match[1], text: match[2]})
	}
	return links
}

// A cell's record is the part of the page that has the details of its run.
func TestHTMLOverviewLinksEachCellToItsRecord(t *testing.T) {
	r, stories := answeredRun()

	body := pageBody(t, r, stories)

	var want []overviewLink
	for _, row := range allRows(r) {
		for _, c := range row.Cells {
			recordID := ids{}.make(Live, c.Key.Fault, c.Key.Scheme, string(c.Key.Guard))
			want = append(want, overviewLink{target: recordID, text: c.Text})
		}
	}
	links := linksInTableCells(body)
	require.GreaterOrEqual(t, len(links), len(want), "each cell needs a link")
	assert.Equal(t, want, links[:len(want)], "the overview's links must come first on the page")
	for _, link := range want {
		assert.Contains(t, body, ` id="`+link.target+`"`, "the link's target must exist")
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
	assert.Contains(t, head, r.answer()[0], "the beginning of the answer")
}

func TestPageOpensWithTheConclusionSeparateFootnotesAndTitledAdvice(t *testing.T) {
	r, stories := answeredRun()
	preliminary := filepath.Join(t.TempDir(), "first.html")
	require.NoError(t, SaveFirstHTML(preliminary, r, stories))

	tests := []struct{ name, path string }{
		{name: "preliminary page", path: preliminary},
		{name: "final page", path: savePage(t, r, stories)},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			page, err := os.ReadFile(tt.path)
			require.NoError(t, err)
			text := html.UnescapeString(string(page))

			assertContainsAll(t, text, "<b>"+r.conclusion()+"</b>", "<h2>"+adviceTitle+"</h2>")
			for _, note := range r.overview().Notes {
				assert.Contains(t, text, "<p>"+note.Text+"</p>")
			}
		})
	}
}
