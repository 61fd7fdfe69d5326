package browser

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/overview"
	"github.com/quorumlock/quorumlock/chaos/internal/report/internal/runs"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// openShortPage opens the report of a short run.
func openShortPage(t *testing.T, width int64) *tab {
	t.Helper()
	needBrowser(t)
	r, stories := runs.Short()
	return openTab(t, savePage(t, r, stories), width, windowHeight)
}

func TestPageOfAShortRunTakesAQuarterOfAnHourToRead(t *testing.T) {
	const maxWords = 15 * 220
	tab := openShortPage(t, desktopWidth)

	text := tab.evaluate[string](t, `document.body.innerText`) // omits what is folded

	assert.LessOrEqual(t, len(strings.Fields(text)), maxWords)
	assert.Contains(t, text, "Does a fencing token protect the data?", "the claims must not be folded")
}

func TestPageOfAShortRunShowsEachScenarioWithItsPictures(t *testing.T) {
	for _, width := range []int64{smallPhoneWidth, phoneWidth, tabletWidth, desktopWidth} {
		t.Run(fmt.Sprintf("%d px", width), func(t *testing.T) {
			tab := openShortPage(t, width)
			const pictures = "figure .timeline"
			none := make([]string, 2*len(overview.Rows()))

			for _, row := range overview.Rows() {
				assert.True(t, tab.isLegible(t, "#scenario-"+row.Scenario+" .timeline .chip"), row.Scenario)
			}
			assert.Equal(t, none, tab.evaluate[[]string](t, mapOver(pictures, coveredLabels)), "covered labels")
			assert.Equal(t, none, tab.evaluate[[]string](t, mapOver("figure .scroll",
				`e => e.scrollWidth > e.clientWidth ? e.closest('section').id : ''`)), "pictures that need scrolling")
			misses := tab.evaluate[[]float64](t, mapOver(pictures+" .flight svg", arrowMiss))
			assert.InDeltaSlice(t, make([]float64, 2), misses, 2, "pixels by which the arrows miss")
			tab.assertFits(t)
		})
	}
}

func TestPageOfAShortRunHasNoEmptySection(t *testing.T) {
	tab := openShortPage(t, desktopWidth)
	tab.unfoldAll(t)

	empty := tab.evaluate[[]string](t, mapOver("section, details, div, figure, p, ul, ol, dl, table", `e => {
		const content = e.cloneNode(true);
		content.querySelectorAll('h2, h3, h5, summary, figcaption, caption, [scope^=col]').forEach(h => h.remove());
		return content.textContent.trim() ? '' : e.outerHTML;
	}`)+`.filter(Boolean)`)

	assert.Empty(t, empty, "elements that have at most a heading")
}

func TestPageOfAShortRunOpensTheTargetOfEachLink(t *testing.T) {
	tab := openShortPage(t, desktopWidth)
	links := tab.evaluate[[]string](t, mapOver(`:is(header, #scenarios) a[href^="#"]`, `e => e.getAttribute('href')`))
	require.NotEmpty(t, links)

	for _, link := range links {
		tab.forEach(t, "details", `e => e.open = false`)

		tab.pressEnter(t, fmt.Sprintf(`:is(header, #scenarios) a[href=%q]`, link))

		testenv.Eventually(t, link+" is on the screen", func() bool { return tab.startsOnScreen(t, link+":target") })
	}
}
