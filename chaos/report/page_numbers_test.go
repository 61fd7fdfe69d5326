//go:build (playground || full) && !race

package report

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/quorumlock/quorumlock/chaos/odds"
	"github.com/quorumlock/quorumlock/chaos/play"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// shows waits until a visible element has a text.
func (p player) awaitVisible(selector, text string) {
	p.Helper()
	testenv.Eventually(p.T, fmt.Sprintf("%s has %q", selector, text), func() bool {
		return strings.Contains(p.value(fmt.Sprintf(`(e => e?.checkVisibility() ? e.value ?? e.textContent : '')(document.querySelector(%q))`, selector)), text)
	})
}

// enter replaces the text of a field of the form.
func (p player) enter(field, text string) {
	selector := fmt.Sprintf("#n-form [name=%s]", field)
	p.value(fmt.Sprintf(`document.querySelector(%q).select(), ''`, selector))
	p.press(selector, text)
}

func TestPageShowsOnlyTheQuestionsAndTheVerdictBelowThePlayground(t *testing.T) {
	r, stories := madeUpRun(2, 0)
	p := openPlayground(t, 1280, func(path string, e *play.Engine) error { return SaveHTML(path, r, stories, e) })
	text := p.value(`(() => {
		document.querySelectorAll('option:not(:checked)').forEach(e => e.remove());
		return [...document.querySelectorAll('#try ~ :not(script, style)')].map(e => e.innerText).join(' ');
	})()`)
	assertContainsAll(t, text, odds.ProtectsData, r.Table.Advice()[0].Take)
	if n := len(strings.Fields(text)); n > 120 {
		t.Errorf("%d words are below the playground:\n%s", n, text)
	}
}

func TestPageAnswersAsTheReaderTypes(t *testing.T) {
	p := openPlayground(t, 1280, SavePlayground)
	p.click("#n-form summary")
	p.click("#n-sheet summary")
	p.enter("lease", "7s")
	p.awaitVisible(".n-table", "The lease is 7 s") // the sheet stays open
	assertContainsAll(t, p.value("location.hash"), "#numbers=lease=7s,")

	p.value(`scrollTo(0, 0), ''`)
	grip := p.center(".p-grip")
	p.dragMouse(grip, [2]float64{p.center(".p-lease")[0] + 70, grip[1]})
	p.awaitText("verdict", "an update was lost")

	p.enter("clients", "1")
	p.awaitVisible("fieldset:has([name=clients][aria-invalid=true]) + #n-error", play.ReadAddress("clients=1").Problem)
	p.awaitVisible("#n-status", "previous numbers")
}

func TestPageGivesTheAdviceOfTheCommandForAPreset(t *testing.T) {
	p := openPlayground(t, 390, SavePlayground)
	p.value(`(e => { e.value = 'yes'; e.dispatchEvent(new Event('input', {bubbles: true})); return ''; })(document.querySelector('[name=go-on]'))`)
	p.click("#n-sheet summary")
	p.click("#n-form summary")
	for _, preset := range odds.Presets() {
		p.value(fmt.Sprintf(`document.querySelector('#n-form button[value=%s]').click(), ''`, preset.Word))
		n, err := odds.ParseAddress("go-on=yes,preset=" + preset.Word)
		must(t, err)
		want := odds.Compute(n)
		p.awaitVisible("#n-sheet", want.Settings())
		p.awaitVisible("#n-sheet", want.Advice()[0].Take)
		p.awaitVisible("[name=lease]", n.Values()["lease"])
		text := p.value(`document.querySelector('#n-sheet').textContent`)
		for _, line := range want.Grid().Lines {
			assertContainsAll(t, text, strings.Join(line, ""))
		}
		p.assertFits(t)
	}
}

func TestPageTakesTheNumbersFromItsAddress(t *testing.T) {
	r, _ := madeUpRun(2, 0)
	p := openPlayground(t, 390, func(path string, e *play.Engine) error { return SaveHTML(path, r, nil, e) })
	p.awaitVisible("#n-sheet", r.Table.Settings())
	p.click("#n-sheet summary")
	p.value(`location.hash = '#numbers=masters=7,pauses-per-year=3'`)
	p.awaitVisible("[name=pauses-per-year]", "3")
	p.awaitVisible(".n-table", "7 masters")
	p.awaitVisible("#n-sheet", "Two holders per year, by lease")
	p.assertFits(t)

	p.value(`location.hash = '#numbers=outage=<img src=x>'`)
	p.awaitVisible("#n-error", "<img src=x>")
	p.awaitVisible("[name=outage][aria-invalid=true]", "<img src=x>") // it was folded away
}

func TestPageShowsTheRecordedTableWithoutScriptsOrEngine(t *testing.T) {
	r, _ := madeUpRun(2, 0)
	for _, withEngine := range []bool{true, false} {
		p := openPlayground(t, 390, func(path string, e *play.Engine) error {
			if !withEngine {
				e = nil
			}
			return SaveHTML(path, r, nil, e)
		})
		p.do(t, &emulation.SetScriptExecutionDisabledParams{Value: true})
		p.do(t, chromedp.Reload())
		p.click("#n-sheet summary")
		text := p.value(`document.querySelector('#numbers').innerText`)
		assertContainsAll(t, text, "3 or 5 masters", r.Table.Advice()[0].Take)
		if strings.Contains(text, "Your numbers") {
			t.Errorf("the page shows a form that cannot work:\n%s", text)
		}
	}
}
