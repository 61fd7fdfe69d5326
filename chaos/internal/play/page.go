//go:build !js

package play

import (
	"embed"
	"encoding/base64"
	"errors"
	"html/template"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/odds"
	"github.com/quorumlock/quorumlock/chaos/internal/overview"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

//go:embed page
var files embed.FS

var section = template.Must(template.ParseFS(files, "page/play.html", "page/numbers.html"))

// shareOnlyC partitions the network so that C is the only master that both clients can reach.
const shareOnlyC = " 1@1:cut,D 1@1:cut,E 2@1:cut,A 2@1:cut,B"

// examples lists the runs that the reader can start from. In each, the lock holds until the reader
// follows the hint. The page opens with the first example.
var examples = []struct{ Name, Plan, Hint string }{
	{"a client pauses", "redlock any no-guard counter 2x1x80ms 138 waits 1@write:pause,180ms",
		"Client 1 pauses right before its write. Stretch the pause past the end of its lease."},
	{"a write is late", "redlock any no-guard counter 2x1x80ms 138 waits 1@write:late-write,180ms",
		"The network delays client 1's write. Stretch the delay past the end of its lease."},
	{"a clock jumps", "redlock any no-guard counter 2x1x300ms 138 waits 1@40ms:clock,C,60ms" + shareOnlyC,
		"The clients share only master C. Stretch its clock jump so that the key expires early."},
	{"a master restarts empty", "redlock-published any no-guard counter 2x1x300ms 138 1@700ms:restart-empty,C" + shareOnlyC,
		"The clients use Redlock as published, and share only master C. Drag its restart to the left, to just after client 1 gets the lock."},
	{"a master is restored from an old backup", "redlock any no-guard counter 2x1x300ms 138 waits 1@700ms:amnesia,C" + shareOnlyC,
		"Our client cannot detect this loss. Drag C's restart to the left, to just after client 1 gets the lock."},
	{"a sixth master", "redlock-six any no-guard counter 2x1x300ms 138 waits 1@40ms:amnesia,C 1@700ms:amnesia,D 1@1:cut,E 1@1:cut,F 2@1:cut,A 2@1:cut,B",
		"The clients share masters C and D, so restoring C does no harm. Drag D's restart to the left, next to C's."},
}

// Section renders the playground as an HTML fragment for a page that uses the report's style sheet.
// The first run is precomputed so that the reader need not wait for the engine to load. The cells
// argument maps the anchor of each result on that page to its playground address, if it can be
// simulated.
//
// The playground is followed by the advice form, which is initialized from recorded unless that is
// nil.
func (e *Engine) Section(cells map[string]string, recorded *odds.Table) (template.HTML, error) {
	first, err := Open(PlanAddress(examples[0].Plan))
	scripts := read("plan.js", "engine.js", "timeline.js", "notes.js", "faults.js", "scripted.js",
		"fit.js", "search.js", "steps.js", "play.js", "numbers.js")
	var b strings.Builder
	failed := section.Execute(&b, map[string]any{
		"Examples":  examples,
		"Scenarios": scenarios.All(),
		"Schemes":   schemes.All(),
		"Faults":    sim.Faults(),
		"Rows":      overview.Rows(),
		"Columns":   overview.Columns(),
		"First":     first,
		"Cells":     cells,
		"Numbers":   newNumbersView(recorded),
		"CSS":       template.CSS(read("play.css")),
		"JS":        template.JS(scripts),
		"Worker":    template.HTML(e.loader + read("worker.js")),
		"Module":    template.HTML(base64.StdEncoding.EncodeToString(e.module)),
	})
	return template.HTML(b.String()), errors.Join(err, failed)
}

// Recorded renders the advice section for t without the form, for a page that has no engine.
func Recorded(t odds.Table) (template.HTML, error) {
	v := newNumbersView(&t)
	v.Groups = nil
	var b strings.Builder
	err := section.ExecuteTemplate(&b, "numbers", v)
	return template.HTML(b.String()), err
}

// A numbersView holds the data for the numbers.html template.
type numbersView struct {
	CSS     template.CSS
	Presets []odds.Choice
	Groups  map[string][]fieldView
	Sheet   template.HTML
}

type fieldView struct {
	odds.Field
	Value string
}

// newNumbersView returns a view initialized from recorded, or from the defaults if recorded is nil.
func newNumbersView(recorded *odds.Table) numbersView {
	numbers := odds.Defaults()
	if recorded != nil {
		numbers = recorded.Numbers
	}
	v := numbersView{
		CSS:     template.CSS(read("numbers.css")),
		Presets: odds.Presets(),
		Groups:  map[string][]fieldView{},
		Sheet:   template.HTML(Sheet(odds.Compute(numbers))),
	}
	values := numbers.Values()
	for _, f := range odds.Fields() {
		v.Groups[string(f.Group)] = append(v.Groups[string(f.Group)], fieldView{f, values[f.Key]})
	}
	return v
}

// read returns the concatenated contents of the named embedded files.
func read(names ...string) (text string) {
	for _, name := range names {
		data, err := files.ReadFile("page/" + name)
		if err != nil {
			panic(err) // the names are constants
		}
		text += string(data)
	}
	return text
}

// SampleAddress returns the playground address of the first search schedule in which the named
// fault affects a client. If none of the first 20 does, it settles for the next one. It returns ""
// if the fault is unknown.
func SampleAddress(scheme chaos.Scheme, faultName string, guard chaos.Guard) string {
	fault, err := sim.FaultByName(faultName)
	if err != nil {
		return ""
	}
	const lastSeed = 20
	for seed := uint64(0); ; seed++ {
		plan := sim.Cell{Scheme: scheme, Fault: fault, Guard: guard}.Draw(seed)
		if seed == lastSeed || sim.Run(scheme, plan, nil).Verdict.Outcome != chaos.Inconclusive {
			return PlanAddress(plan.String())
		}
	}
}
