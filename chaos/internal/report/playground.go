package report

import (
	"bytes"
	"fmt"
	"html/template"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos/internal/english"
	"github.com/quorumlock/quorumlock/chaos/internal/play"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
)

// SavePlayground writes play.html to path. The page contains the playground and a form that
// computes advice from the reader's own numbers.
func SavePlayground(path string, engine *play.Engine) error {
	p := page{
		Title:       "Can you break a distributed lock?",
		CSS:         template.CSS(pageCSS),
		Description: english.Sentences(overviewAbout, "Watch them in your browser, or add your own faults."),
	}
	return p.save(path, "playground", engine, nil)
}

// save renders the named template to path, including the playground if engine is not nil. The
// programs argument lists the external locks, which the simulation cannot run.
func (p page) save(path, name string, engine *play.Engine, programs []Lock) (err error) {
	if engine != nil {
		p.Playground, err = engine.Section(p.addresses(programs), p.Table)
	} else if p.Table != nil {
		p.Recorded, err = play.Recorded(*p.Table)
	}
	if err != nil {
		return fmt.Errorf("render the playground: %w", err)
	}
	var b bytes.Buffer
	if err := pageTemplate.ExecuteTemplate(&b, name, p); err != nil {
		return fmt.Errorf("render the page: %w", err)
	}
	return write("the page", path, b.Bytes())
}

// addresses maps the anchor of each cell that can be simulated to its playground address.
func (p page) addresses(programs []Lock) map[string]string {
	all := map[string]string{}
	for c := range p.cells {
		scheme, err := schemes.ByName(c.Scheme)
		if err != nil || slices.ContainsFunc(programs, func(l Lock) bool { return l.Name == c.Scheme }) {
			continue // the simulation runs only the built-in locks
		}
		switch {
		case c.Plan != "":
			all[c.ID] = play.PlanAddress(c.Plan)
		case c.World != Live:
			all[c.ID] = play.SampleAddress(scheme, c.Fault, c.Guard)
		default:
			// The simulated resource is always in memory.
			scenario, _, _ := strings.Cut(c.Fault, "/")
			all[c.ID] = fmt.Sprintf("#play=%s,%s,%s", scenario, c.Scheme, c.Guard)
		}
	}
	return all
}
