//go:build (playground || full) && !race

package report

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/odds"
	"github.com/quorumlock/quorumlock/chaos/play"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// Below the playground, the page has a form (#n-form) for the reader's own numbers, such as the lease,
// and a sheet (#n-sheet) with the resulting advice. A click on the summary element of either one
// unfolds its details.

// awaitVisible waits until an element is visible, and its value or text contains the given text.
func (p player) awaitVisible(selector, text string) {
	p.Helper()
	const visibleContent = `(e => e?.checkVisibility() ? e.value ?? e.textContent : '')(document.querySelector(%q))`
	testenv.Eventually(p.T, fmt.Sprintf("%s has %q", selector, text), func() bool {
		return strings.Contains(p.value(fmt.Sprintf(visibleContent, selector)), text)
	})
}

// enter replaces the text in a form field.
func (p player) enter(field, text string) {
	selector := fmt.Sprintf("#n-form [name=%s]", field)
	p.run(fmt.Sprintf(`document.querySelector(%q).select()`, selector))
	p.press(selector, text)
}

func TestPageShowsOnlyTheQuestionsAndTheVerdictBelowThePlayground(t *testing.T) {
	r, stories := smallestRun()
	p := openPlayground(t, desktopWidth, func(path string, e *play.Engine) error {
		return SaveHTML(path, r, stories, e)
	})

	// Collect the text after the playground (#try). Of a menu, the reader sees only the selected option.
	text := p.value(`(() => {
		document.querySelectorAll('option:not(:checked)').forEach(e => e.remove());
		return [...document.querySelectorAll('#try ~ :not(script, style)')].map(e => e.innerText).join(' ');
	})()`)

	assertContainsAll(t, text, odds.ProtectsData, r.Table.Advice()[0].Take)
	const maxWords = 120
	assert.LessOrEqual(t, len(strings.Fields(text)), maxWords, "words below the playground:\n%s", text)
}

func TestPageAnswersAsTheReaderTypes(t *testing.T) {
	p := openPlayground(t, desktopWidth, SavePlayground)
	p.click("#n-form summary")
	p.click("#n-sheet summary")

	p.enter("lease", "7s")
	p.awaitVisible(".n-table", "The lease is 7 s") // the sheet stays open
	assert.Contains(t, p.value("location.hash"), "#numbers=lease=7s,")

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

// The expected advice comes from package odds, which the command also uses.
func TestPageAndCommandGiveTheSameAdviceForEachPreset(t *testing.T) {
	p := openPlayground(t, phoneWidth, SavePlayground)
	// Answer the question "go-on" first. Choosing a preset must keep that answer.
	p.run(`(e => {
		e.value = 'yes';
		e.dispatchEvent(new Event('input', {bubbles: true}));
	})(document.querySelector('[name=go-on]'))`)
	p.click("#n-sheet summary")
	p.click("#n-form summary")

	for _, preset := range odds.Presets() {
		n, err := odds.ParseAddress("go-on=yes,preset=" + preset.Word)
		require.NoError(t, err)
		want := odds.Compute(n)

		p.click(fmt.Sprintf("#n-form button[value=%s]", preset.Word))

		p.awaitVisible("#n-sheet", want.Settings())
		p.awaitVisible("#n-sheet", want.Advice()[0].Take)
		p.awaitVisible("[name=lease]", n.Values()["lease"])
		text := p.value(`document.querySelector('#n-sheet').textContent`)
		for _, line := range want.Grid().Lines {
			assert.Contains(t, text, strings.Join(line, ""))
		}
		p.assertFits(t)
	}
}

func TestPageTakesTheNumbersFromItsAddress(t *testing.T) {
	r, _ := smallestRun()
	p := openPlayground(t, phoneWidth, func(path string, e *play.Engine) error { return SaveHTML(path, r, nil, e) })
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
	r, _ := smallestRun()
	tests := []struct {
		name       string
		withEngine bool
	}{
		{name: "saved with the engine", withEngine: true},
		{name: "saved without the engine", withEngine: false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			p := openPlayground(t, phoneWidth, func(path string, e *play.Engine) error {
				if !tt.withEngine {
					e = nil
				}
				return SaveHTML(path, r, nil, e)
			})

			p.do(t, &emulation.SetScriptExecutionDisabledParams{Value: true})
			p.do(t, chromedp.Reload())
			p.click("#n-sheet summary")

			text := p.value(`document.querySelector('#numbers').innerText`)
			assertContainsAll(t, text, "3 or 5 masters", r.Table.Advice()[0].Take)
			assert.NotContains(t, text, "Your numbers", "the form cannot work, so it must be hidden")
		})
	}
}
