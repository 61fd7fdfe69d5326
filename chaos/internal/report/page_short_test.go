package report

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/overview"
)

// These tests cover the page of a short run. Package browser counts its words, and looks for empty sections.

// captures returns the first group of each match of a pattern.
func captures(pattern, text string) (all []string) {
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		all = append(all, match[1])
	}
	return all
}

// withImpossible returns a copy of r whose masters could not run a scenario.
func withImpossible(r Results, scenario string) Results {
	r.Cells = slices.Clone(r.Cells)
	for i, c := range r.Cells {
		if c.Fault == scenario {
			r.Cells[i].Verdict, r.Cells[i].Expected = chaos.Inconclusive, chaos.Inconclusive
			r.Cells[i].Why = "these masters cannot do that"
		}
	}
	return r
}

func TestShortPageLinksOnlyToWhatItHas(t *testing.T) {
	r, stories := shortRun()

	body := pageBody(t, r, stories)

	ids := captures(` id="([^"]*)"`, body)
	assert.Len(t, slices.Compact(slices.Sorted(slices.Values(ids))), len(ids), "each ID must be unique")
	links := captures(` href="([^"]*)"`, body)
	require.Contains(t, links, "#scenarios")
	for _, link := range links {
		if !strings.HasPrefix(link, "https://") {
			assert.True(t, slices.Contains(ids, strings.TrimPrefix(link, "#")), "%s leads nowhere", link)
		}
	}
}

func TestShortPageHasNoLinkToARunThatDidNotHappen(t *testing.T) {
	all, stories := shortRun()
	const scenario = "clock-jump" // the table, a picture and a claim cite it
	missing := all
	missing.Cells = slices.DeleteFunc(slices.Clone(all.Cells), func(c Cell) bool { return c.Fault == scenario })
	linksToItsRuns := func(r Results) []string {
		return captures(`href="#(live-`+scenario+`-redlock[^"]*)"`, pageBody(t, r, stories))
	}

	assert.NotEmpty(t, linksToItsRuns(all))
	assert.Empty(t, linksToItsRuns(missing), "the scenario is missing")
	assert.Empty(t, linksToItsRuns(withImpossible(all, scenario)), "the masters cannot run the scenario")
}

func TestShortPageDrawsEachRowOfTheTable(t *testing.T) {
	r, stories := shortRun()
	const lost, safe = "an update is lost", "no update is lost"
	want := map[string][]string{
		"gc-pause":            {lost, safe},
		"delayed-write":       {lost, safe},
		pauseInAcquire:        {lost, safe},
		"clock-jump":          {lost, safe},
		overview.EmptyRestart: {lost, safe},
		overview.ServerDies:   {lost, safe},
		overview.ServerDown:   {"locking stops", "locking stays available"},
	}

	for name, r := range map[string]Results{"real": r, "partly simulated": withImpossible(r, "clock-jump")} {
		t.Run(name, func(t *testing.T) {
			drawn := newPage(r, stories).Scenarios

			require.Len(t, drawn, len(overview.Rows()))
			for i, row := range overview.Rows() {
				var results []string
				for _, f := range drawn[i].Figures {
					results = append(results, f.Result)
					assertContainsIff(t, f.Result == lost, strings.Join(labelsOf(f.Timeline), " "), "lost update")
					assertContainsIff(t, name != "real" && row.Scenario == "clock-jump", f.Title, "simulated")
				}
				assert.Equal(t, want[row.Scenario], results, row.Scenario)
			}
		})
	}
}

func TestPageWithoutStoriesHasNoSectionForPictures(t *testing.T) {
	r, _ := shortRun()

	assert.NotRegexp(t, `["#]scenarios"`, pageBody(t, r, nil))
}

func TestShortPageNamesTheCommandsForWhatItLacks(t *testing.T) {
	r, stories := shortRun()

	_, hints, _ := strings.Cut(pageBody(t, r, stories), ` id="try"`)

	hints, _, _ = strings.Cut(hints, "</section>")
	assert.Equal(t, []string{"make chaos ALL=1", "make play", "make odds"}, captures(`<code>(.*?)</code>`, hints))
}

func TestShortPagePutsASurpriseFirstAndTheAdviceBeforeTheCaveats(t *testing.T) {
	r, stories := shortRun()
	r = withFlippedCell(r, slices.Index(r.Cells, r.liveCell("flush", fiveMasters, chaos.NoGuard)))
	want := []string{"Not as expected", "Is an update lost?", adviceTitle, "Fencing also holds"}

	body := pageBody(t, r, stories)

	found := captures(`>(Not as expected|Is an update lost\?|Which should you use\?|Fencing also holds)`, body)
	assert.Equal(t, want, found)
}

func TestShortPageDrawsTokensOnlyWithFencing(t *testing.T) {
	r, stories := shortRun()

	figures := captures(`(?s)<figure>(.*?)</figure>`, pageBody(t, r, stories))

	require.NotEmpty(t, figures)
	for _, figure := range figures {
		assertContainsIff(t, strings.Contains(figure, "with fencing"), figure, "token")
	}
}
