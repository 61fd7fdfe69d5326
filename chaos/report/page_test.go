package report

import (
	"html"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestOverviewOfThePageLinksEachCellToItsRecord(t *testing.T) {
	r, stories := answeredRun()
	body := pageBody(t, r, stories)
	links := regexp.MustCompile(`<td[^>]*><a href="#([^"]+)">([^<]+)</a>`).FindAllStringSubmatch(body, -1)
	for _, row := range allRows(r) {
		for _, c := range row.Cells {
			if len(links) == 0 {
				t.Fatalf("%v has no link", c.Key)
			}
			anchor := ids{}.make(Live, c.Key.Fault, c.Key.Scheme, string(c.Key.Guard))
			if links[0][1] != anchor || links[0][2] != c.Text || !strings.Contains(body, ` id="`+anchor+`"`) {
				t.Errorf("%v is %q, and the page has %s", c.Key, c.Text, links[0][0])
			}
			links = links[1:]
		}
	}
}

func TestHeadHasTheQuestionAndTheAnswer(t *testing.T) {
	r, stories := answeredRun()
	page, err := os.ReadFile(savePage(t, r, stories))
	must(t, err)
	head, _, _ := strings.Cut(html.UnescapeString(string(page)), "<style>")
	assertContainsAll(t, head, "<title>Redlock or one Redis?</title>", `name="description"`, `property="og:description"`, r.answer()[0])
}

func TestPageOpensWithTheConclusionSeparateFootnotesAndTitledAdvice(t *testing.T) {
	r, stories := answeredRun()
	preliminary := filepath.Join(t.TempDir(), "first.html")
	must(t, SaveFirstHTML(preliminary, r, stories))

	for _, path := range []string{preliminary, savePage(t, r, stories)} {
		page, err := os.ReadFile(path)
		must(t, err)
		text := html.UnescapeString(string(page))

		assertContainsAll(t, text, "<b>"+r.conclusion()+"</b>", "<h2>"+adviceTitle+"</h2>")
		for _, note := range r.overview().Notes {
			assertContainsAll(t, text, "<p>"+note.Text+"</p>")
		}
	}
}
