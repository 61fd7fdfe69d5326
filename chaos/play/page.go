//go:build !js

package play

import (
	"embed"
	"encoding/base64"
	"errors"
	"html/template"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/scenarios"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/chaos/sim"
)

//go:embed page
var files embed.FS

var section = template.Must(template.ParseFS(files, "page/play.html"))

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
}

// Section returns the playground as a part of a page that has the report's style. It includes the first run, so the reader does not wait
// for the engine. cells has an address for the anchor of each cell on that page that the simulation can run.
func (e *Engine) Section(cells map[string]string) (template.HTML, error) {
	first, err := Open(PlanAddress(examples[0].Plan))
	read := func(names ...string) (text string) {
		for _, name := range names {
			data, failed := files.ReadFile("page/" + name)
			text, err = text+string(data), errors.Join(err, failed)
		}
		return text
	}
	var b strings.Builder
	failed := section.Execute(&b, map[string]any{
		"Examples": examples, "Scenarios": scenarios.All(), "Schemes": schemes.All(), "Faults": sim.Faults(),
		"First": first, "Cells": cells,
		"CSS":    template.CSS(read("play.css")),
		"JS":     template.JS(read("plan.js", "engine.js", "timeline.js", "faults.js", "search.js", "play.js")),
		"Worker": template.HTML(e.loader + read("worker.js")),
		"Module": template.HTML(base64.StdEncoding.EncodeToString(e.module)),
	})
	return template.HTML(b.String()), errors.Join(err, failed)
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
