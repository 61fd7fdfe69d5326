package browser

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/overview"
	"github.com/quorumlock/quorumlock/chaos/internal/play"
	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/chaos/internal/report/internal/histories"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// The playground's picture must explain a run without the sentences around it.

// pictureLabels selects every label in the picture.
const pictureLabels = "#p-picture text:not(.p-lost), .p-fault span"

// ownFaults returns the address of a plan in which two clients work once each, for 300 ms.
func ownFaults(guard, faults string) string {
	return play.PlanAddress(fmt.Sprintf("redlock any %s counter 2x1x300ms 138 waits %s", guard, faults))
}

const shareOnlyMasterC = " 1@1:cut,D 1@1:cut,E 2@1:cut,A 2@1:cut,B"

// decidedRuns lists runs with the labels that explain them, and with labels that would be wrong.
var decidedRuns = []struct {
	name, address string
	want, not     []string
}{
	{
		name: "a pause", address: "#play=gc-pause,redlock,no-guard",
		want: []string{"is paused", "client 1's lease expires", "overwrites client 2's write"},
	},
	{
		name: "a pause with fencing", address: "#play=gc-pause,redlock,reads+writes",
		want: []string{"token 1 is smaller than 2"},
	},
	{
		name: "a pause with optimistic locking", address: "#play=gc-pause,redlock,cas",
		want: []string{"the value has changed"}, not: []string{"smaller"},
	},
	{
		name: "a late write", address: "#play=delayed-write,redlock,no-guard",
		want: []string{"sends write 1", "so it cannot extend its lease"},
	},
	{
		name: "a pause while acquiring", address: "#play=pause-in-acquire,redlock,no-guard",
		want: []string{"client 1's keys expire", "refuses the late grant"}, not: []string{"would expire"},
	},
	{
		name: "a pause while acquiring a plain SET NX lock", address: "#play=pause-in-acquire,single,no-guard",
		want: []string{"client 1's key expires", "accepts the grant"}, not: []string{"refuses"},
	},
	{
		name: "a clock jump", address: "#play=clock-jump,redlock,no-guard",
		want: []string{"partitioned from D, E", "its clock jumps 8 s ahead", "client 1's key expires early"},
	},
	{
		name: "data loss", address: "#play=crash-no-persistence,redlock-one,no-guard",
		want: []string{"restarts empty", "client 1's key is lost"},
	},
	{
		name: "a restart without data loss", address: "#play=crash-aof,redlock,no-guard",
		want: []string{"restarts with its data"}, not: []string{"empty", "is lost"},
	},
	{
		name: "a wrong clock, then data loss", address: "#play=failover-after-wrong-clock,redlock,reads+writes",
		want: []string{"clock 400 s ahead", "fails over", "key and token are lost", "token 2 again", "another holder has used token 2"},
	},
	{
		name: "a bare token", address: "#play=bare-token,redlock,reads+writes",
		want: []string{"token 2 again", "an equal token"}, not: []string{"another holder"},
	},
	{
		name: "an outage", address: "#play=server-down,redlock-one,no-guard",
		want: []string{"is down", "does not get the lock"},
	},
	{
		name: "a Sentinel failover", address: "#play=sentinel-failover,redlock-one,no-guard",
		want: []string{"is down", "fails over", "key and token are lost"}, not: []string{"expires"},
	},
	{
		name: "an isolated master", address: "#play=sentinel-cut-off,redlock-one,no-guard",
		want: []string{"a replica of A becomes master"}, not: []string{"is lost", "are lost"},
	},
	{
		name: "an early release", address: "#play=commit-after-release,redlock,no-guard",
		want: []string{"client 1 releases the lock"}, not: []string{"expire"},
	},
	{
		name: "a late release", address: "#play=split-release,blind-del,no-guard",
		want: []string{"client 1 deletes client 2's key"},
	},
	{
		name: "a late extension", address: "#play=late-extend,blind-del,no-guard",
		want: []string{"extends a lock that it has lost"}, not: []string{"grant"},
	},
	{
		name: "the reader's crash", address: ownFaults("no-guard", "1@50ms:crash"),
		want: []string{"client 1's lease expires"}, not: []string{"would"},
	},
	{
		name: "the reader's late write", address: ownFaults("writes", "1@write:late-write,600ms"),
		want: []string{"sends write 1", "token 1 is smaller than 2"},
	},
	{name: "a delay before the write", address: ownFaults("no-guard", "1@40ms:late-write,200ms"), want: []string{"write delayed"}},
	{name: "a delay after the write", address: ownFaults("no-guard", "1@500ms:late-write,200ms"), want: []string{"did not happen"}},
	{name: "a master returns with its key", address: ownFaults("no-guard", "1@40ms:reboot,C,100ms"), want: []string{"down"}},
	{name: "a master misses the release", address: ownFaults("no-guard", "1@40ms:kill,C,500ms"), want: []string{"down"}},
	{name: "no lock", address: play.PlanAddress("no-lock any no-guard counter 2x1x300ms 138"), not: []string{"the lock"}},
	{
		name: "the reader's pause while acquiring", address: ownFaults("no-guard", "1@2:pause,500ms"),
		want: []string{"client 1's keys expire", "refuses the late grant"},
	},
	{
		name: "the reader's clock jump", address: ownFaults("no-guard", "1@40ms:clock,C,250ms"+shareOnlyMasterC),
		want: []string{"client 1's key expires early", "client 1 loses its majority"},
	},
	{
		name: "the reader's empty restart", address: ownFaults("no-guard", "1@40ms:amnesia,C"+shareOnlyMasterC),
		want: []string{"restarts empty", "client 1's key is lost"},
	},
}

func TestPageDrawsWhatDecidesARunWithoutReadingItsText(t *testing.T) {
	p := openPlayground(t, desktopWidth, report.SavePlayground)
	p.preferMotion("reduce")
	p.run(`window.parse = JSON.parse, JSON.parse = (json) => parse(json, (key, value) => key === 'text' ? '' : value)`)

	for _, run := range decidedRuns {
		p.open(run.address)

		labels := fmt.Sprint(p.evaluate[[]string](t, mapOver(pictureLabels, `e => e.textContent`)))
		for _, text := range run.want {
			assert.Contains(t, labels, text, run.name)
		}
		for _, text := range run.not {
			assert.NotContains(t, labels, text, run.name)
		}
	}
}

func TestPageDrawsALateWriteFromWithinTheLease(t *testing.T) {
	p := openPlayground(t, desktopWidth, report.SavePlayground)

	for _, address := range []string{"#play=delayed-write,redlock,no-guard", ownFaults("no-guard", "1@write:late-write,600ms")} {
		p.open(address)

		arrow, expiry := p.boxOf(t, ".p-late line"), p.center(".p-lease").X
		assert.Less(t, arrow.Left, expiry, "the write must leave before the lease expires: %s", address)
		assert.Greater(t, arrow.Left+arrow.Width, expiry, "the write must arrive after the lease expires: %s", address)
	}
}

func TestPageDrawsAPartitionForAsLongAsItLasts(t *testing.T) {
	p := openPlayground(t, desktopWidth, report.SavePlayground)

	for _, address := range []string{"#play=clock-jump,redlock,no-guard", ownFaults("no-guard", "1@40ms:amnesia,C"+shareOnlyMasterC)} {
		p.open(address)

		partition := p.boxOf(t, `.p-fault[title*=partitioned]`)
		assert.Greater(t, partition.Left+partition.Width, p.center(".p-damage").X, address)
	}
}

func TestPageDrawsEveryRunLegiblyAndAsItHappened(t *testing.T) {
	addresses := picturedRuns(t)
	for _, row := range overview.Rows() {
		for _, column := range overview.Columns() {
			addresses = append(addresses, fmt.Sprintf("#play=%s,%s,%s", row.Scenario, column.Scheme, column.Guard))
		}
	}
	for _, run := range decidedRuns {
		addresses = append(addresses, run.address)
	}
	runs := map[string]*play.Run{}
	for _, address := range addresses {
		run, err := play.Open(address)
		require.NoError(t, err)
		runs[address] = run
	}
	p := openPlayground(t, desktopWidth, saveMeasurablePlayground)

	for _, width := range []int64{desktopWidth, smallPhoneWidth} {
		p.do(t, chromedp.EmulateViewport(width, tallWindowHeight))
		for _, address := range slices.Sorted(maps.Keys(runs)) {
			drawn := p.draw(address)

			t.Run(fmt.Sprintf("%s at %d px", address, width), func(t *testing.T) {
				assert.Empty(t, drawn.Covered, "labels that cover each other")
				assert.Empty(t, drawn.Outside, "labels outside the picture")
				assert.Empty(t, drawn.Distant, "labels far from their events")
				drawn.assertAgreesWith(t, runs[address])
			})
		}
	}
}

// open shows the run at an address, and waits until it is drawn.
func (p player) open(address string) {
	p.Helper()
	want, err := play.Open(address)
	require.NoError(p.T, err)

	p.run(callOn("#p-story", `e => e.textContent = ''`)) // two runs may have the same story
	p.goTo("")
	p.goTo(address)
	p.awaitText("story", want.Story)
}

// picturedRuns returns the addresses of the scenarios, and of plans that contain every kind of fault.
func picturedRuns(t *testing.T) []string {
	t.Helper()
	addresses := histories.ScenarioAddresses()

	// A plan from each search covers any fault that is added later.
	scheme, err := schemes.ByName("redlock")
	require.NoError(t, err)
	for _, fault := range sim.Faults() {
		addresses = append(addresses, play.SampleAddress(scheme, fault.Name, chaos.GuardReadsWrites))
	}

	// Client 1 holds the lock from about 30 ms on, with a lease of 400 ms.
	const sentinel = "down-after=500ms lag=1s "
	for _, faults := range []string{
		"1@write:pause,5s",
		"1@write:pause,200ms", // blind-del then deletes client 2's key
		"1@50ms:crash",
		"1@50ms:vanish 2@60ms:stall,100ms 2@70ms:far,3ms 2@80ms:absent,10ms 2@90ms:stay,10ms",
		"1@50ms:drop,A,300ms 1@67ms:forget,A,144ms",
		"1@200ms:power-loss,A,100ms 1@201ms:pause,1s", // undoes the watchdog's extension
		"1@50ms:clock,A,200ms",
		"1@1:late-request,A,30ms 1@1:late-reply,A,30ms 2@1:lose-request,A 2@1:lose-reply,A",
		"1@50ms:reboot,A,20ms 1@100ms:kill,A,50ms",
		sentinel + "1@50ms:kill,A,9s",
		sentinel + "1@50ms:hang,A,9s",
		sentinel + "1@50ms:isolate,A,9s",
	} {
		for _, lock := range []string{"blind-del", "redlock-watchdog/1"} {
			addresses = append(addresses, play.PlanAddress(lock+" any no-guard counter 2x1x300ms 138 "+faults))
		}
	}
	return addresses
}
