package browser

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/overview"
	"github.com/quorumlock/quorumlock/chaos/internal/play"
	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/chaos/internal/report/internal/histories"
	"github.com/quorumlock/quorumlock/chaos/internal/report/internal/runs"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// The playground lets a reader edit a run's faults and replay it in the browser. It shows the run's
// plan in single quotes, as part of a command. For example, "redlock any no-guard counter 3x1x300ms
// 138 waits" has three clients that work once each for 300 ms, with seed 138. The faults follow as
// CLIENT@WHEN:FAULT,ARGUMENTS, where "cut" is a partition, and "amnesia" is a restart without data.

// More window sizes, in pixels.
const (
	laptopWidth      = 1440
	smallPhoneWidth  = 360
	mediumPhoneWidth = 375
	phoneHeight      = 740
	tallWindowHeight = 1400
)

// Selectors of the playground's elements.
const (
	pauseHandle   = ".p-grip"    // the end of the pause, which the reader can drag
	fixButton     = "#p-mend"    // turns on fencing after a break
	ownPlanButton = "#p-own"     // switches from a scenario to a plan with one pause
	faultNote     = "#p-missing" // says which faults were moved or dropped
)

func TestPageBreaksTheLockWhenAPauseIsPulledPastTheLease(t *testing.T) {
	tests := []struct {
		name  string
		width int64
		drag  dragFunc
	}{
		{name: "mouse on a desktop", width: desktopWidth, drag: player.dragMouse},
		{name: "finger on a phone", width: phoneWidth, drag: player.dragFinger},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			p := openPlayground(t, tt.width, report.SavePlayground)
			p.awaitText("outcome", "holds")
			p.awaitText("hint", "Stretch the pause")
			p.assertFits(t)

			p.scrollTo(t, "#p-main")
			p.stretchPausePastLease(tt.drag)
			p.awaitText("verdict", "an update was lost")

			// Turning on fencing fixes it, and the setting survives a reload.
			p.press(fixButton, kb.Enter)
			p.awaitText("outcome", "holds")

			p.do(t, chromedp.Reload())
			p.awaitText("events", "token: 1 is smaller than 2")

			// Drop a new fault on master D, and then move it to master B. X sets only the fault's time.
			tt.drag(p, p.center(`[name="empty restart"]`), point{X: 200, Y: p.laneOf('D')})
			p.awaitText("command", "ms:restart-empty,D")

			tt.drag(p, p.center(".p-selected"), point{X: 220, Y: p.laneOf('B')})
			p.awaitText("command", "ms:restart-empty,B")
			p.assertMatchesReplay()
		})
	}
}

func TestPageNeedsNoScrollingOnALaptopAndIsTouchableOnAPhone(t *testing.T) {
	tests := []struct {
		name        string
		save        pageSaver
		mainElement string // must be visible without scrolling
	}{
		{name: "playground alone", save: report.SavePlayground, mainElement: pauseHandle},
		{name: "full report", save: saveAnswered, mainElement: ".overview"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			p := openPlayground(t, laptopWidth, tt.save)

			bottom := p.bottomOnPage(tt.mainElement)
			assert.LessOrEqual(t, bottom, 800.0, "%s must fit in a browser on a screen of 1440x900", tt.mainElement)
			project := p.renderedText(".project")
			assert.Contains(t, project, "quorumlock is")
			assert.Contains(t, project, "go get github.com/")
			assert.Contains(t, project, "go install github.com/")

			p.do(t, chromedp.EmulateViewport(phoneWidth, windowHeight), chromedp.Reload())
			assert.True(t, p.isTouchable(pauseHandle), "on a phone, the handle needs a touch target of 44 px")
		})
	}
}

func TestPageReplaysEachOverviewCell(t *testing.T) {
	p := openPlayground(t, smallPhoneWidth, saveAnswered)
	p.do(t, chromedp.EmulateViewport(smallPhoneWidth, phoneHeight))

	for i, row := range overview.Rows() {
		for j, column := range columnsOf(row) {
			p.clickCell(i, j)
			p.awaitScenario(row.Scenario, column, column.Guard)
		}
		p.assertFits(t)
	}
}

func TestPageShowsTheWholeReplayOnAPhone(t *testing.T) {
	p := openPlayground(t, mediumPhoneWidth, saveAnswered)
	p.do(t, chromedp.EmulateViewport(mediumPhoneWidth, phoneHeight))

	for i, row := range overview.Rows() {
		for j, column := range columnsOf(row) {
			p.clickCell(i, j)
			p.awaitScenario(row.Scenario, column, column.Guard)

			assert.Empty(t, p.clippedParts(), "%s, %s", row.Scenario, column.Label())
		}
	}
}

func TestPageDistinguishesALostMajorityFromAnExpiredLease(t *testing.T) {
	p := openPlayground(t, desktopWidth, report.SavePlayground)

	// Consecutive steps expect different labels, so that none can pass on the previous picture.
	steps := []struct{ scenario, lock, wantPattern string }{
		{scenario: "clock-jump", lock: "redlock", wantPattern: "majority"},
		{scenario: "gc-pause", lock: "redlock", wantPattern: "expires"},
		{scenario: "crash-no-persistence", lock: "redlock", wantPattern: "majority"},
		{scenario: "delayed-write", lock: "redlock", wantPattern: "expires"},
		{scenario: "clock-jump", lock: "redlock-one", wantPattern: "its key|key lost"},
	}
	for _, step := range steps {
		address := fmt.Sprintf("#play=%s,%s,no-guard", step.scenario, step.lock)
		p.goTo(address)

		testenv.Eventually(t, address+" has the label "+step.wantPattern, func() bool {
			label := p.textIfPresent(".p-lease + text")
			return regexp.MustCompile(step.wantPattern).MatchString(label)
		})
	}
}

func TestPageKeepsTheServersAndTheGuardUntilTheReaderChangesThem(t *testing.T) {
	p := openPlayground(t, desktopWidth, report.SavePlayground)
	oneRedis, redlock := overview.Columns()[0], overview.Columns()[1]

	const firstScenarioButton, oneRedisButton = "#p-article button", "#p-switch button"
	p.clickWithoutWaiting(firstScenarioButton, oneRedisButton)
	p.awaitScenario("gc-pause", oneRedis, chaos.NoGuard)

	p.click(fixButton)
	p.awaitScenario("gc-pause", oneRedis, chaos.GuardReadsWrites)

	for _, row := range overview.Rows() {
		p.click(fmt.Sprintf("#p-article [value=%s]", row.Scenario))
		p.awaitScenario(row.Scenario, oneRedis, chaos.GuardReadsWrites)
	}

	p.choose("guard", "cas")
	p.awaitScenario(overview.ServerDown, oneRedis, chaos.GuardCAS) // the last row is still selected

	p.click(ownPlanButton)
	p.awaitText("command", "'redlock-one any cas ")
	p.awaitText("hint", "Stretch the pause")

	p.choose("start", "clock-jump")
	p.awaitScenario("clock-jump", oneRedis, chaos.GuardCAS)

	p.click("#p-switch [value=redlock]")
	p.awaitScenario("clock-jump", redlock, chaos.GuardCAS)
}

func TestPageAnimatesAStoryUnlessMotionIsReduced(t *testing.T) {
	p := openPlayground(t, desktopWidth, report.SavePlayground)

	p.preferMotion("reduce")
	p.click(ownPlanButton)
	p.awaitText("hint", "Stretch the pause")
	p.recordCaptions()
	p.click("#p-article [value=gc-pause]")
	p.awaitText("verdict", "an update was lost")
	assert.NotContains(t, p.captions(), "gets the lock", "the page must skip to the end of the story")

	p.preferMotion("no-preference")
	p.click(ownPlanButton)
	p.awaitText("hint", "Stretch the pause")
	p.recordCaptions()
	p.click("#p-article [value=gc-pause]")
	p.awaitText("verdict", "an update was lost")
	assert.Contains(t, p.captions(), "gets the lock")
	leaseRunsOut := regexp.MustCompile(`gets the lock.*s left.*Client 1 is paused.*Client 1's lease expires.*no lease`)
	testenv.Eventually(t, "the lease runs out", func() bool { return leaseRunsOut.MatchString(p.captions()) })
}

// If the reader removes masters or clients, their faults no longer fit. The page must move or drop
// those faults, and say so in a note.
func TestPageNeverDropsAFaultSilently(t *testing.T) {
	p := openPlayground(t, desktopWidth, report.SavePlayground)
	const (
		clockJumpOnC  = "1@40ms:clock,C,400ms"
		partition     = "1@1:cut,D 1@1:cut,E 2@1:cut,A 2@1:cut,B" // clients 1 and 2 share only master C
		client3Pauses = "3@500ms:pause,10ms"
		faults        = clockJumpOnC + " " + partition + " " + client3Pauses
	)
	p.goTo(play.PlanAddress("redlock any no-guard counter 3x1x300ms 138 waits " + faults))
	p.awaitText("command", faults+"'")

	p.choose("scheme", "single")
	p.awaitText("command", "waits 1@40ms:clock,A,400ms 3@500ms")
	assert.Contains(t, p.text(faultNote), "master C now happens to master A. The partition was dropped")

	p.choose("guard", "writes")
	p.awaitText("command", "writes counter 3x1x300ms 138 waits 1@40ms:clock,A,400ms 3@500ms")
	assert.Contains(t, p.text(faultNote), "The partition was dropped")

	p.choose("scheme", "redlock")
	p.awaitText("command", faults+"'")
	assert.Empty(t, p.text(faultNote), "all faults have returned")

	p.choose("masters", "3")
	p.awaitText("command", "1@40ms:clock,B,400ms 1@1:cut,C 2@1:cut,A 3@500ms")
	assert.Contains(t, p.text(faultNote), "The partition is smaller")

	p.choose("clients", "2")
	p.awaitText("command", "2@1:cut,A 2@500ms:pause")
	assert.Contains(t, p.text(faultNote), "Client 3's faults now belong to client 2")

	// A fault of a master that the lock does not use is reported, and kept.
	p.goTo(play.PlanAddress("single any no-guard counter 2x1x300ms 138 1@40ms:amnesia,C"))
	p.awaitText("missing", "does not use master C")
	p.choose("guard", "cas")
	p.awaitText("command", "cas counter 2x1x300ms 138 1@40ms:amnesia,C")

	// A scripted scenario also reports what it leaves out.
	p.goTo("#play=clock-jump,redlock/3,no-guard")
	p.awaitText("command", "SCHEME=redlock/3")
	p.choose("guard", "cas")
	p.awaitText("command", "SCHEME=redlock/3 GUARD=cas")
	p.choose("scheme", "single")
	p.awaitText("missing", "no partition")
	p.choose("guard", "no-guard")
	p.awaitText("outcome", "breaks")
}

func TestPageWorksWithOnlyAKeyboard(t *testing.T) {
	p := openPlayground(t, desktopWidth, report.SavePlayground)

	// Stretch the pause.
	const fromMS, toMS, stepMS = 180, 420, 20
	p.press(".p-fault", strings.Repeat(kb.ArrowRight, (toMS-fromMS)/stepMS), chromedp.KeyModifiers(kb.ModifierShift))
	p.awaitText("command", fmt.Sprintf("1@write:pause,%dms", toMS))
	p.awaitText("outcome", "breaks")

	// Step through the events.
	p.press("#p-scroll", strings.Repeat(kb.ArrowRight, 3)+kb.ArrowLeft)
	p.awaitText("now", "Client 1 gets the lock from masters")
	p.awaitText("names", "held by 1")

	// Delete the pause, and change the settings.
	p.press(".p-fault", kb.Delete)
	p.click("#p-more summary")
	p.press("#p-masters", "3")
	p.press("#p-clients", "3")
	p.awaitText("command", "'redlock/3 any no-guard counter 3x1x80ms 138 waits'")

	// Add a fault, and move it to master B.
	p.press(`[name="lost packets"]`, kb.Enter+kb.ArrowDown+kb.ArrowRight)
	p.awaitText("command", "ms:drop,B,300ms'")
	p.assertMatchesReplay()
}

func TestPageSearchesUntilItFindsABreakOrIsStopped(t *testing.T) {
	p := openPlayground(t, desktopWidth, report.SavePlayground)

	p.press("#p-search", kb.Enter)
	p.awaitText("found", "1 fault, the fewest")
	p.awaitText("outcome", "breaks")
	p.assertMatchesReplay()

	p.press("#p-guard", "v")                        // selects "versions (cas)", with which the search finds no break
	p.clickWithoutWaiting("#p-search", "#p-search") // start and stop
	p.awaitText("found", "Stopped. No failure in 0 random schedules")
}

func TestPageExplainsABadAddress(t *testing.T) {
	p := openPlayground(t, phoneWidth, report.SavePlayground)

	steps := []struct{ address, wantError string }{
		{address: "#plan=<img src=x>", wantError: "<img src=x>"}, // as text, not as an image
		{address: "#plan=" + strings.Repeat("x", 100_000), wantError: "longer than"},
		{address: "#play=gc-pause,etcd,no-guard", wantError: "only the built-in locks"},
	}
	for _, step := range steps {
		p.goTo(step.address)

		p.awaitText("error", step.wantError)
		p.assertFits(t)
	}
}

func TestPageOpensEachKindOfCellInThePlayground(t *testing.T) {
	onPostgres := report.Cell{
		World: report.Live, Fault: "gc-pause/postgres", Scheme: "redlock", Guard: chaos.GuardReadsWrites,
		Verdict: chaos.Holds,
	}
	semaphore := report.Cell{
		World: report.Live, Fault: "fourth-holder", Scheme: "majority-semaphore", Guard: chaos.NoGuard, Verdict: chaos.Breaks,
	}
	searchThatHeld := report.Cell{
		World: report.Sim, Fault: "master-hang", Scheme: "redlock-shared", Guard: chaos.NoGuard, Verdict: chaos.Holds,
	}
	searchThatBroke := report.Cell{
		World: report.Sim, Fault: "client-pause", Scheme: "redlock", Guard: chaos.NoGuard,
		Verdict: chaos.Breaks, Plan: "redlock client-pause no-guard append 2x1 59 1@7:pause,519ms",
	}
	cells := []report.Cell{onPostgres, semaphore, searchThatHeld, searchThatBroke}
	external := report.Cell{
		World: report.Live, Fault: "gc-pause", Scheme: "etcd", Guard: chaos.NoGuard, Verdict: chaos.Breaks,
	}
	stories := []report.Story{
		{Key: onPostgres.Key(), Events: histories.FencedPause()},
		{Key: searchThatBroke.Key(), Events: histories.UnfencedPause()},
	}
	p := openPlayground(t, desktopWidth, reportSaver(report.Results{Cells: append(cells, external)}, stories))

	for _, c := range cells {
		link := fmt.Sprintf(`a.lock[aria-label^="%s, %s"]`, c.Fault, c.Scheme)
		p.unfoldResults()
		p.awaitVisible(link, c.Scheme)

		p.press(link, kb.Enter)

		p.assertMatchesReplay()
		p.awaitText("outcome", string(c.Verdict))
		p.awaitText("cell", "recorded")
	}

	// The playground links back to the record of the last cell, which has a story.
	p.press("#p-cell", kb.Enter)
	testenv.Eventually(t, "the record has its faults", func() bool { return p.count(t, ":target li") > 0 })

	// The record of an external lock explains why it has no replay.
	p.goTo("#live-gc-pause-etcd-no-guard")
	p.awaitVisible("#live-gc-pause-etcd-no-guard", "cannot run this lock")
}

func TestPageWithThePlaygroundIsBelowTenMegabytes(t *testing.T) {
	engine := buildEngine(t)
	r, stories := runs.Largest()
	path := filepath.Join(t.TempDir(), "report.html")

	require.NoError(t, report.SaveHTML(path, r, stories, engine))

	page, err := os.ReadFile(path)
	require.NoError(t, err)
	assert.Less(t, len(page), 10_000_000)
	hasNotice := bytes.Contains(page, []byte("The Go Authors")) // the page is too large to print
	assert.True(t, hasNotice, "the page embeds Go's runtime, so it needs Go's copyright notice")
}

func TestPageWithoutThePlaygroundHasNoLinkToIt(t *testing.T) {
	page, err := os.ReadFile(smallPage(t))
	require.NoError(t, err)

	assert.NotContains(t, string(page), `href="#pla`) // matches #play and #plan
}

// saveAnswered saves the report of runs.Answered with a playground.
func saveAnswered(path string, e *play.Engine) error {
	r, stories := runs.Answered()
	return report.SaveHTML(path, r, stories, e)
}

// columnsOf returns the columns in which the page shows a row.
func columnsOf(row overview.Row) []overview.Column {
	if row.Scenario == overview.ServerDown {
		return overview.Columns()[:2] // those without fencing
	}
	return overview.Columns()
}

func TestPageAddsAFaultWhereItIsDroppedOrSaysWhyNot(t *testing.T) {
	p := openPlayground(t, desktopWidth, report.SavePlayground)
	lanes := map[string]int{"master C": 3, "client 2": 7, "database": 8}

	for _, fault := range p.evaluate[[]string](t, mapOver("#p-palette button", `e => e.name`)) {
		for lane, position := range lanes {
			p.open(ownFaults("no-guard", "1@write:pause,10ms"))
			target := p.center(fmt.Sprintf("#p-names > :nth-child(%d)", position))

			p.dragMouse(p.center(fmt.Sprintf("#p-palette [name=%q]", fault)), point{X: target.X + 200, Y: target.Y})

			p.awaitText("hint", " ")
			added := p.evaluate[[]string](t, mapOver(".p-fault", `e => e.title.split(':')[0]`))[1:]
			needsMaster := fault == "lost packets" || fault == "empty restart" || fault == "old backup"
			if lane == "database" || needsMaster && lane == "client 2" {
				assert.Empty(t, added, "%s on %s", fault, lane)
				assert.Contains(t, p.text("#p-hint"), "was not added, because", "%s on %s", fault, lane)
			} else {
				assert.Equal(t, []string{lane}, added, fault)
			}
		}
	}
}

// After the failover, a plan's master A is the server in lane A2.
func TestPageSaysThatAFaultCanHitOnlyTheCurrentMaster(t *testing.T) {
	const failover = "redlock-one any no-guard counter 2x1x300ms 1 down-after=500ms 1@50ms:isolate,A,9s 1@60ms:hang,A,10ms"
	p := openPlayground(t, desktopWidth, report.SavePlayground)
	p.open(play.PlanAddress(failover))
	hang := p.center(".p-fault:nth-child(2)")

	p.dragMouse(p.center("#p-palette [name=pause]"), point{X: hang.X, Y: p.center("#p-names > :nth-child(2)").Y})

	p.awaitText("hint", "at that time the Sentinels' master is A.")

	hang = p.center(".p-fault:nth-child(2)")
	hang.X -= 10 // away from the grip
	picture := p.boxOf(t, "#p-picture")

	p.dragMouse(hang, point{X: picture.Left + picture.Width - 20, Y: hang.Y})

	p.awaitText("hint", " ") // any hint, once the run has finished
	moved := p.evaluate[[]string](t, mapOver(".p-fault", `e => e.title`))[1]
	assert.Contains(t, moved, "master A2", "a fault that is dragged along its lane follows the failover")
}

func TestPageAdvisesStretchingThePauseOnlyWhileItPrecedesTheWrite(t *testing.T) {
	p := openPlayground(t, desktopWidth, report.SavePlayground)
	p.awaitText("hint", "Stretch the pause")
	pause := p.center(".p-fault")

	p.dragMouse(pause, point{X: pause.X + 50, Y: pause.Y})

	p.awaitText("hint", "Drag it there")
}

func TestPageStretchesADelayFromWhereItIsDrawn(t *testing.T) {
	p := openPlayground(t, desktopWidth, report.SavePlayground)
	p.open(ownFaults("no-guard", "1@40ms:late-write,200ms"))
	grip := p.center(".p-grip")

	p.dragMouse(grip, point{X: grip.X + p.boxOf(t, ".p-fault").Width/4, Y: grip.Y})

	p.awaitText("command", "1@40ms:late-write,250ms")
}
