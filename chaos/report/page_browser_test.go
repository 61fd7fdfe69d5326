//go:build (playground || full) && !race

package report

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	cdplog "github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// A tab is a page that is open in the browser. It records the page's console messages and requests.
type tab struct {
	ctx   context.Context
	url   string
	width int64

	mu       sync.Mutex
	messages []string // console output and uncaught exceptions
	requests []string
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
	browser.err = chromedp.Run(browser.ctx)
	browser.stop = func() error {
		defer stop()
		return chromedp.Cancel(browser.ctx)
	}
}

// needBrowser returns a function that opens a file in a new tab, or skips the test if there is no
// browser.
func needBrowser(t *testing.T) (open func(path string, width, height int64) *tab) {
	path := testenv.Browser(t)
	browser.once.Do(func() { startBrowser(path) })
	require.NoError(t, browser.err, "starting %s", path)

	return func(path string, width, height int64) *tab {
		t.Helper()
		ctx, cancel := chromedp.NewContext(browser.ctx)
		t.Cleanup(cancel)
		tab := &tab{ctx: ctx, url: "file://" + path, width: width}
		chromedp.ListenTarget(ctx, tab.record)
		tab.do(t, network.Enable(), runtime.Enable(), cdplog.Enable(),
			chromedp.EmulateViewport(width, height), chromedp.Navigate(tab.url))
		return tab
	}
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
func (tab *tab) do(t *testing.T, actions ...chromedp.Action) {
	t.Helper()
	require.NoError(t, chromedp.Run(tab.ctx, actions...))
}

// await waits until a JavaScript condition is true.
func (tab *tab) await(t *testing.T, condition string) {
	t.Helper()
	tab.do(t, chromedp.Poll(condition, nil, chromedp.WithPollingTimeout(0)))
}

// evaluate returns the value of a JavaScript expression in the page.
func evaluate[T any](t *testing.T, tab *tab, expression string) (value T) {
	t.Helper()
	tab.do(t, chromedp.Evaluate(expression, &value))
	return value
}

// smallPage saves a page with only a few stories, because a browser is slow to load hundreds.
func smallPage(t *testing.T) (path string) {
	t.Helper()
	r, stories := madeUpRun(runSize{extraScenarios: 4, searchedFaults: 3})
	return savePage(t, r, stories)
}

// Window sizes, in pixels.
const (
	desktopWidth = 1280
	phoneWidth   = 390
	windowHeight = 844
)

// isLegible is a JavaScript function that scrolls to an element, and reports whether it is then on
// the screen and at least 5 pixels in size.
const isLegible = `(e => {
	if (!e || !e.checkVisibility()) return false;
	e.scrollIntoView({block: 'center', inline: 'center'});
	const box = e.getBoundingClientRect();
	return box.width >= 5 && box.height >= 5 &&
		box.right > 0 && box.left < innerWidth && box.bottom > 0 && box.top < innerHeight;
})`

// startsOnScreen is a JavaScript function that reports whether an element's top edge is visible
// without scrolling.
const startsOnScreen = `(e => {
	if (!e?.checkVisibility()) return false;
	const top = e.getBoundingClientRect().top;
	return top >= 0 && top < innerHeight;
})`

// smallestFontSize is a JavaScript function that returns the size in pixels of the smallest visible
// text inside an element, or 0 if there is none.
const smallestFontSize = `(root => {
	let least = 0;
	const walk = document.createTreeWalker(root, NodeFilter.SHOW_TEXT);
	while (walk.nextNode()) {
		const e = walk.currentNode.parentElement;
		if (!walk.currentNode.data.trim() || !e.checkVisibility()) continue;
		const size = parseFloat(getComputedStyle(e).fontSize);
		least = least ? Math.min(least, size) : size;
	}
	return least;
})`

func TestPageIsLegibleOnDesktopAndPhone(t *testing.T) {
	open := needBrowser(t)
	path := smallPage(t)
	// These CSS selectors sample the page from its opening down to the details of a timeline.
	parts := []string{
		".project code", ".opening li", ".n-table td + td", "#cost", "#sim .words", "#sim a.lock", ".run",
		"table.timeline", "table.timeline .bar.lease",
		"table.timeline .bands i.pause", "table.timeline .chip.damage",
	}

	for _, width := range []int64{desktopWidth, phoneWidth} {
		// The address opens one run's timeline, and the script unfolds the other sections.
		tab := open(path+"#live-gc-pause-single-no-guard", width, windowHeight)
		const unfold = `document.querySelectorAll('.world, .part, #n-sheet details').forEach(e => e.open = true)`
		tab.do(t, chromedp.Evaluate(unfold, nil))
		tab.await(t, `!!document.querySelector('#sim a.lock')`)

		tab.assertFits(t)
		for _, part := range parts {
			legible := evaluate[bool](t, tab, isLegible+`(document.querySelector('`+part+`'))`)
			assert.True(t, legible, "%s must be visible at %d px", part, width)
		}
		tab.assertNoErrorsOrRequests(t)
	}
}

func TestPageHasTheTableOnItsFirstScreen(t *testing.T) {
	open := needBrowser(t)
	r, stories := answeredRun()
	path := savePage(t, r, stories)

	screens := []struct {
		width, height int64
		mustFit       string // a CSS selector
	}{
		{width: 360, height: 740, mustFit: ".overview"},
		{width: phoneWidth, height: windowHeight, mustFit: ".overview"},
		{width: 1366, height: 768, mustFit: ".overview, .opening ol"}, // a laptop shows the advice beside the table
	}
	for _, screen := range screens {
		tab := open(path, screen.width, screen.height)

		bottoms := evaluate[[]float64](t, tab,
			`[...document.querySelectorAll('`+screen.mustFit+`')].map(e => e.getBoundingClientRect().bottom)`)
		require.NotEmpty(t, bottoms, "the page lacks %s", screen.mustFit)
		assert.LessOrEqual(t, slices.Max(bottoms), float64(screen.height), "bottom edge on %+v", screen)
		tab.assertFits(t)
	}
}

func TestPageUnfoldsRunsAndClaimsOnlyForTheirAddress(t *testing.T) {
	open := needBrowser(t)
	path := smallPage(t)

	// Without an anchor in the address, the runs and claims are not even in the document.
	folded := open(path, phoneWidth, windowHeight)
	count := evaluate[int](t, folded, `document.querySelectorAll('a.lock, .run, .counts, .claim').length`)
	assert.Zero(t, count, "elements of runs and claims on the folded page")

	// With an anchor, the page must unfold its target and scroll to it.
	anchors := []string{
		"live", "sim", "locks", "cost", "run", "five", // sections
		"live-gc-pause",                    // a scenario
		"live-clock-jump-redlock-no-guard", // a run
		"K3",                               // a claim
		"does-the-lock-alone-protect-data", // a question
	}
	for _, id := range anchors {
		tab := open(path+"#"+id, phoneWidth, windowHeight)

		shown := evaluate[bool](t, tab, startsOnScreen+`(document.querySelector(':target'))`)
		assert.True(t, shown, "#%s must be on the screen", id)
		tab.assertFits(t)
		tab.assertNoErrorsOrRequests(t)
	}
}

func TestPageWithManyLocksFitsItsWindow(t *testing.T) {
	open := needBrowser(t)
	path := savePage(t, comparisonRun(), nil)

	for _, width := range []int64{desktopWidth, phoneWidth} {
		tab := open(path, width, windowHeight)

		tab.assertFits(t)
		visible := evaluate[bool](t, tab, `document.querySelector('.findings table').checkVisibility()`)
		assert.True(t, visible, "the findings must be visible at %d px", width)
	}
}

func TestPageIsDarkOnlyOnAScreen(t *testing.T) {
	open := needBrowser(t)
	tab := open(savePage(t, Results{}, nil), phoneWidth, windowHeight)

	backgroundInDarkMode := func(media string) string {
		dark := []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: "dark"}}
		tab.do(t, &emulation.SetEmulatedMediaParams{Media: media, Features: dark})
		return evaluate[string](t, tab, `getComputedStyle(document.body).backgroundColor`)
	}

	onScreen, onPaper := backgroundInDarkMode("screen"), backgroundInDarkMode("print")

	const white = "rgb(255, 255, 255)"
	assert.NotEqual(t, white, onScreen)
	assert.Equal(t, white, onPaper)
}

func TestPageFitsPaper(t *testing.T) {
	open := needBrowser(t)
	const paper = 1031 // the printable width of A4 in landscape, in pixels of 1/96 inch
	tab := open(smallPage(t), paper, 700)

	tab.do(t, &emulation.SetEmulatedMediaParams{Media: "print"})
	tab.do(t, chromedp.Evaluate(`document.querySelector('#sim').scrollIntoView()`, nil))

	tab.assertFits(t)
}

// assertFits checks that the page is no wider than its window, and that its text is legible.
func (tab *tab) assertFits(t *testing.T) {
	t.Helper()
	pageWidth := evaluate[int64](t, tab, `document.documentElement.scrollWidth`)
	assert.LessOrEqual(t, pageWidth, tab.width, "width of the page")
	fontSize := evaluate[float64](t, tab, smallestFontSize+`(document.body)`)
	assert.GreaterOrEqual(t, fontSize, 10.0, "smallest font size at %d px", tab.width)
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

// A reader must be able to open a cell's run with the keyboard alone, even if JavaScript is disabled.
func TestPageCellOpensItsRun(t *testing.T) {
	open := needBrowser(t)
	path := smallPage(t)
	const story = `document.getElementById('live-clock-jump-redlock-no-guard')`

	for _, scripts := range []bool{true, false} {
		tab := open(path, desktopWidth, windowHeight)
		tab.do(t, &emulation.SetScriptExecutionDisabledParams{Value: !scripts})
		tab.do(t, chromedp.Reload())
		visible := evaluate[bool](t, tab, `!!`+story+`?.checkVisibility()`)
		require.False(t, visible, "the story must be folded at first")

		// Press Enter to unfold the scenarios, and then again on the cell's link.
		tab.do(t, chromedp.Focus(`.world:has(#live) > summary`, chromedp.ByQuery), chromedp.KeyEvent("\r"))
		tab.do(t, chromedp.Focus(`a.lock[href="#live-clock-jump-redlock-no-guard"]`, chromedp.ByQuery),
			chromedp.KeyEvent("\r"))
		tab.await(t, story+`?.querySelector('table.timeline').checkVisibility()`)

		top := evaluate[float64](t, tab, story+`.getBoundingClientRect().top`)
		assert.GreaterOrEqual(t, top, 0.0, "top of the story (scripts: %t)", scripts)
		assert.LessOrEqual(t, top, float64(windowHeight), "top of the story (scripts: %t)", scripts)
	}
}

// Scenario names and server replies end up in the page. If one were not escaped, it would add an
// image and a script, which would send a request and log an error.
func TestPageEscapesHostileNames(t *testing.T) {
	open := needBrowser(t)
	const hostile = `"><img src="http://127.0.0.1:1/x"><script>console.error(1)</script>'{{"` +
		"`</style></title>\x00\xff"
	live := Cell{
		World: Live, Scheme: hostile, Fault: hostile, Guard: hostile,
		Workload: hostile, Verdict: hostile, Expected: hostile, Replay: hostile,
	}
	simulated := live
	simulated.World, simulated.Verdict = Sim, chaos.Breaks
	r := Results{
		Meta:     Meta{Commit: hostile, Redis: hostile, Nodes: hostile},
		Run:      &Run{CPU: hostile, Command: hostile},
		Cells:    []Cell{live, simulated},
		Measures: []Measures{{Scheme: hostile}},
	}
	events := chaos.History{
		{Actor: hostile, Kind: chaos.Began, Fault: hostile, Text: hostile},
		{Actor: hostile, Kind: hostile},
	}
	stories := []Story{
		{Key: live.Key(), Source: hostile, About: hostile, Events: events},
		{Key: simulated.Key(), Source: hostile, About: hostile},
	}

	tab := open(savePage(t, r, stories), phoneWidth, windowHeight)
	tab.do(t, chromedp.Evaluate(`document.querySelectorAll('details').forEach(unfold)`, nil))

	tab.assertNoErrorsOrRequests(t)
	assert.Zero(t, evaluate[int](t, tab, `document.querySelectorAll('img').length`), "images")
	assert.Equal(t, 1, evaluate[int](t, tab, `document.scripts.length`), "the page must have only its own script")
	tab.assertFits(t)
}

// The other tests would pass vacuously if a tab recorded nothing.
func TestPageHelpersDetectErrorsAndRequests(t *testing.T) {
	open := needBrowser(t)
	path := filepath.Join(t.TempDir(), "bad.html")
	const page = `<script>console.error('no')</script><img src="http://127.0.0.1:1/x"><script>throw 1</script>`
	require.NoError(t, os.WriteFile(path, []byte(page), 0o600))

	tab := open(path, phoneWidth, windowHeight)

	tab.mu.Lock()
	defer tab.mu.Unlock()
	assert.GreaterOrEqual(t, len(tab.messages), 2, "want the error and the exception in %q", tab.messages)
	assert.Len(t, tab.requests, 2, "the page and its image")
}
