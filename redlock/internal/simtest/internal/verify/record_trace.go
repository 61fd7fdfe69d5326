package verify

import (
	"context"
	"log/slog"
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
)

// This file records what the client reports through its trace while a call is still running: rounds,
// grants that the caller may never see, extensions and losses.

// checkingTrace returns a trace that updates a call's record, and checks its extensions and losses.
func (r *recorder) checkingTrace(c *call) *redlock.Trace {
	if c.crowd != nil {
		return c.crowd.trace
	}
	trace := &redlock.Trace{
		Refused: func(_ string, err error) { r.checkRefusal(c, err) },
		RoundStarted: func(op redlock.Op, _ string) {
			if op == transport.OpAcquire || op == transport.OpConfirm {
				r.mu.Lock()
				defer r.mu.Unlock()
				r.noteRound(c, op)
			}
		},
		Granted: func(name string, _ redlock.Token, took time.Duration) { r.noteGranted(c, name, took) },
		Acquiring: func(_ context.Context, name string) func(redlock.Token, error) {
			return func(redlock.Token, error) { r.noteSetProgress(c, name) }
		},
		Extended:     func(name string, _ time.Time) { r.noteExtended(c, name) },
		Stuck:        func(name string, err error) { r.Note(name, "%v: %v", c, err) },
		ExtendFailed: func(string, error) { r.noteExtendFailed(c.process) },
	}

	if c.Call == plan.CallDo && !c.Background {
		trace.Released = func(_ string, _ time.Duration, err error) { c.releaseErr, c.releasedAt = err, r.Now() }
	}
	if c.Traced {
		lost := func(name string, _ error) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.checkLostCallback(c, name)
		}
		r.coverage.countUse(redlock.LogTrace, redlock.JoinTraces)
		logging := redlock.LogTrace(slog.New(slog.DiscardHandler))
		trace = redlock.JoinTraces(trace, &redlock.Trace{Lost: lost}, logging)
	}
	return trace
}

// noteGranted counts a grant, and records when its attempt began.
func (r *recorder) noteGranted(c *call, name string, took time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c.attempts[name] = r.Now() - took - slack(took)
	c.granted[name]++
}

// noteExtended records and checks an extended lease, if the lock has been returned to its caller.
func (r *recorder) noteExtended(c *call, name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if g := c.grants[name]; g != nil {
		r.noteLease(g)
	}
}

// noteExtendFailed records the time of a failed extension.
func (r *recorder) noteExtendFailed(p *process) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p.failedExtensions = append(p.failedExtensions, r.Now())
}

// noteSetProgress records that AcquireAll has a lock, and now waits for the next one.
func (r *recorder) noteSetProgress(c *call, name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(c.missing) > 1 && c.missing[0] == name {
		c.waitFor(c.missing[1:])
		r.lock(name).watch.changed(r.Now())
	}
}

// noteRound records that a call asks the masters. A confirmation is a new request with timeouts of
// its own, but only after a quorum has replied. Otherwise the call would wait again for masters
// that it knows to be silent.
func (r *recorder) noteRound(c *call, op redlock.Op) {
	confirmsInTime := op == transport.OpConfirm && r.quorumReplied(c.process, c.lastAsked)
	if op == transport.OpAcquire || confirmsInTime {
		c.lastAsked = r.Now()
	}
}
