package simtest

import (
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/simredis"
)

// A fault hits the links between some clients and some masters, or these masters, or these clients.
type fault struct {
	Kind    string        // a key of faultKinds
	At      time.Duration `yaml:",omitempty"`
	For     time.Duration `yaml:",omitempty"` // 0 if it never ends
	Amount  time.Duration `yaml:",omitempty"`
	Clients []int         `yaml:",flow,omitempty"`
	Masters []int         `yaml:",flow,omitempty"`
	Aim     *aim          `yaml:",flow,omitempty"` // the fault begins at the first such step after At, if there is one
}

// A faultKind has one of the three functions. They return the function that ends the fault, or nil.
type faultKind struct {
	link   func(*simredis.Link, fault) (end func())
	master func(*simredis.Server, fault) (end func())
	client func(*process, fault)

	instant   bool // it has no duration
	losesData bool
}

var (
	partition = simredis.Fault{HoldsRequests: true, HoldsReplies: true}
	refusal   = simredis.Fault{Refuses: true}
)

var faultKinds = map[string]faultKind{
	"cut":        {link: func(l *simredis.Link, _ fault) func() { return l.Break(partition) }},
	"refuse":     {link: func(l *simredis.Link, _ fault) func() { return l.Break(refusal) }},
	"no-replies": {link: func(l *simredis.Link, _ fault) func() { return l.Break(simredis.Fault{HoldsReplies: true}) }},
	"slow":       {link: func(l *simredis.Link, f fault) func() { return l.Break(simredis.Fault{ReplyDelay: f.Amount}) }},
	"late":       {link: func(l *simredis.Link, f fault) func() { return l.Break(simredis.Fault{RequestDelay: f.Amount}) }},
	"drop":       {link: func(l *simredis.Link, _ fault) func() { l.Drop(); return nil }, instant: true},
	"reset":      {link: func(l *simredis.Link, _ fault) func() { l.Reset(); return nil }, instant: true},
	"swallow": {link: func(l *simredis.Link, _ fault) func() { // a proxy accepts connections, and never passes them on
		heal := l.Break(simredis.Fault{HoldsRequests: true, HoldsReplies: true, Accepts: true})
		return func() { l.Drop(); heal() }
	}},

	"stall":   {master: func(s *simredis.Server, _ fault) func() { return s.Stall() }},
	"restart": {master: func(s *simredis.Server, _ fault) func() { return s.Stop() }},
	"restart-empty": {losesData: true, master: func(s *simredis.Server, _ fault) func() {
		defer s.Flush()
		return s.Stop()
	}},
	"flush":       {master: func(s *simredis.Server, _ fault) func() { s.Flush(); return nil }, instant: true, losesData: true},
	"clock-ahead": {master: func(s *simredis.Server, f fault) func() { s.StepClock(f.Amount); return nil }, instant: true, losesData: true},
	"clock-back":  {master: func(s *simredis.Server, f fault) func() { s.StepClock(-f.Amount); return nil }, instant: true},

	"client-clock": {client: func(p *process, f fault) { p.clock.Step(f.Amount) }, instant: true},
	"cancel":       {client: func(p *process, _ fault) { p.cancelCalls() }, instant: true},
	"close":        {client: func(p *process, _ fault) { p.close() }, instant: true},
	"crash":        {client: func(p *process, _ fault) { p.die(func(l *simredis.Link) { l.Break(refusal) }) }, instant: true},
	"vanish":       {client: func(p *process, _ fault) { p.die(func(l *simredis.Link) { l.Drop(); l.Break(partition) }) }, instant: true},
}

const never = 1000 * time.Hour

func (f fault) kind() faultKind { return faultKinds[f.Kind] }

// hits reports whether the fault hits the link from a client to a master.
func (f fault) hits(client, master int) bool {
	return slices.Contains(f.Masters, master) && (f.kind().master != nil || slices.Contains(f.Clients, client))
}

// end returns when the last packet arrives that the fault has held up.
func (f fault) end() time.Duration {
	switch {
	case f.kind().instant:
		return f.At
	case f.For == 0:
		return never
	}
	return f.At + f.For + f.Amount
}

func (f fault) String() string {
	text := f.Kind
	if f.Amount != 0 {
		text += fmt.Sprint(" by ", f.Amount)
	}
	if f.Clients != nil {
		text += fmt.Sprint(", clients ", f.Clients)
	}
	if f.Masters != nil {
		text += fmt.Sprint(", masters ", f.Masters)
	}
	if f.Aim != nil {
		text += fmt.Sprint(", after ", f.Aim)
	}
	return text
}

// inject begins a fault at its time or at its step, and ends it.
func (r *run) inject(f fault) {
	if !sleep(r.active, f.At) {
		return
	}
	if f.Aim != nil {
		if !r.awaitStep(f.Aim) {
			return
		}
		r.mu.Lock()
		f.At = r.now()
		r.plan.Faults = append(r.plan.Faults, f)
		r.mu.Unlock()
	}
	r.note("", "FAULT %v", f)
	r.noteKeepersOfAll()
	var ends []func()
	for _, master := range f.Masters {
		if begin := f.kind().master; begin != nil {
			ends = append(ends, begin(r.masters[master], f))
		}
	}
	for _, client := range f.Clients {
		p := r.processes[client]
		if begin := f.kind().client; begin != nil {
			r.goroutines.Go(func() { begin(p, f) })
		}
		for _, master := range f.Masters {
			if begin := f.kind().link; begin != nil && p.links[master] != nil {
				ends = append(ends, begin(p.links[master], f))
			}
		}
	}
	if f.kind().instant || f.For == 0 || !sleep(r.ctx, f.For) {
		return
	}
	r.note("", "end of %v", f)
	for _, end := range ends {
		end()
	}
}
