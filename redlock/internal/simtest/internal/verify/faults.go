package verify

import (
	"github.com/quorumlock/quorumlock/internal/testing/simredis"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/world"
)

// This file injects the faults of a plan into the simulated links, the masters and the clients.

// A faultEffect sets exactly one of its three functions, which starts the fault. If the fault has a
// duration, that function returns another that ends it.
type faultEffect struct {
	link   func(*simredis.Link, plan.Fault) (end func())
	master func(*simredis.Server, plan.Fault) (end func())
	client func(*process, plan.Fault)
}

// faultEffects maps each kind of fault to its implementation.
var faultEffects = map[plan.FaultKind]faultEffect{
	// Network faults.
	plan.FaultPartition: {link: func(l *simredis.Link, _ plan.Fault) func() { return l.Break(world.Partition) }},
	plan.FaultRefuse:    {link: func(l *simredis.Link, _ plan.Fault) func() { return l.Break(world.Refusal) }},
	plan.FaultNoReplies: {link: func(l *simredis.Link, _ plan.Fault) func() {
		return l.Break(simredis.Fault{HoldsReplies: true})
	}},
	plan.FaultSlowReplies: {link: func(l *simredis.Link, f plan.Fault) func() {
		return l.Break(simredis.Fault{ReplyDelay: f.Amount})
	}},
	plan.FaultLateRequests: {link: func(l *simredis.Link, f plan.Fault) func() {
		return l.Break(simredis.Fault{RequestDelay: f.Amount})
	}},
	plan.FaultDrop: {link: func(l *simredis.Link, _ plan.Fault) func() {
		l.Drop()
		return nil
	}},
	plan.FaultReset: {link: func(l *simredis.Link, _ plan.Fault) func() {
		l.Reset()
		return nil
	}},
	plan.FaultBlackHole: {link: func(l *simredis.Link, _ plan.Fault) func() {
		// A proxy accepts connections, but forwards nothing.
		heal := l.Break(simredis.Fault{HoldsRequests: true, HoldsReplies: true, Accepts: true})
		return func() {
			l.Drop()
			heal()
		}
	}},

	// Master faults.
	plan.FaultStall:           {master: func(s *simredis.Server, _ plan.Fault) func() { return s.Stall() }},
	plan.FaultRestart:         {master: func(s *simredis.Server, _ plan.Fault) func() { return s.Stop() }},
	plan.FaultRestartEmpty:    {master: stopEmpty},
	plan.FaultRestartVolatile: {master: stopEmpty}, // setUp has turned the append-only file off
	plan.FaultEvict: {master: func(s *simredis.Server, _ plan.Fault) func() {
		s.Evict()
		return nil
	}},
	plan.FaultFlush: {master: func(s *simredis.Server, _ plan.Fault) func() {
		s.Flush()
		return nil
	}},
	plan.FaultClockAhead: {master: func(s *simredis.Server, f plan.Fault) func() {
		s.StepClock(f.Amount)
		return nil
	}},
	plan.FaultClockBack: {master: func(s *simredis.Server, f plan.Fault) func() {
		s.StepClock(-f.Amount)
		return nil
	}},

	// Client faults. A crash closes the client's connections, whereas a client that vanishes leaves
	// them open.
	plan.FaultClientClock: {client: func(p *process, f plan.Fault) { p.LocalClock.Step(f.Amount) }},
	plan.FaultCancel:      {client: func(p *process, _ plan.Fault) { p.cancelCalls() }},
	plan.FaultClose:       {client: func(p *process, _ plan.Fault) { p.close() }},
	plan.FaultCrash: {client: func(p *process, _ plan.Fault) {
		p.die(func(l *simredis.Link) { l.Break(world.Refusal) })
	}},
	plan.FaultVanish: {client: func(p *process, _ plan.Fault) {
		p.die(func(l *simredis.Link) {
			l.Drop()
			l.Break(world.Partition)
		})
	}},
}

// stopEmpty stops a master and deletes its keys.
func stopEmpty(s *simredis.Server, _ plan.Fault) (start func()) {
	start = s.Stop()
	s.Flush()
	return start
}

// inject waits for a fault's time or step, starts the fault, and later ends it.
func (r *run) inject(f plan.Fault) {
	if !world.Sleep(r.active, f.At) {
		return
	}
	if f.IsAimed() {
		if !r.awaitStep(f.Aim) {
			return
		}
		f.At = r.Now()
		r.recorder.noteAimedFault(f)
	}

	r.Note(world.AllLocks, "FAULT %v", f)
	r.recorder.noteAllKeyMasters()
	ends := r.startFault(f)
	if f.IsInstant() || f.For == plan.Forever {
		return
	}

	if !world.Sleep(r.ctx, f.For) {
		return
	}
	r.Note(world.AllLocks, "end of %v", f)
	for _, end := range ends {
		end()
	}
}

// startFault applies a fault to its masters, clients or links, and returns the functions that end it.
func (r *run) startFault(f plan.Fault) (ends []func()) {
	effect, known := faultEffects[f.Kind]
	if !known {
		r.Errorf("the fault %q has no entry in faultEffects", f.Kind)
	}
	for _, master := range f.Masters {
		if begin := effect.master; begin != nil {
			ends = append(ends, begin(r.Masters[master], f))
		}
	}
	for _, client := range f.Clients {
		p := r.processes[client]
		if begin := effect.client; begin != nil {
			r.goroutines.Go(func() { begin(p, f) })
		}
		for _, master := range f.Masters {
			if begin := effect.link; begin != nil && p.Links[master] != nil {
				ends = append(ends, begin(p.Links[master], f))
			}
		}
	}
	return ends
}
