package redlocktest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"sync"

	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/internal/introspect"
	"github.com/quorumlock/quorumlock/internal/testhook"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// A run is a single execution of a schedule or serial order. The test goroutine decides when each
// step proceeds; see turns.go.
type run struct {
	*explorer
	schedule schedule
	serialMode
	outcome

	progress
	twoFaults bool // a lease had to be expired on top of the scheduled fault

	ctx     context.Context // canceled when the run finishes
	changed chan struct{}
	token   redlock.Token // token for the first grant of each lock

	mu             sync.Mutex // also guards the processes
	processes      []*Process
	conns          []*conn
	closers        []func() error
	trace          []*line
	events         int   // incremented whenever a process changes
	failure        error // aborts both the run and the exploration
	sawGoroutine   bool  // see explorer.concurrent
	sawAfterReturn bool  // see explorer.outlives
}

// serialMode configures a serial run.
type serialMode struct {
	thorough   bool        // wait for all of a call's goroutines, even if none has taken a step yet
	shuffle    *rand.Rand  // randomizes the order of a call's pending steps
	watch      *stateWatch // notified of each request
	firstSlots [2]int      // slot that each call requests first
}

// execute resets the data, calls script with r.mu held, and records the outcome.
func (r *run) execute(script func()) (err error) {
	if err := r.Reset(); err != nil {
		return fmt.Errorf("Scenario.Reset: %w", err)
	}
	var cancel func()
	r.ctx, cancel = context.WithCancel(context.Background())
	r.changed = make(chan struct{}, 1)
	r.token = max(r.locks.clock.Now().Wall.UnixMicro(), r.lastToken+1)
	r.mu.Lock()
	script()
	r.unlocked(cancel)
	r.end(r.processes...)
	failure, closers := r.failure, r.closers
	r.mu.Unlock()
	for _, closer := range closers {
		closer()
	}
	if failure != nil {
		return fmt.Errorf("%w\n\n%s", failure, r.formatTrace())
	}
	r.reader.reads.Wait()
	if r.state, err = r.State(); err != nil {
		return fmt.Errorf("Scenario.State: %w", err)
	}
	if r.Check != nil && r.calls[0].ran && r.calls[1].ran {
		r.checked = r.Check(r.calls[0].err, r.calls[1].err)
	}
	return nil
}

// unlocked calls f with r.mu temporarily released.
func (r *run) unlocked(f func()) {
	r.mu.Unlock()
	defer r.mu.Lock()
	f()
}

func (r *run) runSerial(roles ...int) {
	for _, role := range roles {
		r.finish(r.start(role))
	}
}

// runFault runs the first call up to the scheduled step, injects the fault, lets the second call
// take its steps, and then runs both to completion.
func (r *run) runFault() {
	s := r.schedule
	first := r.start(s.first)
	target := r.runUpTo(first, s.step)
	if r.reached = target != nil && target.allowsFault(s.fault); !r.reached {
		r.finish(first)
		return
	}
	lost := first.validGrants()
	switch {
	case s.fault == pause:
		r.record(first, "is PAUSED as it sends its next step, and its lease expires")
		r.removeKeys(lost)
	case s.fault == unnoticed:
		r.record(first, "is slow, and LOSES its lock without noticing, as after a clock jump on the masters")
		r.removeKeys(lost)
	case s.fault == late && s.otherSteps == 0:
		r.take(first, target, fateLoseReply)
		r.record(first, "gets a TIMEOUT, because the reply is lost")
		r.advance(first, r.turnLimit())
	case s.fault == late:
		r.take(first, target, fateDelay)
		r.record(first, "gets a TIMEOUT, because the network DELAYS that request")
		r.advance(first, r.turnLimit())
	}
	second := r.start(1 - s.first)
	r.second = r.advance(second, s.otherSteps)
	r.secondSteps = len(second.taken)
	if s.fault == pause {
		r.record(first, "wakes up; its step has already passed every context check")
		r.wake(first, lost)
	}
	// A delayed request (see sendLater) gets its turn before either call continues.
	network := slices.DeleteFunc(slices.Clone(r.processes), func(p *Process) bool { return p.Client != nil })
	r.finish(append(network, first, second)...)
}

// wake notifies a paused process that its leases have expired. The process must not find out while
// still paused, or database/sql would roll back its transactions.
func (r *run) wake(p *Process, lost []*grant) {
	r.unlocked(func() {
		for _, g := range lost {
			p.leases.End(g.Name, redlock.ErrExpired)()
		}
	})
}

// removeKeys frees the locks on the masters without notifying their holder.
func (r *run) removeKeys(grants []*grant) {
	r.locks.mu.Lock()
	defer r.locks.mu.Unlock()
	for _, g := range grants {
		g.removed = true
		for _, m := range r.locks.masters {
			m.ExpireHolder(g.Name, g.Value)
		}
	}
}

// start starts call A (role 0) or B (role 1) in a new process.
func (r *run) start(role int) *Process {
	call := r.A
	if role == 1 && r.B != nil {
		call = r.B
	}
	p := &Process{run: r, role: role}
	p.Client = r.locks.connect(func(m *fake.Master) transport.Master {
		return steeredMaster{m, &r.locks.mu, r.token, r.firstSlots[role]}
	})
	p.leases = testhook.Of(p.Client).Watch()
	testhook.Of(p.Client).Control(controller{p})
	r.spawn(p, func() error { return call(r.ctx, p) })
	return p
}

// sendLater starts a clientless process that represents the network. Its only step delivers another
// process's delayed request.
func (r *run) sendLater(ctx context.Context, from *Process, s *step, cleanUp func()) {
	network := &Process{run: r, role: from.role}
	arrival := &step{what: s.what, send: func(context.Context) (string, error) { return s.send(ctx) }}
	arrival.delayed = s
	r.mu.Lock()
	defer r.mu.Unlock()
	r.spawn(network, func() error {
		defer cleanUp()
		return network.request(r.ctx, arrival)
	})
}

// spawn runs call as p's main goroutine. A panic or runtime.Goexit in call fails the run.
func (r *run) spawn(p *Process, call func() error) {
	p.goroutines = map[int]bool{}
	r.processes = append(r.processes, p)
	go func() {
		id := introspect.GoroutineID()
		p.update(func() { p.main, p.goroutines[id] = id, true })
		var err error
		// This error remains only if call neither returns nor panics.
		failure := errors.New("exited its goroutine, as t.Fatal does; make it return an error instead")
		defer func() {
			if value := recover(); value != nil {
				failure = fmt.Errorf("panics: %v\n\n%s", value, debug.Stack())
			}
			p.update(func() {
				p.err, p.returned = err, true
				if failure != nil && r.failure == nil {
					r.failure = fmt.Errorf("%s %w", roleNames[p.role], failure)
				}
			})
		}()
		err = call()
		failure = nil
	}()
}

// end records the processes' results and releases any locks and connections they still hold.
func (r *run) end(processes ...*Process) {
	var closing sync.WaitGroup
	for _, p := range processes {
		if p.ended {
			continue
		}
		p.ended = true
		for _, s := range p.pending {
			s.fate <- fateOver
		}
		p.pending, p.sorted = nil, 0
		if p.Client == nil { // the network; see sendLater
			continue
		}
		r.calls[p.role] = result{
			ran:      true,
			err:      p.err,
			observed: p.observed,
			declined: p.refused && !p.mustTakeEffect,
		}
		r.removeKeys(p.grants)
		for _, g := range p.grants {
			r.lastToken = max(r.lastToken, g.Token)
			r.lastSlot = max(r.lastSlot, g.Slot)
		}
		closing.Go(func() { p.Client.Close() })
		for _, c := range r.conns {
			if c.process == p {
				closing.Go(func() { c.Close() })
			}
		}
	}
	r.unlocked(closing.Wait)
}
