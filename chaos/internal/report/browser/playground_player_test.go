package browser

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/overview"
	"github.com/quorumlock/quorumlock/chaos/internal/play"
	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// testEngine builds the playground's engine once for all tests.
var testEngine = sync.OnceValues(func() (*play.Engine, error) {
	return play.Build(context.Background(), "../../../..")
})

func buildEngine(t *testing.T) *play.Engine {
	t.Helper()
	testenv.DependsOnFiles(t, "../../play/wasm") // go list omits it for this system
	testenv.DependsOnPackages(t, "../../play", ".")
	engine, err := testEngine()
	require.NoError(t, err)
	return engine
}

// A player uses the playground in a browser tab, as a reader would.
type player struct {
	*testing.T
	*tab
}

// A pageSaver writes a page with the playground's engine.
type pageSaver func(path string, e *play.Engine) error

// reportSaver returns a pageSaver for the report of a run.
func reportSaver(r report.Results, stories []report.Story) pageSaver {
	return func(path string, e *play.Engine) error { return report.SaveHTML(path, r, stories, e) }
}

// openPlayground opens the page that save writes. The test fails if the page logs an error or makes
// a request.
func openPlayground(t *testing.T, width int64, save pageSaver) player {
	t.Helper()
	needBrowser(t)
	engine := buildEngine(t)
	path := filepath.Join(t.TempDir(), "page.html")
	require.NoError(t, save(path, engine))

	p := player{T: t, tab: openTab(t, path, width, tallWindowHeight)}
	t.Cleanup(func() { p.assertNoErrorsOrRequests(t) })
	return p
}

// value returns the value of a JavaScript expression, which must be a string.
func (p player) value(expression string) string { return p.evaluate[string](p.T, expression) }

// run evaluates a JavaScript expression for its side effects.
func (p player) run(expression string) { p.evaluate[chromedp.Void](p.T, expression) }

// goTo sets the fragment of the page's address.
func (p player) goTo(fragment string) { p.run(fmt.Sprintf("location.hash = %q", fragment)) }

// text returns an element's text, including any hidden parts.
func (p player) text(selector string) string { return p.value(callOn(selector, `e => e.textContent`)) }

// textIfPresent is like text, but returns "" if there is no such element.
func (p player) textIfPresent(selector string) string {
	return p.value(callOn(selector, `e => e?.textContent ?? ''`))
}

// renderedText returns an element's text without its hidden parts.
func (p player) renderedText(selector string) string {
	return p.value(callOn(selector, `e => e.innerText`))
}

// awaitVisible waits until an element is visible, and its value or text contains the given text.
func (p player) awaitVisible(selector, text string) {
	p.Helper()
	visibleContent := callOn(selector, `e => {
		if (!e?.checkVisibility()) return '';
		return e.value ?? e.textContent;
	}`)
	testenv.Eventually(p.T, fmt.Sprintf("%s has %q", selector, text), func() bool {
		return strings.Contains(p.value(visibleContent), text)
	})
}

// awaitText waits until the playground has finished its run, and the element #p-ID contains text.
func (p player) awaitText(id, text string) {
	p.Helper()
	selector := "#p-panel[aria-busy=false] #p-" + id + ":not([hidden])"
	testenv.Eventually(p.T, fmt.Sprintf("%s has %q", id, text), func() bool {
		return strings.Contains(p.textIfPresent(selector), text)
	})
}

// A point is a position in the window, in pixels.
type point struct{ X, Y float64 }

// center returns the center of an element.
func (p player) center(selector string) point {
	box := p.boxOf(p.T, selector)
	return point{X: box.Left + box.Width/2, Y: box.Top + box.Height/2}
}

// press sends keys to an element.
func (p player) press(selector, keys string, options ...chromedp.KeyOption) {
	p.run(callOn(selector, `e => e.focus()`))
	p.do(p.T, chromedp.KeyEvent(keys, options...))
}

// A dragFunc drags from one point to another, with a mouse or a finger.
type dragFunc func(p player, from, to point)

func (p player) dragMouse(from, to point) {
	const moves = 1 // so that an assertion cannot pass on the run of an intermediate position
	p.do(p.T, chromedp.DragAndDropXY(from.X, from.Y, to.X, to.Y, moves))
}

func (p player) dragFinger(from, to point) {
	for _, touch := range []input.DispatchTouchEventParams{
		{Type: "touchStart", TouchPoints: []*input.TouchPoint{{X: from.X, Y: from.Y}}},
		{Type: "touchMove", TouchPoints: []*input.TouchPoint{{X: to.X, Y: to.Y}}},
		{Type: "touchEnd", TouchPoints: []*input.TouchPoint{}},
	} {
		p.send(p.T, input.DispatchTouchEvent, touch)
	}
}

// stretchPausePastLease drags the end of the pause 70 pixels beyond the lease's expiry.
func (p player) stretchPausePastLease(drag dragFunc) {
	grip := p.center(pauseHandle)
	drag(p, grip, point{X: p.center(".p-lease").X + 70, Y: grip.Y})
}

// assertMatchesReplay checks that the browser shows the same events as a native replay of its address.
func (p player) assertMatchesReplay() {
	p.Helper()
	want, err := play.Open(p.value("location.hash"))
	require.NoError(p.T, err)
	wantEvents := []string{}
	for _, e := range want.Events {
		wantEvents = append(wantEvents, e.Text)
	}

	p.awaitText("story", want.Story)
	events := p.evaluate[[]string](p.T, mapOver("#p-events span", `e => e.textContent`))
	assert.Equal(p.T, wantEvents, events, want.Story)
}

// awaitScenario waits until the playground shows a scenario, and its controls show the given
// servers and guard.
func (p player) awaitScenario(scenario string, servers overview.Column, guard chaos.Guard) {
	p.Helper()
	address := fmt.Sprintf("#play=%s,%s,%s", scenario, servers.Scheme, guard)
	want, err := play.Open(address)
	require.NoError(p.T, err)

	testenv.Eventually(p.T, "the address is "+address, func() bool { return p.value("location.hash") == address })
	p.awaitText("verdict", want.Verdict)
	p.awaitText("hint", want.Why)
	p.awaitText("switch [aria-pressed=true]", servers.Servers)
	p.awaitText(fmt.Sprintf("article [aria-pressed=true][value=%s]", scenario), " ") // whatever its label
	p.awaitVisible("#p-guard", string(guard))

	result := p.boxOf(p.T, "#p-result")
	screenBottom := p.evaluate[float64](p.T, "innerHeight")
	assert.GreaterOrEqual(p.T, result.Top, 0.0, "the outcome of %s must be on the screen", scenario)
	assert.LessOrEqual(p.T, result.Bottom, screenBottom, "the outcome of %s must be on the screen", scenario)
}

// choose sets a menu, even a folded one.
func (p player) choose(id, value string) {
	const setValue = `e => {
		e.value = %q;
		e.dispatchEvent(new Event('change'));
	}`
	p.run(callOn("#p-"+id, fmt.Sprintf(setValue, value)))
}

// click clicks an element, even a hidden one.
func (p player) click(selector string) {
	p.run(callOn(selector, `e => e.click()`))
}

// clickCell clicks a cell of the overview. Rows are counted from 0 across both tables.
func (p player) clickCell(row, column int) {
	const click = `document.querySelectorAll('.overview tbody tr')[%d].querySelectorAll('a')[%d].click()`
	p.run(fmt.Sprintf(click, row, column))
}

// clickWithoutWaiting clicks two elements in one task, so that the engine cannot answer in between.
func (p player) clickWithoutWaiting(first, second string) {
	p.run(fmt.Sprintf(`document.querySelector(%q).click(), document.querySelector(%q).click()`, first, second))
}

// unfoldResults opens the sections that list a report's cells.
func (p player) unfoldResults() { p.forEach(p.T, ".world:not([open]) > summary", `e => e.click()`) }

// laneOf returns the vertical position of a master's lane.
func (p player) laneOf(master rune) float64 {
	return p.center(fmt.Sprintf("#p-names > :nth-child(%d)", master-'A'+1)).Y
}

// bottomOnPage returns the distance from the top of the page to an element's bottom edge.
func (p player) bottomOnPage(selector string) float64 {
	return p.evaluate[float64](p.T, callOn(selector, `e => e.getBoundingClientRect().bottom + scrollY`))
}

// isTouchable reports whether an element is large enough for a finger, and is not covered by another.
func (p player) isTouchable(selector string) bool {
	return p.evaluate[bool](p.T, callOn(selector, `e => {
		const minSize = 44, reach = minSize / 2 - 1;
		e.scrollIntoView({block: 'center'});
		const box = e.getBoundingClientRect();
		const x = box.x + box.width / 2, y = box.y + box.height / 2;
		const touches = [[x - reach, y], [x + reach, y], [x, y - reach], [x, y + reach]];
		const uncovered = touches.every(touch => document.elementFromPoint(...touch) === e);
		return box.width >= minSize && box.height >= minSize && uncovered;
	}`))
}

// clippedParts lists the visible parts of the replay that overflow by more than a pixel.
func (p player) clippedParts() []string {
	return p.evaluate[[]string](p.T, callOn("#p-scroll", `scroller => {
		const frame = scroller.getBoundingClientRect();
		const clipped = [];
		for (const e of document.querySelectorAll('#p-picture, .p-op, .p-note, .p-fault span')) {
			const box = e.getBoundingClientRect();
			const overflows = box.left < frame.left - 1 || box.right > frame.right + 1 || box.bottom > innerHeight + 1;
			if (box.width > 0 && overflows) clipped.push(e.id || e.textContent);
		}
		return clipped;
	}`))
}

// preferMotion sets the reader's preference for animations.
func (p player) preferMotion(value string) {
	preference := []*emulation.MediaFeature{{Name: "prefers-reduced-motion", Value: value}}
	p.send(p.T, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: preference})
}

// recordCaptions starts a new recording of every caption and lane label that the page shows.
func (p player) recordCaptions() {
	p.run(callOn("#p-main", `main => {
		window.seen = '';
		const record = () => {
			seen += document.querySelector('#p-now').textContent + ',';
			seen += document.querySelector('#p-names').textContent;
		};
		new MutationObserver(record).observe(main, {subtree: true, childList: true});
	}`))
}

// captions returns what recordCaptions has recorded so far.
func (p player) captions() string { return p.value("seen") }
