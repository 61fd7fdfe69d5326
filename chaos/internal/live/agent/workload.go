package agent

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/live/resource"
	"github.com/quorumlock/quorumlock/chaos/internal/workload"
)

// A runningWorkload runs in the background while the process handles requests.
type runningWorkload struct {
	end    context.CancelFunc // stops the workload after the current iteration
	done   chan struct{}      // closed when it finishes; writes and err are then valid
	writes int                // acknowledged by the resource
	err    error
}

func (p *process) startWorkload(r request) reply {
	p.breakpoints.set(r.At)
	ctx, end := context.WithCancel(context.Background())
	w := &runningWorkload{end: end, done: make(chan struct{})}
	p.workload = w
	go func() {
		defer close(w.done)
		w.writes, w.err = p.Run(ctx, r.Workload, r.Times)
	}()
	return reply{}
}

// Elapsed implements workload.Host.
func (p *process) Elapsed() time.Duration { return p.setup.Stopwatch.Elapsed() }

// Random implements workload.Host.
func (p *process) Random(d time.Duration) time.Duration { return rand.N(d) }

// NewMark gives a new holding a random mark, if the guard needs one.
func (p *process) NewMark() {
	const maxMark = 1<<53 - 1 // the largest integer that a Redis script handles exactly
	if s := p.setup; s.Marks {
		p.Resource = resource.Client{URL: s.Resource, Name: s.Name, Mark: 1 + rand.Int64N(maxMark)}
	}
}

// Think implements workload.Host. It blocks if the BeforeWrite breakpoint is set.
func (p *process) Think(chaos.Hold) error {
	p.Sleep(workload.ThinkTime)
	p.breakpoints.pass(chaos.BeforeWrite)
	return nil
}

// controlWorkload handles requests that query or control a started workload.
func (p *process) controlWorkload(r request) reply {
	w := p.workload
	if w == nil {
		return failed(errors.New("the client is not running a workload"))
	}
	switch r.Do {
	case doAwaitBreakpoint:
		if r.At != "" {
			p.breakpoints.set(r.At)
		}
		select {
		case <-p.breakpoints.reached:
		case <-w.done:
			if w.err != nil {
				return failed(w.err)
			}
			return failed(errors.New("the workload finished before the breakpoint"))
		}
	case doCheckWorkload:
		select {
		case <-w.done:
			return failed(w.err) // not a failure if w.err is nil
		default: // still running
		}
	case doEndWorkload:
		w.end()
	case doAwaitWorkload:
		<-w.done
		return reply{Writes: w.writes}.withError(w.err)
	}
	return reply{}
}
