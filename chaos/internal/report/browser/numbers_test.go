package browser

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/odds"
	"github.com/quorumlock/quorumlock/chaos/internal/play"
	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/chaos/internal/report/internal/runs"
)

// Below the playground, the page has a form (#n-form) for the reader's own numbers, such as the lease,
// and a sheet (#n-sheet) with the resulting advice. A click on the summary element of either one
// unfolds its details.

func TestPageShowsOnlyTheQuestionsAndTheVerdictBelowThePlayground(t *testing.T) {
	r, stories := runs.Smallest()
	p := openPlayground(t, desktopWidth, reportSaver(r, stories))
	p.removeUnselectedOptions()

	text := p.textBelowPlayground()

	assert.Contains(t, text, "Would two holders damage data?")
	assert.Contains(t, text, r.Table.Advice()[0].Take)
	const maxWords = 120
	assert.LessOrEqual(t, len(strings.Fields(text)), maxWords, "words below the playground:\n%s", text)
}

func TestPageAnswersAsTheReaderTypes(t *testing.T) {
	p := openPlayground(t, desktopWidth, report.SavePlayground)
	p.click("#n-form summary")
	p.click("#n-sheet summary")

	p.enter("lease", "7s")
	p.awaitVisible("#n-sheet", "The lease is 7 s") // the sheet stays open
	assert.Regexp(t, `^#numbers=.*,lease=7s,`, p.value("location.hash"))

	// The playground above the form still works.
	p.run(`scrollTo(0, 0)`)
	p.stretchPausePastLease(player.dragMouse)
	p.awaitText("verdict", "an update was lost")

	// An invalid number is explained, and does not replace the last answer.
	p.enter("clients", "1")
	const errorBelowClients = "fieldset:has([name=clients][aria-invalid=true]) + #n-error"
	p.awaitVisible(errorBelowClients, play.ReadAddress("clients=1").Problem)
	p.awaitVisible("#n-status", "previous numbers")
}

func TestPageShowsTheComputedAdviceForEachPreset(t *testing.T) {
	p := openPlayground(t, phoneWidth, report.SavePlayground)
	p.answerQuestion("go-on", "yes") // choosing a preset must keep this answer
	p.click("#n-sheet summary")
	p.click("#n-form summary")

	for _, preset := range odds.Presets() {
		t.Run(preset.Word, func(t *testing.T) {
			p := player{T: t, tab: p.tab} // the same tab, with failures reported to the subtest
			n, err := odds.ParseAddress("go-on=yes,preset=" + preset.Word)
			require.NoError(t, err)
			want := odds.Compute(n)

			p.click(fmt.Sprintf("#n-form button[value=%s]", preset.Word))

			p.awaitVisible("#n-sheet", want.Settings())
			p.awaitVisible("#n-sheet", want.Advice()[0].Take)
			p.awaitVisible("[name=lease]", n.Values()["lease"])
			text := p.text("#n-sheet")
			for _, line := range want.Grid().Lines {
				assert.Contains(t, text, strings.Join(line, ""))
			}
			p.assertFits(t)
		})
	}
}

func TestPageTakesTheNumbersFromItsAddress(t *testing.T) {
	r, _ := runs.Smallest()
	p := openPlayground(t, phoneWidth, reportSaver(r, nil))
	p.awaitVisible("#n-sheet", r.Table.Settings())
	p.click("#n-sheet summary")

	p.goTo("#numbers=masters=7,pauses-per-year=3")
	p.awaitVisible("[name=pauses-per-year]", "3")
	p.awaitVisible(".n-table", "7 masters")
	p.awaitVisible("#n-sheet", "Two holders per year, by lease")
	p.assertFits(t)

	// HTML in the address must appear as plain text.
	p.goTo("#numbers=outage=<img src=x>")
	p.awaitVisible("#n-error", "<img src=x>")
	p.awaitVisible("[name=outage][aria-invalid=true]", "<img src=x>") // the page must unfold this field
}

func TestPageShowsTheRecordedTableWithoutScriptsOrEngine(t *testing.T) {
	r, _ := runs.Smallest()
	tests := []struct {
		name string
		save pageSaver
	}{
		{name: "saved with the engine", save: reportSaver(r, nil)},
		{name: "saved without the engine", save: func(path string, _ *play.Engine) error {
			return report.SaveHTML(path, r, nil, nil)
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			p := openPlayground(t, phoneWidth, tt.save)

			p.send(t, emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{Value: true})
			p.do(t, chromedp.Reload())
			p.click("#n-sheet summary")

			text := p.renderedText("#numbers")
			assert.Contains(t, text, "3 or 5 masters")
			assert.Contains(t, text, r.Table.Advice()[0].Take)
			assert.NotContains(t, text, "Your numbers", "the form cannot work, so it must be hidden")
		})
	}
}

// enter replaces the text in a form field.
func (p player) enter(field, text string) {
	selector := fmt.Sprintf("#n-form [name=%s]", field)
	p.run(callOn(selector, `e => e.select()`))
	p.press(selector, text)
}

// answerQuestion selects an answer in one of the form's menus.
func (p player) answerQuestion(name, answer string) {
	const setValue = `e => {
		e.value = %q;
		e.dispatchEvent(new Event('input', {bubbles: true}));
	}`
	p.run(callOn("[name="+name+"]", fmt.Sprintf(setValue, answer)))
}

// removeUnselectedOptions deletes the options that a closed menu does not show, which innerText would include.
func (p player) removeUnselectedOptions() {
	p.forEach(p.T, "option:not(:checked)", `e => e.remove()`)
}

// textBelowPlayground returns the rendered text of everything that follows the playground.
func (p player) textBelowPlayground() string {
	texts := p.evaluate[[]string](p.T, mapOver("#try ~ :not(script, style)", `e => e.innerText`))
	return strings.Join(texts, " ")
}
