package simtest

import (
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/simredis"
)

// A fault affects the listed masters, the listed clients, or the links between them, depending on
// its kind.
type fault struct {
	Kind    faultKind
	At      time.Duration `yaml:",omitempty"`
	For     time.Duration `yaml:",omitempty"` // its duration, or forever
	Amount  time.Duration `yaml:",omitempty"` // the size of a delay or a clock jump
	Clients []int         `yaml:",flow,omitempty"`
	Masters []int         `yaml:",flow,omitempty"`
	Aim     *aim          `yaml:",flow,omitempty"` // the fault begins at the first such step after At, if there is one
}

// A faultKind selects what a fault does. The files in testdata depend on the values.
type faultKind string

const (
	faultPartition    faultKind = "cut"
	faultRefuse       faultKind = "refuse"
	faultNoReplies    faultKind = "no-replies"
	faultSlowReplies  faultKind = "slow"
	faultLateRequests faultKind = "late"
	faultDrop         faultKind = "drop"
	faultReset        faultKind = "reset"
	faultBlackHole    faultKind = "swallow"
	faultStall        faultKind = "stall"
	faultRestart      faultKind = "restart"
	faultRestartEmpty faultKind = "restart-empty"
	faultFlush        faultKind = "flush"
	faultClockAhead   faultKind = "clock-ahead"
	faultClockBack    faultKind = "clock-back"
	faultClientClock  faultKind = "client-clock"
	faultCancel       faultKind = "cancel"
	faultClose        faultKind = "close"
	faultCrash        faultKind = "crash"
	faultVanish       faultKind = "vanish"
)

// A faultEffect sets exactly one of its three functions, which starts the fault. If the fault has a
// duration, that function returns another that ends it.
type faultEffect struct {
	link   func(*simredis.Link, fault) (end func())
	master func(*simredis.Server, fault) (end func())
	client func(*process, fault)

	instant   bool // it has no duration
	losesData bool
}

// The two most common link faults: packets are held up, or connections are refused.
var (
	partition = simredis.Fault{HoldsRequests: true, HoldsReplies: true}
	refusal   = simredis.Fault{Refuses: true}
)

// faultEffects maps each value of fault.Kind to its implementation.
var faultEffects = map[faultKind]faultEffect{
	// Network faults.
	faultPartition: {link: func(l *simredis.Link, _ fault) func() { return l.Break(partition) }},
	faultRefuse:    {link: func(l *simredis.Link, _ fault) func() { return l.Break(refusal) }},
	faultNoReplies: {link: func(l *simredis.Link, _ fault) func() {
		return l.Break(simredis.Fault{HoldsReplies: true})
	}},
	faultSlowReplies: {link: func(l *simredis.Link, f fault) func() {
		return l.Break(simredis.Fault{ReplyDelay: f.Amount})
	}},
	faultLateRequests: {link: func(l *simredis.Link, f fault) func() {
		return l.Break(simredis.Fault{RequestDelay: f.Amount})
	}},
	faultDrop: {instant: true, link: func(l *simredis.Link, _ fault) func() {
		l.Drop()
		return nil
	}},
	faultReset: {instant: true, link: func(l *simredis.Link, _ fault) func() {
		l.Reset()
		return nil
	}},
	faultBlackHole: {link: func(l *simredis.Link, _ fault) func() { // a proxy accepts connections, but forwards nothing
		heal := l.Break(simredis.Fault{HoldsRequests: true, HoldsReplies: true, Accepts: true})
		return func() {
			l.Drop()
			heal()
		}
	}},

	// Master faults. A clock that jumps ahead loses data, because keys expire early.
	faultStall:   {master: func(s *simredis.Server, _ fault) func() { return s.Stall() }},
	faultRestart: {master: func(s *simredis.Server, _ fault) func() { return s.Stop() }},
	faultRestartEmpty: {losesData: true, master: func(s *simredis.Server, _ fault) func() {
		start := s.Stop()
		s.Flush()
		return start
	}},
	faultFlush: {instant: true, losesData: true, master: func(s *simredis.Server, _ fault) func() {
		s.Flush()
		return nil
	}},
	faultClockAhead: {instant: true, losesData: true, master: func(s *simredis.Server, f fault) func() {
		s.StepClock(f.Amount)
		return nil
	}},
	faultClockBack: {instant: true, master: func(s *simredis.Server, f fault) func() {
		s.StepClock(-f.Amount)
		return nil
	}},

	// Client faults. A crash closes the client's connections, whereas a client that vanishes leaves
	// them open.
	faultClientClock: {instant: true, client: func(p *process, f fault) { p.clock.Step(f.Amount) }},
	faultCancel:      {instant: true, client: func(p *process, _ fault) { p.cancelCalls() }},
	faultClose:       {instant: true, client: func(p *process, _ fault) { p.close() }},
	faultCrash: {instant: true, client: func(p *process, _ fault) {
		p.die(func(l *simredis.Link) { l.Break(refusal) })
	}},
	faultVanish: {instant: true, client: func(p *process, _ fault) {
		p.die(func(l *simredis.Link) {
			l.Drop()
			l.Break(partition)
		})
	}},
}

// forever is the duration of a fault that never ends.
const forever time.Duration = 0

// never is a time after the end of every plan.
const never = 1000 * time.Hour

func (f fault) effect() faultEffect { return faultEffects[f.Kind] }

// hits reports whether the fault hits the link from a client to a master.
func (f fault) hits(client, master int) bool {
	return slices.Contains(f.Masters, master) && (f.effect().master != nil || slices.Contains(f.Clients, client))
}

// stepsClockOf reports whether the fault makes a client's wall clock jump.
func (f fault) stepsClockOf(client int) bool {
	return f.Kind == faultClientClock && slices.Contains(f.Clients, client)
}

// end returns the arrival time of the last packet that the fault delays.
func (f fault) end() time.Duration {
	switch {
	case f.effect().instant:
		return f.At
	case f.For == forever:
		return never
	}
	return f.At + f.For + f.Amount
}

func (f fault) String() string {
	text := string(f.Kind)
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

// inject waits for a fault's time or step, starts the fault, and later ends it.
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

	r.note(allLocks, "FAULT %v", f)
	r.noteAllKeyMasters()
	ends := r.startFault(f)
	if f.effect().instant || f.For == forever {
		return
	}

	if !sleep(r.ctx, f.For) {
		return
	}
	r.note(allLocks, "end of %v", f)
	for _, end := range ends {
		end()
	}
}

// startFault applies a fault to its masters, clients or links, and returns the functions that end it.
func (r *run) startFault(f fault) (ends []func()) {
	for _, master := range f.Masters {
		if begin := f.effect().master; begin != nil {
			ends = append(ends, begin(r.masters[master], f))
		}
	}
	for _, client := range f.Clients {
		p := r.processes[client]
		if begin := f.effect().client; begin != nil {
			r.goroutines.Go(func() { begin(p, f) })
		}
		for _, master := range f.Masters {
			if begin := f.effect().link; begin != nil && p.links[master] != nil {
				ends = append(ends, begin(p.links[master], f))
			}
		}
	}
	return ends
}
