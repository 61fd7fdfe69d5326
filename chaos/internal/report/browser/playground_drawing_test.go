package browser

import (
	"bytes"
	_ "embed"
	"fmt"
	"math"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
	"github.com/quorumlock/quorumlock/chaos/internal/play"
	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/chaos/internal/report/internal/histories"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// This file compares what the playground has rendered with a run's raw events and trace. It avoids
// the fields that were derived for the picture, such as an event's End.

//go:embed testdata/drawing.js
var drawingScript string

// saveMeasurablePlayground adds drawing.js to the scope that the playground's scripts share.
func saveMeasurablePlayground(path string, e *play.Engine) error {
	if err := report.SavePlayground(path, e); err != nil {
		return err
	}
	page, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	const firstStatement = "const firstRun ="
	return os.WriteFile(path, bytes.Replace(page, []byte(firstStatement), []byte(drawingScript+firstStatement), 1), 0o600)
}

// A drawing is what drawing.js measures.
type drawing struct {
	Covered, Outside, Distant     []string // misplaced labels
	Notes                         []drawnNote
	Faults, Keys, Requests        []drawnBand
	Overlaps, Corruptions, Lapses int
	LostUpdate                    bool
}

type drawnNote struct {
	Text, Lane string
	At         time.Duration
}

type drawnBand struct {
	Text, Lane  string
	Left, Right edge
	Smallest    bool // a fault cannot be drawn narrower
}

// An edge is the range of times that a position may stand for.
type edge struct{ Earliest, Latest float64 }

func (e edge) isAt(t time.Duration) bool { return e.Earliest <= float64(t) && float64(t) <= e.Latest }

// draw shows the run at an address, and measures its picture.
func (p player) draw(address string) drawing {
	measure := fmt.Sprintf("measureDrawing(%q, %q)", address, pictureLabels)
	return p.evaluate[drawing](p.T, measure, chromedp.EvalAwaitPromise)
}

func (d drawing) assertAgreesWith(t *testing.T, r *play.Run) {
	verdict := check.Judge(histories.Of(r), check.Criteria{Guard: r.Plan.Guard})
	assert.Equal(t, verdict.Overlaps > 0, d.Overlaps > 0, "overlaps")
	assert.Equal(t, verdict.Corruptions, d.Corruptions, "corruptions")
	assert.Equal(t, verdict.LostUpdates > 0, d.LostUpdate, "lost updates")
	assert.False(t, d.Lapses > 0 && len(r.Trace.Keys) == 0, "a client loses a lock that no master had")

	for _, note := range d.Notes {
		assert.True(t, note.isTrueOf(r), "false or unknown note: %+v", note)
	}

	faults := injectedFaults(r)
	if !assert.Len(t, d.Faults, len(faults)) {
		return
	}
	for i, band := range d.Faults {
		if !strings.Contains(band.Text, "did not happen") {
			band.assertShows(t, faults[i], r)
			d.assertOutageIsEmpty(t, band.Lane, faults[i], r)
		}
	}

	for i, key := range d.Keys {
		beginsInside := func(b drawnBand) bool {
			return b.Lane == key.Lane && b.Left.Latest < key.Left.Earliest && key.Left.Latest < b.Right.Earliest
		}
		assert.False(t, slices.ContainsFunc(d.Keys[:i], beginsInside), "%s has two keys", key.Lane)
	}
}

// assertOutageIsEmpty checks that a dead master shows no key and executes no request, and that a key
// that survives is shown again.
func (d drawing) assertOutageIsEmpty(t *testing.T, lane string, fault chaos.Event, r *play.Run) {
	if fault.FaultName != "kill" && fault.FaultName != "reboot" {
		return
	}
	end := wantEnd(fault, r)
	isInside := func(at float64) bool { return float64(fault.At) < at && at < float64(end) }
	overlaps := func(b drawnBand) bool {
		return b.Lane == lane && max(b.Left.Latest, float64(fault.At)) < min(b.Right.Earliest, float64(end))
	}
	liesInside := func(b drawnBand) bool { return b.Lane == lane && isInside(b.Left.Earliest) && isInside(b.Right.Latest) }
	assert.False(t, slices.ContainsFunc(d.Keys, overlaps), "%s has a key while it is down", lane)
	assert.False(t, slices.ContainsFunc(d.Requests, liesInside), "%s executes a request while it is down", lane)

	survives := func(k *sim.Key) bool { return k.Master == fault.Actor && k.From < end && end < k.To }
	if len(d.Keys) > 0 && slices.ContainsFunc(r.Trace.Keys, survives) {
		returns := func(b drawnBand) bool { return b.Lane == lane && b.Left.isAt(end) }
		assert.True(t, slices.ContainsFunc(d.Keys, returns), "%s must show its key again", lane)
	}
}

// unexplainedAmount matches an amount that runs into a client's number, or is not the duration that
// it seems to be.
var unexplainedAmount = regexp.MustCompile(`(client \d+|fails over|power loss|slow clock) \d| \(.*s\)`)

func (b drawnBand) assertShows(t *testing.T, fault chaos.Event, r *play.Run) {
	assert.NotRegexp(t, unexplainedAmount, b.Text)
	if !slices.Contains([]string{"pause", "crash"}, fault.FaultName) { // these are plain English
		assert.NotEqual(t, fault.FaultName, b.Text, "add the fault to kinds in faults.js")
	}
	end := wantEnd(fault, r)
	widened := b.Smallest && float64(end) <= b.Right.Latest
	assert.True(t, b.Left.isAt(fault.At), "must begin at %v: %+v", fault.At, b)
	assert.True(t, b.Right.isAt(end) || widened, "must end at %v: %+v", end, b)
}

// injectedFaults returns a run's faults in the order in which they are drawn.
func injectedFaults(r *play.Run) (faults []chaos.Event) {
	for i, f := range r.Plan.Faults {
		faults = append(faults, chaos.Event{At: wantStart(f, r.Trace.Injected[i], r), Actor: f.Master, FaultName: f.Fault, Amount: f.Amount})
	}
	if r.Scenario == "" {
		return faults
	}
	for _, e := range histories.Of(r) {
		isCorrection := slices.ContainsFunc(faults, func(jump chaos.Event) bool { return corrects(e, jump) })
		if e.Kind == chaos.Died || e.Kind == chaos.Began && !isCorrection {
			faults = append(faults, e)
		}
	}
	return faults
}

// wantStart returns the time at which a plan's fault takes effect, which may be its packet's.
func wantStart(f sim.Injection, injected time.Duration, r *play.Run) time.Duration {
	effect, target, _ := strings.Cut(f.Fault, "-")
	for _, p := range r.Trace.Packets {
		isTarget := p.Client == f.Client && p.Master == f.Master && p.Reply == (target == "reply")
		isAffected := effect == "late" && p.Takes > f.Amount || effect == "lose" && p.Takes == 0
		if isTarget && isAffected && p.Sent >= injected {
			return p.Sent
		}
	}
	return injected
}

func corrects(e, jump chaos.Event) bool {
	return e.Actor == jump.Actor && e.Amount != 0 && e.Amount == -jump.Amount
}

// wantEnd returns the time at which a fault's band must end.
func wantEnd(fault chaos.Event, r *play.Run) time.Duration {
	is := func(names ...string) bool { return slices.Contains(names, fault.FaultName) }
	scripted := r.Scenario != ""
	end := fault.At + fault.Amount.Abs()
	switch {
	case is("forget", "power-loss"):
		return fault.At
	case is("cut", "slow", "far"),
		scripted && is("pause", "suspend", "hang", "kill", "isolate", "cut-replica", "late-write"):
		end = math.MaxInt64
	case scripted:
		end = fault.At
	}
	history := histories.Of(r)
	for _, e := range history[slices.Index(history, fault)+1:] {
		if e.Actor != fault.Actor || e.At < fault.At {
			continue
		}
		cleared := e.Kind == chaos.Ended && e.Fault == fault.Fault && strings.Contains(e.Peers, fault.Peers)
		diesPaused := e.Kind == chaos.Died && is("pause")
		replaced := e.FaultName == "forget" && e.Amount == 0 && is("kill", "reboot", "hang", "cut-replica")
		if scripted && (cleared || diesPaused || corrects(e, fault)) || replaced && e.At < end {
			return e.At
		}
	}
	return end
}

var digits = regexp.MustCompile(`\d+`)

// isTrueOf reports whether the run bears out n. An unknown wording is false, so that rewording a
// note cannot turn its check off.
func (n drawnNote) isTrueOf(r *play.Run) bool {
	says := func(phrases ...string) bool {
		return slices.ContainsFunc(phrases, func(phrase string) bool { return strings.Contains(n.Text, phrase) })
	}
	numbers := digits.FindAllString(n.Text, -1)
	// A note about a key names its owner last, unless there is no room for that.
	hasKey := func(match func(*sim.Key) bool) bool {
		return slices.ContainsFunc(r.Trace.Keys, func(k *sim.Key) bool {
			return (numbers == nil || k.Client == numbers[len(numbers)-1]) && match(k)
		})
	}
	hasEvent := func(match func(play.Event) bool) bool { return slices.ContainsFunc(r.Events, match) }
	endsByFault := func(k *sim.Key) bool {
		return k.To == n.At && hasEvent(func(e play.Event) bool {
			strikes := e.At == n.At || e.FaultName == "kill" && e.At+e.Amount == n.At
			shortens := k.From <= e.At && e.At < n.At && k.Expires == n.At && !says("is lost", "are lost")
			return e.Actor == k.Master && e.Fault != "" && (strikes || shortens)
		})
	}

	switch {
	case says("is lost", "are lost", "expires early"):
		return hasKey(func(k *sim.Key) bool { return strings.Contains(n.Lane, k.Master) && endsByFault(k) })
	case says("loses its", "majority lost", "key lost"):
		return hasKey(endsByFault)
	case says("lease expires", "key expires", "keys expire"):
		return hasKey(func(k *sim.Key) bool { return k.Expires == n.At && k.To == n.At })
	case says("would expire"):
		return hasKey(func(k *sim.Key) bool { return k.Expires == n.At }) &&
			hasKey(func(k *sim.Key) bool { return k.To < n.At && n.At <= k.Expires })
	case says("release", "delete"):
		return hasKey(func(k *sim.Key) bool {
			return k.To == n.At && k.To < k.Expires && (k.DeletedBy == k.Client) == says("release")
		})
	case says("accepts the grant", "extends a lock"):
		return says("extends") == strings.Contains(r.Story, "EXTENDS")
	case says("is smaller than"):
		stale, _ := strconv.ParseInt(numbers[0], 10, 64)
		larger, _ := strconv.ParseInt(numbers[1], 10, 64)
		refused := func(e play.Event) bool { return e.Kind == chaos.Refused && e.At == n.At && e.Token == stale }
		accepted := func(e play.Event) bool {
			return (e.Kind == chaos.Read || e.Kind == chaos.Wrote) && e.At <= n.At && e.Token == larger
		}
		return stale < larger && hasEvent(refused) && hasEvent(accepted)
	case says("another holder has used"):
		token, _ := strconv.ParseInt(numbers[0], 10, 64)
		return hasEvent(func(refusal play.Event) bool {
			return refusal.Kind == chaos.Refused && refusal.At == n.At && refusal.Token == token && hasEvent(func(e play.Event) bool {
				return (e.Kind == chaos.Read || e.Kind == chaos.Wrote) && e.At <= n.At && e.Token == token && e.Actor != refusal.Actor
			})
		})
	case says("would lose its"):
		return hasKey(func(k *sim.Key) bool { return k.Fault != "" })
	case says("refuses the late grant"):
		return slices.ContainsFunc(r.Trace.LateGrants, func(g sim.LateGrant) bool { return g.At == n.At })
	case says("sends write", "write sent"):
		return slices.ContainsFunc(r.Trace.Packets, func(p sim.Packet) bool { return p.Master == "" && p.Sent == n.At })
	}
	for wording, isMeant := range eventNotes {
		if regexp.MustCompile("^(" + wording + ")$").MatchString(n.Text) {
			return hasEvent(func(e play.Event) bool { return e.At == n.At && isMeant(e) })
		}
	}
	return false
}

// eventNotes maps the wording of a note to the event that it must stand at.
var eventNotes = map[string]func(play.Event) bool{
	`two holders( of slot \d+)?|too many holders`: func(e play.Event) bool { return e.Kind == chaos.Acquired },
	`token \d+( again(, because .*)?)?`:           func(e play.Event) bool { return e.Kind == chaos.Acquired && e.Token > 0 },
	`does not get the lock`:                       func(e play.Event) bool { return e.Kind == chaos.Denied },
	`✉ email \d+`:                                 func(e play.Event) bool { return e.Kind == chaos.Mailed },
	`overwrites client \d's write(, because .*)?`: func(e play.Event) bool { return e.Lost },

	`the value has changed since its read|another client has read since`:          func(e play.Event) bool { return e.Kind == chaos.Refused },
	`fails over( to its replica)?|a replica of A becomes master|replica promoted`: func(e play.Event) bool { return e.FaultName == "forget" },
}
