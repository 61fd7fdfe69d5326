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

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// A tab is a page in a browser, with what it complained of and what it asked for.
type tab struct {
	ctx   context.Context
	url   string
	width int64

	mu       sync.Mutex
	messages []string
	requests []string
}

// browser is the one Chromium of all tests. TestMain ends it.
var browser struct {
	once sync.Once
	ctx  context.Context
	err  error
	end  func() error
}

func TestMain(m *testing.M) {
	status := m.Run()
	if browser.end != nil {
		if err := browser.end(); err != nil {
			fmt.Fprintln(os.Stderr, "end the browser:", err)
			status = 1
		}
	}
	os.Exit(status)
}

func startBrowser(path string) {
	// Chromium calls its maker's services even with chromedp's defaults. The rule blocks every host, numeric ones too.
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.NoSandbox,
		chromedp.Flag("host-resolver-rules", "MAP * ^NOTFOUND"), chromedp.Flag("no-proxy-server", true),
		chromedp.Flag("disable-component-update", true))
	allocator, stop := chromedp.NewExecAllocator(context.Background(), options...)
	browser.ctx, _ = chromedp.NewContext(allocator)
	browser.err = chromedp.Run(browser.ctx)
	browser.end = func() error {
		defer stop()
		return chromedp.Cancel(browser.ctx)
	}
}

// needBrowser opens pages in a Chromium.
func needBrowser(t *testing.T) (open func(path string, width, height int64) *tab) {
	path := testenv.Browser(t)
	browser.once.Do(func() { startBrowser(path) })
	if browser.err != nil {
		t.Fatalf("start %s: %v", path, browser.err)
	}
	return func(path string, width, height int64) *tab {
		t.Helper()
		ctx, cancel := chromedp.NewContext(browser.ctx)
		t.Cleanup(cancel)
		tab := &tab{ctx: ctx, url: "file://" + path, width: width}
		chromedp.ListenTarget(ctx, tab.hear)
		tab.do(t, network.Enable(), runtime.Enable(), cdplog.Enable(), chromedp.EmulateViewport(width, height), chromedp.Navigate(tab.url))
		return tab
	}
}

func (tab *tab) hear(event any) {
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

func (tab *tab) do(t *testing.T, actions ...chromedp.Action) {
	t.Helper()
	must(t, chromedp.Run(tab.ctx, actions...))
}

// ask evaluates an expression in the page.
func evaluate[T any](t *testing.T, tab *tab, expression string) (value T) {
	t.Helper()
	tab.do(t, chromedp.Evaluate(expression, &value))
	return value
}

// smallPage makes a page with few stories. A browser takes long over hundreds, and shows them alike.
func smallPage(t *testing.T) (path string) {
	t.Helper()
	r, stories := madeUpRun(8, 3)
	return savePage(t, r, stories)
}

// smallest is the size in pixels of the smallest text that can be seen inside the element; 0 if there is none.
const smallest = `(root => {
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
	for _, width := range []int64{1280, 390} {
		tab := open(path+"#live-gc-pause-single-no-guard", width, 844)
		tab.do(t, chromedp.Evaluate(`document.querySelectorAll('.world, .part, #n-sheet details').forEach(e => e.open = true)`, nil))
		tab.do(t, chromedp.Poll(`!!document.querySelector('#sim a.lock')`, nil, chromedp.WithPollingTimeout(0)))
		tab.assertFits(t)
		for _, part := range []string{
			".project code", ".opening li", ".n-table td + td", "#cost", "#sim .words", "#sim a.lock", ".run",
			"table.timeline", "table.timeline .bar.lease", "table.timeline .bands i.pause", "table.timeline .chip.damage",
		} {
			visible := evaluate[bool](t, tab, fmt.Sprintf(`(e => {
				if (!e || !e.checkVisibility()) return false;
				e.scrollIntoView({block: 'center', inline: 'center'});
				const box = e.getBoundingClientRect();
				return box.width >= 5 && box.height >= 5 && box.right > 0 && box.left < innerWidth && box.bottom > 0 && box.top < innerHeight;
			})(document.querySelector('%s'))`, part))
			if !visible {
				t.Errorf("at %d px nobody sees %s", width, part)
			}
		}
		tab.assertNoErrorsOrRequests(t)
	}
}

func TestPageHasTheTableOnItsFirstScreen(t *testing.T) {
	open := needBrowser(t)
	r, stories := answeredRun()
	path := savePage(t, r, stories)
	for width, height := range map[int64]int64{360: 740, 390: 844, 1366: 768} {
		tab := open(path, width, height)
		last := ".overview"
		if width > height { // the sentences stand beside the table
			last = ".overview, .opening ol"
		}
		bottoms := evaluate[[]float64](t, tab, `[...document.querySelectorAll('`+last+`')].map(e => e.getBoundingClientRect().bottom)`)
		if len(bottoms) == 0 || slices.Max(bottoms) > float64(height) {
			t.Errorf("at %dx%d, %s end at y = %v", width, height, last, bottoms)
		}
		tab.assertFits(t)
	}
}

func TestPageUnfoldsRunsAndClaimsOnlyForTheirAddress(t *testing.T) {
	open := needBrowser(t)
	path := smallPage(t)
	if n := evaluate[int](t, open(path, 390, 844), `document.querySelectorAll('a.lock, .run, .counts, .claim').length`); n != 0 {
		t.Errorf("the closed page has %d elements of runs and claims", n)
	}
	for _, id := range []string{"live", "sim", "locks", "cost", "run", "five", "live-gc-pause", "live-clock-jump-redlock-no-guard", "K3", "does-the-lock-alone-protect-data"} {
		tab := open(path+"#"+id, 390, 844)
		shown := evaluate[bool](t, tab, `(e => !!e?.checkVisibility() && (y => y >= 0 && y < innerHeight)(e.getBoundingClientRect().top))(document.querySelector(':target'))`)
		if !shown {
			t.Errorf("#%s is not on the screen", id)
		}
		tab.assertFits(t)
		tab.assertNoErrorsOrRequests(t)
	}
}

func TestPageOfManyLocksFitsItsWindow(t *testing.T) {
	open := needBrowser(t)
	path := savePage(t, comparisonRun(), nil)
	for _, width := range []int64{1280, 390} {
		tab := open(path, width, 844)
		tab.assertFits(t)
		if !evaluate[bool](t, tab, `document.querySelector('.findings table').checkVisibility()`) {
			t.Errorf("at %d px the page does not show what broke each lock", width)
		}
	}
}

func TestPageIsDarkOnlyOnAScreen(t *testing.T) {
	open := needBrowser(t)
	tab := open(savePage(t, Results{}, nil), 390, 844)
	for media, white := range map[string]bool{"screen": false, "print": true} {
		tab.do(t, &emulation.SetEmulatedMediaParams{
			Media: media, Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: "dark"}}})
		if color := evaluate[string](t, tab, `getComputedStyle(document.body).backgroundColor`); (color == "rgb(255, 255, 255)") != white {
			t.Errorf("%s: the background is %s", media, color)
		}
	}
}

func TestPageFitsPaper(t *testing.T) {
	open := needBrowser(t)
	const paper = 1031 // what is between the margins of A4 across, in pixels of 1/96 inch
	tab := open(smallPage(t), paper, 700)
	tab.do(t, &emulation.SetEmulatedMediaParams{Media: "print"})
	tab.do(t, chromedp.Evaluate(`document.querySelector('#sim').scrollIntoView()`, nil))
	tab.assertFits(t)
}

// fits requires that the page is not wider than its window, and that its text is legible.
func (tab *tab) assertFits(t *testing.T) {
	t.Helper()
	wide, least := evaluate[int64](t, tab, `document.documentElement.scrollWidth`), evaluate[float64](t, tab, smallest+`(document.body)`)
	if wide > tab.width || least < 10 {
		t.Errorf("at %d px the page is %d px wide, and has text of %v px", tab.width, wide, least)
	}
}

// silent requires that the page has complained of nothing, and asked for nothing but itself.
func (tab *tab) assertNoErrorsOrRequests(t *testing.T) {
	t.Helper()
	tab.mu.Lock()
	defer tab.mu.Unlock()
	if len(tab.messages) > 0 {
		t.Errorf("at %d px the console says %q", tab.width, tab.messages)
	}
	for _, request := range tab.requests {
		if !strings.HasPrefix(tab.url, request) && !strings.HasPrefix(request, "data:") && !strings.HasPrefix(request, "blob:") {
			t.Errorf("at %d px it asked for %q", tab.width, request)
		}
	}
	if len(tab.requests) == 0 {
		t.Error("not even the request for the page was seen")
	}
}

// The keyboard is enough, and JavaScript is not needed.
func TestPageCellOpensItsRun(t *testing.T) {
	open := needBrowser(t)
	path := smallPage(t)
	const story = `document.getElementById('live-clock-jump-redlock-no-guard')`
	for _, scripts := range []bool{true, false} {
		tab := open(path, 1280, 844)
		tab.do(t, &emulation.SetScriptExecutionDisabledParams{Value: !scripts})
		tab.do(t, chromedp.Reload())
		if evaluate[bool](t, tab, `!!`+story+`?.checkVisibility()`) {
			t.Fatal("the story is open already")
		}
		tab.do(t, chromedp.Focus(`.world:has(#live) > summary`, chromedp.ByQuery), chromedp.KeyEvent("\r"))
		tab.do(t, chromedp.Focus(`a.lock[href="#live-clock-jump-redlock-no-guard"]`, chromedp.ByQuery), chromedp.KeyEvent("\r"))
		tab.do(t, chromedp.Poll(story+`?.querySelector('table.timeline').checkVisibility()`, nil, chromedp.WithPollingTimeout(0)))
		if top := evaluate[float64](t, tab, story+`.getBoundingClientRect().top`); top < 0 || top > 844 {
			t.Errorf("the story is open, and %v px away (scripts: %v)", top, scripts)
		}
	}
}

// What a scenario is called, and what a server answers, ends up in the page.
func TestPageEscapesHostileNames(t *testing.T) {
	open := needBrowser(t)
	const hostile = `"><img src="http://127.0.0.1:1/x"><script>console.error(1)</script>'{{"` + "`</style></title>\x00\xff"
	c := Cell{World: "live", Scheme: hostile, Fault: hostile, Guard: hostile, Workload: hostile, Verdict: hostile, Expected: hostile, Replay: hostile}
	d := c
	d.World, d.Verdict = "sim", chaos.Breaks
	r := Results{Meta: Meta{Commit: hostile, Redis: hostile, Nodes: hostile}, Run: &Run{hostile, hostile}, Cells: []Cell{c, d},
		Measures: []Measures{{Scheme: hostile}}}
	story := Story{c.Key(), hostile, hostile, chaos.History{{Actor: hostile, Kind: chaos.Began, Fault: hostile, Text: hostile}, {Actor: hostile, Kind: hostile}}, ""}
	other := story
	other.Key, other.Events = d.Key(), nil
	tab := open(savePage(t, r, []Story{story, other}), 390, 844)
	tab.do(t, chromedp.Evaluate(`document.querySelectorAll('details').forEach(unfold)`, nil))
	tab.assertNoErrorsOrRequests(t)
	if n := evaluate[int](t, tab, `document.querySelectorAll('img').length + document.scripts.length`); n != 1 {
		t.Errorf("the page has %d images and scripts, and should have its own script alone", n)
	}
	tab.assertFits(t)
}

// What the other tests rely on: that a page which complains, or asks for more than itself, is heard.
func TestPageHelpersDetectErrorsAndRequests(t *testing.T) {
	open := needBrowser(t)
	path := filepath.Join(t.TempDir(), "bad.html")
	must(t, os.WriteFile(path, []byte(`<script>console.error('no')</script><img src="http://127.0.0.1:1/x"><script>throw 1</script>`), 0o600))
	tab := open(path, 390, 844)
	tab.mu.Lock()
	defer tab.mu.Unlock()
	if len(tab.messages) < 2 || len(tab.requests) != 2 {
		t.Errorf("heard %q and %q", tab.messages, tab.requests)
	}
}
