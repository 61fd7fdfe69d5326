package browser

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	cdplog "github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check/figures"
	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/chaos/internal/report/internal/runs"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// Window sizes, in pixels.
const (
	desktopWidth = 1280
	tabletWidth  = 720
	phoneWidth   = 390
	windowHeight = 844
)

func TestPageIsLegibleOnDesktopAndPhone(t *testing.T) {
	needBrowser(t)
	path := smallPage(t)
	// These CSS selectors sample the page from its opening down to the details of a timeline.
	parts := []string{
		".project code", ".opening li", ".n-table td + td", "#cost", "#sim .words", "#sim a.lock", ".run",
		"table.timeline", "table.timeline .bar.lease",
		"table.timeline .bands i.pause", "table.timeline .chip.damage",
	}

	for _, width := range []int64{desktopWidth, phoneWidth} {
		t.Run(fmt.Sprintf("%d px", width), func(t *testing.T) {
			tab := openTab(t, path+"#live-gc-pause-single-no-guard", width, windowHeight)
			tab.forEach(t, ".world, .part, #n-sheet details", `e => e.open = true`)
			tab.await(t, "#sim a.lock", `e => e !== null`)

			tab.assertFits(t)
			for _, part := range parts {
				assert.True(t, tab.isLegible(t, part), "%s must be legible", part)
			}
			tab.assertNoErrorsOrRequests(t)
		})
	}
}

func TestPageHasTheTableOnItsFirstScreen(t *testing.T) {
	needBrowser(t)
	r, stories := runs.Answered()
	path := savePage(t, r, stories)

	screens := []struct {
		name          string
		width, height int64
		mustFit       string // a CSS selector
	}{
		{name: "small phone", width: 360, height: 740, mustFit: ".overview table"},
		{name: "phone", width: phoneWidth, height: windowHeight, mustFit: ".overview table"},
		{name: "laptop", width: 1366, height: 768, mustFit: ".overview table, .opening ol"}, // the advice too
	}
	for _, screen := range screens {
		t.Run(screen.name, func(t *testing.T) {
			tab := openTab(t, path, screen.width, screen.height)

			bottoms := tab.bottomEdges(t, screen.mustFit)
			require.NotEmpty(t, bottoms, "the page lacks %s", screen.mustFit)
			assert.LessOrEqual(t, slices.Max(bottoms), float64(screen.height), "bottom edge")
			tab.assertFits(t)
		})
	}
}

func TestPageUnfoldsRunsAndClaimsOnlyForTheirAddress(t *testing.T) {
	needBrowser(t)
	path := smallPage(t)

	t.Run("no anchor", func(t *testing.T) {
		tab := openTab(t, path, phoneWidth, windowHeight)

		assert.Zero(t, tab.count(t, "a.lock, .run, .counts, .claim"), "elements of runs and claims")
	})

	anchors := []string{
		"live", "sim", "locks", "cost", "run", "five", // sections
		"live-gc-pause",                    // a scenario
		"live-clock-jump-redlock-no-guard", // a run
		"K3",                               // a claim
		"does-the-lock-alone-protect-data", // a question
	}
	for _, id := range anchors {
		t.Run(id, func(t *testing.T) {
			tab := openTab(t, path+"#"+id, phoneWidth, windowHeight)

			assert.True(t, tab.startsOnScreen(t, ":target"), "the page must unfold its target and scroll to it")
			tab.assertFits(t)
			tab.assertNoErrorsOrRequests(t)
		})
	}
}

func TestPageWithManyLocksFitsItsWindow(t *testing.T) {
	needBrowser(t)
	path := savePage(t, runs.Comparison(), nil)

	for _, width := range []int64{desktopWidth, phoneWidth} {
		t.Run(fmt.Sprintf("%d px", width), func(t *testing.T) {
			tab := openTab(t, path, width, windowHeight)

			tab.assertFits(t)
			assert.True(t, tab.isVisible(t, ".findings table"), "the findings must be visible")
		})
	}
}

func TestPageIsDarkOnlyOnAScreen(t *testing.T) {
	needBrowser(t)
	tab := openTab(t, savePage(t, report.Results{}, nil), phoneWidth, windowHeight)

	onScreen := tab.backgroundInDarkMode(t, "screen")
	onPaper := tab.backgroundInDarkMode(t, "print")

	const white = "rgb(255, 255, 255)"
	assert.NotEqual(t, white, onScreen)
	assert.Equal(t, white, onPaper)
}

func TestPageFitsPaper(t *testing.T) {
	needBrowser(t)
	const paper = 1031 // the printable width of A4 in landscape, in pixels of 1/96 inch
	tab := openTab(t, smallPage(t), paper, 700)

	tab.send(t, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Media: "print"})
	tab.scrollTo(t, "#sim")

	tab.assertFits(t)
}

// A reader must be able to open a cell's run with the keyboard alone, even if JavaScript is disabled.
func TestPageCellOpensItsRun(t *testing.T) {
	needBrowser(t)
	path := smallPage(t)
	const story = "#live-clock-jump-redlock-no-guard"

	for _, scripts := range []bool{true, false} {
		t.Run(fmt.Sprintf("scripts=%t", scripts), func(t *testing.T) {
			tab := openTab(t, path, desktopWidth, windowHeight)
			tab.send(t, emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{Value: !scripts})
			tab.do(t, chromedp.Reload())
			require.False(t, tab.isVisible(t, story), "the story must be folded at first")

			tab.pressEnter(t, ".world:has(#live) > summary") // unfolds the scenarios
			tab.pressEnter(t, fmt.Sprintf("a.lock[href=%q]", story))

			tab.await(t, story+" table.timeline", `e => e?.checkVisibility()`)
			top := tab.boxOf(t, story).Top
			assert.GreaterOrEqual(t, top, 0.0, "top of the story")
			assert.LessOrEqual(t, top, float64(windowHeight), "top of the story")
		})
	}
}

// Scenario names and server replies end up in the page. If one were not escaped, it would add an
// image and a script, which would send a request and log an error.
func TestPageEscapesHostileNames(t *testing.T) {
	needBrowser(t)
	const hostile = `"><img src="http://127.0.0.1:1/x"><script>console.error(1)</script>'{{"` +
		"`</style></title>\x00\xff"
	live := report.Cell{
		World: report.Live, Scheme: hostile, Fault: hostile, Guard: hostile,
		Workload: hostile, Verdict: hostile, Expected: hostile, Replay: hostile,
	}
	simulated := live
	simulated.World, simulated.Verdict = report.Sim, chaos.Breaks
	r := report.Results{
		Meta:     report.Meta{Commit: hostile, Redis: hostile, Nodes: hostile},
		Run:      &report.Run{CPU: hostile, Command: hostile},
		Cells:    []report.Cell{live, simulated},
		Measures: []figures.Measures{{Scheme: hostile}},
	}
	events := chaos.History{
		{Actor: hostile, Kind: chaos.Began, Fault: hostile, Text: hostile},
		{Actor: hostile, Kind: hostile},
	}
	stories := []report.Story{
		{Key: live.Key(), Source: hostile, About: hostile, Events: events},
		{Key: simulated.Key(), Source: hostile, About: hostile},
	}

	tab := openTab(t, savePage(t, r, stories), phoneWidth, windowHeight)
	tab.forEach(t, "details", `unfold`) // the page's own function

	tab.assertNoErrorsOrRequests(t)
	assert.Zero(t, tab.count(t, "img"), "images")
	assert.Equal(t, 1, tab.count(t, "script"), "the page must have only its own script")
	tab.assertFits(t)
}

// The other tests would pass vacuously if a tab recorded nothing.
func TestPageHelpersDetectErrorsAndRequests(t *testing.T) {
	needBrowser(t)
	path := filepath.Join(t.TempDir(), "bad.html")
	const page = `<script>console.error('no')</script><img src="http://127.0.0.1:1/x"><script>throw 1</script>`
	require.NoError(t, os.WriteFile(path, []byte(page), 0o600))

	tab := openTab(t, path, phoneWidth, windowHeight)

	tab.mu.Lock()
	defer tab.mu.Unlock()
	assert.GreaterOrEqual(t, len(tab.messages), 2, "want the error and the exception in %q", tab.messages)
	assert.Len(t, tab.requests, 2, "the page and its image")
}

// savePage saves a run's HTML report, without the playground, in a temporary file.
func savePage(t *testing.T, r report.Results, stories []report.Story) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "report.html")
	require.NoError(t, report.SaveHTML(path, r, stories, nil))
	return path
}

// smallPage saves a page with only a few stories, because a browser is slow to load hundreds.
func smallPage(t *testing.T) (path string) {
	t.Helper()
	r, stories := runs.MadeUp(4, 3)
	return savePage(t, r, stories)
}

// browser is the Chromium that all tests share. TestMain stops it.
var browser struct {
	once sync.Once
	ctx  context.Context
	err  error
	stop func() error
}

func TestMain(m *testing.M) {
	status := m.Run()
	if browser.stop != nil {
		if err := browser.stop(); err != nil {
			fmt.Fprintln(os.Stderr, "stop the browser:", err)
			status = 1
		}
	}
	os.Exit(status)
}

// startBrowser starts the shared browser from the given executable.
func startBrowser(path string) {
	// Chromium contacts Google's services even with chromedp's defaults. The rule blocks every
	// host, including IP addresses.
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.NoSandbox,
		chromedp.Flag("host-resolver-rules", "MAP * ^NOTFOUND"), chromedp.Flag("no-proxy-server", true),
		chromedp.Flag("disable-component-update", true))
	allocator, stop := chromedp.NewExecAllocator(context.Background(), options...)
	browser.ctx, _ = chromedp.NewContext(allocator)
	browser.err = chromedp.Do(browser.ctx)
	browser.stop = func() error {
		defer stop()
		return chromedp.Cancel(browser.ctx)
	}
}

// needBrowser starts the shared browser, or skips the test if there is none.
func needBrowser(t *testing.T) {
	t.Helper()
	executable := testenv.Browser(t)
	browser.once.Do(func() { startBrowser(executable) })
	require.NoError(t, browser.err, "starting %s", executable)
}

// A tab is a page that is open in the browser. It records the page's console messages and requests.
type tab struct {
	ctx   context.Context
	url   string
	width int64

	mu       sync.Mutex
	messages []string // console output and uncaught exceptions
	requests []string
}

// openTab opens a file in a new tab. The test must have called needBrowser.
func openTab(t *testing.T, path string, width, height int64) *tab {
	t.Helper()
	tab := &tab{url: "file://" + path, width: width}
	// A listener receives an event before the next command returns. The iterators of chromedp.Console
	// and chromedp.Events can lag behind, so an assertion could miss an error.
	ctx, cancel := chromedp.NewContext(browser.ctx, chromedp.WithListener(tab.record))
	t.Cleanup(cancel)
	tab.ctx = ctx
	tab.do(t, chromedp.EmulateViewport(width, height), chromedp.Navigate(tab.url))
	return tab
}

// record stores a browser event if it is a message or a request.
func (tab *tab) record(event any) {
	tab.mu.Lock()
	defer tab.mu.Unlock()
	switch e := event.(type) {
	case *runtime.EventConsoleAPICalled:
		tab.messages = append(tab.messages, fmt.Sprintf("console.%s", e.Type))
	case *runtime.EventExceptionThrown:
		tab.messages = append(tab.messages, e.ExceptionDetails.Text)
	case *cdplog.EventEntryAdded:
		tab.messages = append(tab.messages, e.Entry.Text)
	case *network.EventRequestWillBeSent:
		tab.requests = append(tab.requests, e.Request.URL)
	}
}

// do runs browser actions that must succeed.
func (tab *tab) do(t *testing.T, actions ...chromedp.Action[chromedp.Void]) {
	t.Helper()
	require.NoError(t, chromedp.Do(tab.ctx, actions...))
}

// send sends a DevTools protocol command that must succeed.
func (tab *tab) send[P any](t *testing.T, command cdp.Command[P, cdp.Empty], params P) {
	t.Helper()
	_, err := chromedp.Call(tab.ctx, command, params)
	require.NoError(t, err)
}

// evaluate returns the value of a JavaScript expression in the page.
func (tab *tab) evaluate[T any](t *testing.T, expression string, options ...chromedp.EvaluateOption) T {
	t.Helper()
	value, err := chromedp.Run(tab.ctx, chromedp.Evaluate[T](expression, options...))
	require.NoError(t, err)
	return value
}

// callOn returns an expression that calls a JavaScript function with the first element that matches
// the selector, or with null.
func callOn(selector, function string) string {
	return fmt.Sprintf(`(%s)(document.querySelector(%q))`, function, selector)
}

// mapOver returns an expression that applies a JavaScript function to all matching elements.
func mapOver(selector, function string) string {
	return fmt.Sprintf(`[...document.querySelectorAll(%q)].map(%s)`, selector, function)
}

// await waits until a JavaScript predicate is true of an element.
func (tab *tab) await(t *testing.T, selector, predicate string) {
	t.Helper()
	tab.do(t, chromedp.Poll[chromedp.Void](callOn(selector, predicate), chromedp.WithPollingTimeout(0)))
}

// forEach calls a JavaScript function with each matching element.
func (tab *tab) forEach(t *testing.T, selector, function string) {
	t.Helper()
	tab.evaluate[chromedp.Void](t, fmt.Sprintf(`document.querySelectorAll(%q).forEach(%s)`, selector, function))
}

func (tab *tab) unfoldAll(t *testing.T) {
	t.Helper()
	for range 3 { // a world contains scenarios, which contain runs
		tab.forEach(t, "details", `e => { e.open = true; unfold(e); }`)
	}
}

func (tab *tab) scrollTo(t *testing.T, selector string) {
	t.Helper()
	tab.evaluate[chromedp.Void](t, callOn(selector, `e => e.scrollIntoView()`))
}

func (tab *tab) pressEnter(t *testing.T, selector string) {
	t.Helper()
	tab.do(t, chromedp.Focus(chromedp.CSS(selector)), chromedp.KeyEvent("\r"))
}

func (tab *tab) count(t *testing.T, selector string) int {
	t.Helper()
	return tab.evaluate[int](t, fmt.Sprintf(`document.querySelectorAll(%q).length`, selector))
}

// An elementBox is an element's place in the window, in pixels.
type elementBox struct{ Top, Bottom, Left, Width, Height float64 }

func (tab *tab) boxOf(t *testing.T, selector string) elementBox {
	t.Helper()
	return tab.evaluate[elementBox](t, callOn(selector, `e => {
		const box = e.getBoundingClientRect();
		return {Top: box.top, Bottom: box.bottom, Left: box.left, Width: box.width, Height: box.height};
	}`))
}

func (tab *tab) bottomEdges(t *testing.T, selector string) []float64 {
	t.Helper()
	return tab.evaluate[[]float64](t, mapOver(selector, `e => e.getBoundingClientRect().bottom`))
}

func (tab *tab) isVisible(t *testing.T, selector string) bool {
	t.Helper()
	return tab.evaluate[bool](t, callOn(selector, `e => e !== null && e.checkVisibility()`))
}

// isLegible scrolls to an element, and reports whether it is then on the screen and large enough.
func (tab *tab) isLegible(t *testing.T, selector string) bool {
	t.Helper()
	return tab.evaluate[bool](t, callOn(selector, `e => {
		if (!e?.checkVisibility()) return false;
		e.scrollIntoView({block: 'center', inline: 'center'});
		const box = e.getBoundingClientRect();
		const largeEnough = box.width >= 5 && box.height >= 5;
		const onScreen = box.right > 0 && box.left < innerWidth && box.bottom > 0 && box.top < innerHeight;
		return largeEnough && onScreen;
	}`))
}

// startsOnScreen reports whether an element's top edge is visible without scrolling.
func (tab *tab) startsOnScreen(t *testing.T, selector string) bool {
	t.Helper()
	return tab.evaluate[bool](t, callOn(selector, `e => {
		if (!e?.checkVisibility()) return false;
		const top = e.getBoundingClientRect().top;
		return top >= 0 && top < innerHeight;
	}`))
}

// smallestFontSize returns the size in pixels of the smallest visible text, or 0 if there is none.
func (tab *tab) smallestFontSize(t *testing.T) float64 {
	t.Helper()
	return tab.evaluate[float64](t, callOn("body", `body => {
		let least = 0;
		const walk = document.createTreeWalker(body, NodeFilter.SHOW_TEXT);
		while (walk.nextNode()) {
			const e = walk.currentNode.parentElement;
			if (!walk.currentNode.data.trim() || !e.checkVisibility()) continue;
			const size = parseFloat(getComputedStyle(e).fontSize);
			least = least ? Math.min(least, size) : size;
		}
		return least;
	}`))
}

// backgroundInDarkMode switches to dark mode on the given media, and returns the page's color.
func (tab *tab) backgroundInDarkMode(t *testing.T, media string) string {
	t.Helper()
	dark := []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: "dark"}}
	tab.send(t, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Media: media, Features: dark})
	return tab.evaluate[string](t, `getComputedStyle(document.body).backgroundColor`)
}

// assertFits checks that the page is no wider than its window, and that its text is legible.
func (tab *tab) assertFits(t *testing.T) {
	t.Helper()
	pageWidth := tab.evaluate[int64](t, `document.documentElement.scrollWidth`)
	assert.LessOrEqual(t, pageWidth, tab.width, "width of the page")
	assert.GreaterOrEqual(t, tab.smallestFontSize(t), 10.0, "smallest font size at %d px", tab.width)
}

// assertNoErrorsOrRequests checks that the page has logged nothing, and has loaded nothing but itself.
func (tab *tab) assertNoErrorsOrRequests(t *testing.T) {
	t.Helper()
	tab.mu.Lock()
	defer tab.mu.Unlock()

	assert.Empty(t, tab.messages, "console messages at %d px", tab.width)
	assert.NotEmpty(t, tab.requests, "the request for the page itself must be recorded")
	for _, request := range tab.requests {
		if isPage := strings.HasPrefix(tab.url, request); !isPage {
			assert.Regexp(t, "^(data|blob):", request, "a request at %d px", tab.width)
		}
	}
}
