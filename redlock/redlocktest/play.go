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
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/testhook"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A play is a single run of a schedule or serial order. The test goroutine decides when each step
// proceeds; see turns.go.
type play struct {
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
	story          []*line
	events         int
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

// run resets the data, calls script with p.mu held, and records the outcome.
func (p *play) run(script func()) (err error) {
	if err := p.Reset(); err != nil {
		return fmt.Errorf("Scenario.Reset: %w", err)
	}
	var cancel func()
	p.ctx, cancel = context.WithCancel(context.Background())
	p.changed = make(chan struct{}, 1)
	p.token = max(p.locks.clock.Now().Wall.UnixMicro(), p.lastToken+1)
	p.mu.Lock()
	script()
	p.unlocked(cancel)
	p.end(p.processes...)
	failure, closers := p.failure, p.closers
	p.mu.Unlock()
	for _, closer := range closers {
		closer()
	}
	if failure != nil {
		return fmt.Errorf("%w\n\n%s", failure, p.tell())
	}
	p.reader.reads.Wait()
	if p.state, err = p.State(); err != nil {
		return fmt.Errorf("Scenario.State: %w", err)
	}
	if p.Check != nil && p.calls[0].ran && p.calls[1].ran {
		p.checked = p.Check(p.calls[0].err, p.calls[1].err)
	}
	return nil
}

// unlocked calls f with p.mu temporarily released.
func (p *play) unlocked(f func()) {
	p.mu.Unlock()
	defer p.mu.Lock()
	f()
}

func (p *play) playSerial(roles ...int) {
	for _, role := range roles {
		p.finish(p.start(role))
	}
}

// playFault runs the first call up to the scheduled step, injects the fault, lets the second call
// take its steps, and then runs both to completion.
func (p *play) playFault() {
	s := p.schedule
	first := p.start(s.first)
	at := p.runUpTo(first, s.step)
	if p.reached = at != nil && at.canMeet(s.fault); !p.reached {
		p.finish(first)
		return
	}
	lost := first.validGrants()
	switch {
	case s.fault == pause:
		p.say(first, "is PAUSED as it sends its next step, and its lease ends")
		p.removeKeys(lost)
	case s.fault == unnoticed:
		p.say(first, "is slow, and LOSES its lock without noticing, as after a jump of the masters' clocks")
		p.removeKeys(lost)
	case s.fault == late && s.meanwhile == 0:
		p.take(first, at, fateLoseReply)
		p.say(first, "gets a TIMEOUT, because the reply is lost")
		p.advance(first, p.turnLimit())
	case s.fault == late:
		p.take(first, at, fateDelay)
		p.say(first, "gets a TIMEOUT, because the network DELAYS that request")
		p.advance(first, p.turnLimit())
	}
	second := p.start(1 - s.first)
	p.second, p.secondSteps = p.advance(second, s.meanwhile), len(second.taken)
	if s.fault == pause {
		p.say(first, "wakes up; its step is past every check of the context")
		p.wake(first, lost)
	}
	network := slices.DeleteFunc(slices.Clone(p.processes), func(q *Process) bool { return q.Client != nil })
	p.finish(append(network, first, second)...)
}

// wake notifies a paused process that its leases have expired. The process must not find out while
// still paused, or database/sql would roll back its transactions.
func (p *play) wake(q *Process, lost []*grant) {
	p.unlocked(func() {
		for _, g := range lost {
			q.leases.End(g.Name, redlock.ErrExpired)()
		}
	})
}

// removeKeys frees the locks on the masters without notifying their holder.
func (p *play) removeKeys(grants []*grant) {
	p.locks.mu.Lock()
	defer p.locks.mu.Unlock()
	for _, g := range grants {
		g.removed = true
		for _, m := range p.locks.masters {
			m.ExpireHolder(g.Name, g.Value)
		}
	}
}

// start starts call A (role 0) or B (role 1) in a new process.
func (p *play) start(role int) *Process {
	call := p.A
	if role == 1 && p.B != nil {
		call = p.B
	}
	q := &Process{play: p, role: role}
	q.Client = p.locks.connect(func(m *fake.Master) transport.Master {
		return steeredMaster{m, &p.locks.mu, p.token, p.firstSlots[role]}
	})
	q.leases = testhook.Watch(q.Client)
	testhook.Control(q.Client, controller{q})
	p.spawn(q, func() error { return call(p.ctx, q) })
	return q
}

// sendLater starts a clientless process that represents the network. Its only step delivers another
// process's delayed request.
func (p *play) sendLater(ctx context.Context, from *Process, s *step, cleanUp func()) {
	network := &Process{play: p, role: from.role}
	arrival := &step{what: s.what, send: func(context.Context) (string, error) { return s.send(ctx) }}
	arrival.delayed = s
	p.mu.Lock()
	defer p.mu.Unlock()
	p.spawn(network, func() error {
		defer cleanUp()
		return network.request(p.ctx, arrival)
	})
}

// spawn runs call as q's main goroutine. A panic or runtime.Goexit in call fails the run.
func (p *play) spawn(q *Process, call func() error) {
	q.goroutines = map[int]bool{}
	p.processes = append(p.processes, q)
	go func() {
		id := goroutineID()
		q.update(func() { q.main, q.goroutines[id] = id, true })
		var err error
		failure := errors.New("has ended its goroutine, as t.Fatal does; let it return an error")
		defer func() {
			if value := recover(); value != nil {
				failure = fmt.Errorf("panics: %v\n\n%s", value, debug.Stack())
			}
			q.update(func() {
				q.err, q.returned = err, true
				if failure != nil && p.failure == nil {
					p.failure = fmt.Errorf("%s %w", roleNames[q.role], failure)
				}
			})
		}()
		err = call()
		failure = nil
	}()
}

// end records the processes' results and releases any locks and connections they still hold.
func (p *play) end(processes ...*Process) {
	var closing sync.WaitGroup
	for _, q := range processes {
		if q.ended {
			continue
		}
		q.ended = true
		for _, s := range q.pending {
			s.fate <- fateOver
		}
		q.pending, q.sorted = nil, 0
		if q.Client == nil {
			continue
		}
		p.calls[q.role] = result{ran: true, err: q.err, observed: q.observed, declined: q.refused && !q.mustCount}
		p.removeKeys(q.grants)
		for _, g := range q.grants {
			p.lastToken, p.lastSlot = max(p.lastToken, g.Token), max(p.lastSlot, g.Slot)
		}
		closing.Go(func() { q.Client.Close() })
		for _, c := range p.conns {
			if c.process == q {
				closing.Go(func() { c.Close() })
			}
		}
	}
	p.unlocked(closing.Wait)
}
