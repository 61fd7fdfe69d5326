package browser

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/overview"
	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/chaos/internal/report/internal/histories"
	"github.com/quorumlock/quorumlock/chaos/internal/report/internal/runs"
)

// coveredLabels lists the texts in a timeline that overlap another text, or do not fit their label.
const coveredLabels = `table => {
	const boxes = [...table.querySelectorAll('td > b, .chip, tbody th, td.what')].map(e => {
		const text = document.createRange();
		text.selectNodeContents(e);
		return {e, box: (e.matches('th, td') ? text : e).getBoundingClientRect()};
	});
	const overlap = (a, b) => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
	return boxes.
		filter(a => a.e.scrollWidth > a.e.clientWidth || boxes.some(b => a !== b && overlap(a.box, b.box))).
		map(a => a.e.textContent).join('; ');
}`

// arrowMiss returns how many pixels an arrow's ends are from its client's dot and the write's chip.
const arrowMiss = `arrow => {
	const cell = arrow.closest('td'), sent = cell.parentElement;
	const arrival = sent.parentElement.rows[sent.sectionRowIndex + cell.rowSpan];
	const [a, dot, chip] = [arrow, sent.querySelector('.dot'), arrival.querySelector('.chip')].map(e => e.getBoundingClientRect());
	const aside = parseFloat(getComputedStyle(cell, '::before').width);
	return Math.max(
		Math.hypot(a.left - aside - dot.left - dot.width / 2, a.top - dot.top - dot.height / 2),
		Math.hypot(a.right - chip.left, Math.max(0, chip.top - a.bottom, a.bottom - chip.bottom)));
}`

// overviewPage saves a page with a timeline for each scenario of the first table, on one master and
// on five, without and with fencing.
func overviewPage(t *testing.T) (path string, timelines int) {
	t.Helper()
	var r report.Results
	var stories []report.Story
	for _, row := range overview.Rows() {
		for _, scheme := range []string{"redlock-one", "redlock"} {
			for _, guard := range []chaos.Guard{chaos.NoGuard, chaos.GuardReadsWrites} {
				c := runs.LiveCell(row.Scenario, scheme, guard, false)
				r.Cells = append(r.Cells, c)
				stories = append(stories, report.Story{Key: c.Key(), Events: histories.Simulated(t, row.Scenario, scheme, guard)})
			}
		}
	}
	return savePage(t, r, stories), len(stories)
}

func TestPageTimelineLabelsDoNotCoverEachOther(t *testing.T) {
	needBrowser(t)
	path, timelines := overviewPage(t)

	for _, width := range []int64{smallPhoneWidth, mediumPhoneWidth, desktopWidth} {
		for _, colors := range []string{"light", "dark"} {
			t.Run(fmt.Sprintf("%d px, %s", width, colors), func(t *testing.T) {
				tab := openTab(t, path, width, windowHeight)
				if colors == "dark" {
					tab.backgroundInDarkMode(t, "screen")
				}
				tab.unfoldAll(t)

				covered := tab.evaluate[[]string](t, mapOver(".run .timeline", coveredLabels))
				misses := tab.evaluate[[]float64](t, mapOver(".run .flight svg", arrowMiss))

				assert.Equal(t, make([]string, timelines), covered, "covered labels of each timeline")
				require.Len(t, misses, 4, "each run of delayed-write has an arrow")
				assert.InDeltaSlice(t, make([]float64, 4), misses, 2, "pixels by which the arrows miss")
				tab.assertFits(t)
			})
		}
	}
}
