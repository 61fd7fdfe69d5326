package report

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"html/template"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos/play"
	"github.com/quorumlock/quorumlock/chaos/schemes"
)

// SavePlayground writes play.html, which has the playground and the form for the numbers.
func SavePlayground(path string, engine *play.Engine) error {
	p := page{
		Title: "Can you break a distributed lock?", CSS: template.CSS(pageCSS),
		Description: sentences(overviewAbout, "Watch them in your browser, or add your own faults."),
	}
	return p.save(path, "playground", engine, nil)
}

// save writes the page, with the playground if there is an engine. The simulation cannot run the locks that are programs.
func (p page) save(path, name string, engine *play.Engine, programs []Lock) (err error) {
	if engine != nil {
		p.Playground, err = engine.Section(p.addresses(programs), p.Table)
		err = errors.Join(err, p.pack())
	} else if p.Table != nil {
		p.Recorded, err = play.Recorded(*p.Table)
	}
	if err != nil {
		return fmt.Errorf("the playground: %w", err)
	}
	var b bytes.Buffer
	if err := pageTemplate.ExecuteTemplate(&b, name, p); err != nil {
		return fmt.Errorf("the page: %w", err)
	}
	return write("the page", path, b.Bytes())
}

// pack makes room for the engine. It moves the timelines of the search into compressed JSON, which page.js unpacks on demand.
func (p *page) pack() (err error) {
	timelines := map[string]string{}
	for c := range p.cells {
		if c.World != Live && c.Story != nil {
			var html strings.Builder
			err = errors.Join(err, pageTemplate.ExecuteTemplate(&html, "timeline", c))
			timelines[c.ID], c.Timeline = html.String(), timeline{}
		}
	}
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	err = errors.Join(err, json.NewEncoder(w).Encode(timelines), w.Close())
	p.Packed = b.Bytes()
	return err
}

// addresses returns the address in the playground for the anchor of each cell that the simulation can run.
func (p page) addresses(programs []Lock) map[string]string {
	all := map[string]string{}
	for c := range p.cells {
		switch scheme, err := schemes.ByName(c.Scheme); {
		case err != nil || slices.ContainsFunc(programs, func(l Lock) bool { return l.Name == c.Scheme }):
		case c.Plan != "":
			all[c.ID] = play.PlanAddress(c.Plan)
		case c.World != Live:
			all[c.ID] = play.SampleAddress(scheme, c.Fault, c.Guard)
		default:
			scenario, _, _ := strings.Cut(c.Fault, "/") // the simulated resource is always in memory
			all[c.ID] = fmt.Sprintf("#play=%s,%s,%s", scenario, c.Scheme, c.Guard)
		}
	}
	return all
}
