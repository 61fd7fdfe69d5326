//go:build !js

package play

import (
	"embed"
	"encoding/base64"
	"errors"
	"html/template"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/odds"
	"github.com/quorumlock/quorumlock/chaos/scenarios"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/chaos/sim"
)

//go:embed page
var files embed.FS

var section = template.Must(template.ParseFS(files, "page/play.html", "page/numbers.html"))

// apart leaves the clients only master C in common.
const apart = " 1@1:cut,D 1@1:cut,E 2@1:cut,A 2@1:cut,B"

// examples has the runs that a reader can start from. Each one holds until the reader follows its hint. The page opens with the first.
var examples = []struct{ Name, Plan, Hint string }{
	{"a client pauses", "redlock any no-guard counter 2x1x80ms 138 waits 1@write:pause,180ms",
		"Client 1 pauses right before its write. Pull the pause longer, past the end of its lease."},
	{"a write is late", "redlock any no-guard counter 2x1x80ms 138 waits 1@write:late-write,180ms",
		"The network delays the write of client 1. Pull the delay longer, past the end of its lease."},
	{"a clock jumps", "redlock any no-guard counter 2x1x300ms 138 waits 1@40ms:clock,C,60ms" + apart,
		"The clients share only master C. Pull the step of its clock longer, so that the key expires early."},
	{"a master restarts empty", "redlock any no-guard counter 2x1x300ms 138 waits 1@700ms:amnesia,C" + apart,
		"The clients share only master C. Drag its restart to the left, to just after client 1 gets the lock."},
	{"a sixth master", "redlock-six any no-guard counter 2x1x300ms 138 waits 1@40ms:amnesia,C 1@700ms:amnesia,D 1@1:cut,E 1@1:cut,F 2@1:cut,A 2@1:cut,B",
		"The clients share masters C and D, so the empty restart of C does no harm. Drag the restart of D to the left, next to that of C."},
}

// articleScenarios has the scenarios of Kleppmann's "How to do distributed locking". The page has a button for each one.
var articleScenarios = []struct{ Label, Plan, Story string }{
	{"A long GC pause", "redlock any no-guard counter 2x1x80ms 138 waits 1@write:pause,600ms",
		"Client 1 is paused right before its write, as by a garbage collection. Its lease ends, and client 2 gets the lock and writes. " +
			"Then client 1 continues, and writes too."},
	{"The pause, with fencing tokens", "redlock any reads+writes counter 2x1x80ms 138 waits 1@write:pause,600ms",
		"Client 1 is paused past its lease, but now the resource checks tokens. It has seen token 2, so it refuses the write with token 1."},
	{"A delayed write packet", "redlock any no-guard counter 2x1x80ms 138 waits 1@write:late-write,600ms",
		"Client 1 sends its write in time, but the network delays the packet past the lease. It arrives after the write of client 2."},
	{"A clock jumps on one master", "redlock any no-guard counter 2x1x300ms 138 waits 1@40ms:clock,C,400ms" + apart,
		"Client 1 reaches only masters A, B and C. The clock of C jumps ahead, so its key expires early, and client 2 gets C, D and E."},
	{"A restart without persistence", "redlock any no-guard counter 2x1x300ms 138 waits 1@40ms:amnesia,C" + apart,
		"Client 1 reaches only masters A, B and C. Master C restarts without its data, so client 2 gets C, D and E."},
	{"A pause with replies in flight", "redlock any no-guard counter 2x1x80ms 138 waits 1@26ms:pause,600ms",
		"The masters grant the lock, but client 1 is paused past the lease before it reads their replies. Kleppmann expects two holders. " +
			"But Redlock checks the time after the replies, so client 1 discards the old grants and asks again."},
}

// Section returns the playground as a part of a page that has the report's style. It includes the first run, so the reader does not wait
// for the engine. cells has an address for the anchor of each cell on that page that the simulation can run.
// The form for the reader's numbers follows. It starts with the recorded table, if there is one.
func (e *Engine) Section(cells map[string]string, recorded *odds.Table) (template.HTML, error) {
	first, err := Open(PlanAddress(examples[0].Plan))
	var b strings.Builder
	failed := section.Execute(&b, map[string]any{
		"Examples": examples, "Scenarios": scenarios.All(), "Schemes": schemes.All(), "Faults": sim.Faults(),
		"Article": articleScenarios, "First": first, "Cells": cells, "Numbers": newNumbersView(recorded),
		"CSS":    template.CSS(read("play.css")),
		"JS":     template.JS(read("plan.js", "engine.js", "timeline.js", "faults.js", "search.js", "play.js", "numbers.js")),
		"Worker": template.HTML(e.loader + read("worker.js")),
		"Module": template.HTML(base64.StdEncoding.EncodeToString(e.module)),
	})
	return template.HTML(b.String()), errors.Join(err, failed)
}

// Recorded returns the section with a table, for a page without an engine. It has no form.
func Recorded(t odds.Table) (template.HTML, error) {
	v := newNumbersView(&t)
	v.Groups = nil
	var b strings.Builder
	err := section.ExecuteTemplate(&b, "numbers", v)
	return template.HTML(b.String()), err
}

// A numbersView is the data of numbers.html.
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

// newNumbersView starts with the numbers of a recorded table, or with the defaults if that is nil.
func newNumbersView(recorded *odds.Table) numbersView {
	numbers := odds.Defaults()
	if recorded != nil {
		numbers = recorded.Numbers
	}
	v := numbersView{template.CSS(read("numbers.css")), odds.Presets(), map[string][]fieldView{}, template.HTML(Sheet(odds.Compute(numbers)))}
	values := numbers.Values()
	for _, f := range odds.Fields() {
		v.Groups[string(f.Group)] = append(v.Groups[string(f.Group)], fieldView{f, values[f.Key]})
	}
	return v
}

// read joins embedded files.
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

// SampleAddress returns the address of the first schedule of a search in which the fault meets a client, or "" for an unknown fault.
func SampleAddress(scheme chaos.Scheme, faultName string, guard chaos.Guard) string {
	fault, err := sim.FaultByName(faultName)
	if err != nil {
		return ""
	}
	for seed := uint64(0); ; seed++ {
		plan := sim.Cell{Scheme: scheme, Fault: fault, Guard: guard}.Draw(seed)
		if seed == 20 || sim.Run(scheme, plan, nil).Verdict.Outcome != chaos.Inconclusive {
			return PlanAddress(plan.String())
		}
	}
}
