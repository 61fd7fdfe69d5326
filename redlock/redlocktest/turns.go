package redlocktest

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Processes take turns, running one step at a time. Explore cannot tell when a request is blocked
// on the other process, for example on a row locked by its transaction, so after a period of
// inactivity the turn passes to the other process. If the request was merely slow, the two overlap,
// as they can in production. This may skip a schedule but cannot make correct code fail.
//
// All functions in this file require run.mu to be held.

const (
	stuckAfter = 2 * time.Minute // maximum time without activity from any process
	maxTurns   = 30              // maximum number of turns that reach the step limit
)

// A halt is the reason a process stopped taking steps.
type halt int

const (
	turnOver halt = iota
	ended
	lockedOut // the next step needs a lock that is held
	stalled
)

// runUpTo runs p until just before its nth step. It returns that step, or nil if there is none.
func (r *run) runUpTo(p *Process, n int) *step {
	for {
		switch r.advance(p, n-1-len(p.taken)) {
		case ended:
			return nil
		case turnOver:
			s, _ := r.next(p)
			s.holdsLock = len(p.validGrants()) > 0
			s.afterGrant = len(p.grants) > 0
			return s
		}
		if !r.awaitProgress(p) {
			return nil
		}
	}
}

// finish runs processes to completion. Each runs until it finishes, blocks or reaches the step
// limit before the next gets a turn. The run fails if more than maxTurns turns reach that limit,
// not counting those in which a process may be polling for a slow one.
func (r *run) finish(processes ...*Process) {
	const extraSteps = 100 // for a process that reaches the step limit and has no lease to expire
	for turns, began := 0, time.Now(); r.failure == nil; {
		events := r.events
		var halts []halt
		for _, p := range processes {
			h := r.advance(p, r.turnLimit())
			if h == turnOver && !r.noticeLoss(p) {
				h = r.advance(p, extraSteps)
			}
			halts = append(halts, h)
		}
		// One process may be polling for another that is merely slow.
		mayPoll := slices.Contains(halts, stalled) && time.Since(began) < stuckAfter
		if slices.Contains(halts, turnOver) && !mayPoll {
			turns++
		}
		switch {
		case !slices.ContainsFunc(processes, func(p *Process) bool { return !p.ended }):
			return
		case turns > maxTurns:
			r.failure = errors.New("a call never stops taking steps")
		case events == r.events:
			r.awaitProgress(processes...)
		}
	}
}

// advance lets p take up to n steps and returns the reason it stopped.
func (r *run) advance(p *Process, n int) halt {
	for ; !p.ended && r.failure == nil; n-- {
		r.settle(p)
		s, f := r.next(p)
		switch {
		case r.failure != nil: // the run failed during settle, so the loop ends
		case s != nil && n <= 0:
			return turnOver
		case s != nil && (p.refused || f == fateGiveUp) && !p.mustTakeEffect && r.Check == nil:
			r.takeAndWatch(p, s, f)
		case s != nil:
			r.take(p, s, f)
		case len(p.pending) > 0:
			return lockedOut
		case p.returned && p.running == 0:
			r.recordReturn(p)
			r.end(p)
		default:
			return stalled
		}
	}
	return ended
}

// next returns p's next step and its fate, or nil if no step can proceed.
func (r *run) next(p *Process) (*step, fate) {
	for _, s := range p.pending {
		switch a := s.acquisition; {
		case a == nil:
			return s, fateSend
		case r.lockedOutBy(p, s, false) && a.GivesUp && r.mayRefuse(p):
			return s, fateGiveUp
		case !r.lockedOutBy(p, s, !a.GivesUp):
			return s, fateSend
		}
	}
	return nil, fateSend
}

// mayRefuse reports whether p, which would give up on a held lock, should be told that the lock is
// held. This happens only once, and never in combination with a fault. Otherwise the request blocks
// until the lock is free.
func (r *run) mayRefuse(p *Process) bool { return r.schedule.fault == overlap && !p.refused }

// lockedOutBy reports whether the acquisition s is blocked on any of its locks by holders in other
// processes or, if own is set, in p itself.
func (r *run) lockedOutBy(p *Process, s *step, own bool) bool {
	a := s.acquisition
	holders := map[string]int{}
	for _, o := range r.processes {
		for _, g := range o.validGrants() {
			switch {
			case o == p && !own, o != p && g.removed, g.Shared && a.Shared:
				// g does not block the acquisition.
			case g.Shared || a.Shared: // a reader and a writer conflict on every slot
				holders[g.Name] += a.Slots
			default:
				holders[g.Name]++
			}
		}
	}
	return slices.ContainsFunc(a.Names, func(name string) bool { return holders[name] >= a.Slots })
}

// take adds s to the trace and lets it proceed with fate f.
func (r *run) take(p *Process, s *step, f fate) {
	p.unqueue(s)
	r.stragglers.admit(s)
	s.holdsLock = len(p.validGrants()) > 0
	s.afterGrant = len(p.grants) > 0
	s.line = r.record(p, s.what)
	s.line.step = s
	if p.Client != nil {
		s.line.source = s.source
	}
	if f == fateGiveUp {
		s.line.result = "the lock is taken"
	}
	p.taken = append(p.taken, s)
	p.running++
	p.stalled = false
	r.events++
	s.fate <- f
}

// settle waits until p reaches its next steps, returns or stalls. It then sorts the new pending
// steps so that runs are repeatable, and shuffles all of them if r.shuffle is set.
func (r *run) settle(p *Process) {
	began := time.Now()
	for awaited := false; !p.stalled && r.failure == nil; awaited = true {
		w, waited := r.waitOf(p), time.Since(began)
		if p.running == 0 && (len(p.pending) > 0 || p.returned) {
			if awaited {
				r.pace.note(w.place, waited)
			}
			if r.awaitGoroutines(p) {
				break
			}
			began = time.Now()
		} else if len(p.pending) == 0 && !r.hasLivePeer(p) { // nothing else could make progress
			if p.running == 0 && waited > r.pace.stallTimeout(w)+time.Second && r.noticeLoss(p) {
				began = time.Now()
			}
			r.failIfStuck(waited)
			r.awaitEvent(time.Second / 4)
		} else if left := r.pace.stallTimeout(w) - waited; left > 0 {
			r.awaitEvent(left)
		} else {
			p.stalled = true
			r.pace.stalls[w] = true
			r.recordWait(p)
		}
	}
	fresh := p.pending[p.sorted:] // goroutines arrive in any order
	slices.SortStableFunc(fresh, func(a, b *step) int {
		return cmp.Or(cmp.Compare(a.source, b.source), cmp.Compare(a.what, b.what))
	})
	p.sorted = len(p.pending)
	if r.shuffle != nil {
		r.shuffle.Shuffle(len(p.pending), func(i, j int) {
			p.pending[i], p.pending[j] = p.pending[j], p.pending[i]
		})
	}
}

func (r *run) hasLivePeer(p *Process) bool {
	return slices.ContainsFunc(r.processes, func(o *Process) bool { return o != p && !o.ended })
}

// waitOf describes p's current wait. The wait is explained if p may be blocked by an open
// transaction, or by a process whose transactions Explore cannot see.
func (r *run) waitOf(p *Process) wait {
	w := wait{role: p.role, running: p.running > 0}
	if len(p.taken) > 0 {
		last := p.taken[len(p.taken)-1]
		w.source = last.source
		w.running = w.running || last.openEnded
	}
	canBlock := func(o *Process) bool { return !o.ended && (o != p || len(p.pending) > 0) }
	processMayBlock := func(o *Process) bool { return o.opaque && canBlock(o) }
	connMayBlock := func(c *conn) bool {
		return c.inTransaction.Load() && (c.lent.Load() || canBlock(c.process))
	}
	w.explained = slices.ContainsFunc(r.processes, processMayBlock) ||
		slices.ContainsFunc(r.conns, connMayBlock)
	return w
}

// awaitGoroutines waits until none of p's goroutines are runnable, or until a time limit passes. It
// returns false if any process changed in the meantime. Except in a thorough run, it does not wait
// until some call has taken a step from a second goroutine. It also updates r.concurrent and
// r.outlives.
func (r *run) awaitGoroutines(p *Process) bool {
	if p.Client == nil {
		return true
	}
	r.concurrent = r.concurrent || r.sawGoroutine
	r.outlives = r.outlives || r.sawAfterReturn
	if !r.thorough && !r.concurrent {
		return true
	}
	const limit = 500 * time.Millisecond // a goroutine might never block
	events := r.events
	// Sleeping goroutines may still take a step after the call returns.
	sleepers := p.returned && len(p.pending) == 0 && (r.thorough || r.outlives)
	began := time.Now()
	for time.Since(began) < limit+4*r.pace.mean && events == r.events {
		var all []goroutine
		r.unlocked(func() { all = goroutines() })
		if !anyActive(all, p.goroutines, sleepers) {
			break
		}
		r.awaitEvent(200*time.Microsecond + time.Since(began)/4)
	}
	return events == r.events
}

// awaitProgress blocks while none of the processes can take a step. If the wait lasts, it may
// expire leases; see noticeLoss and breakDeadlock. It returns false if the run has failed.
func (r *run) awaitProgress(processes ...*Process) bool {
	began, events := time.Now(), r.events
	for events == r.events && r.failure == nil {
		waited := time.Since(began)
		// Poll, because releasing a lock does not generate an event.
		ready := slices.ContainsFunc(processes, func(p *Process) bool {
			s, _ := r.next(p)
			return s != nil
		})
		if ready {
			break
		}
		if waited > time.Second && slices.ContainsFunc(processes, r.noticeLoss) || r.breakDeadlock(waited) {
			break
		}
		r.failIfStuck(waited)
		r.awaitEvent(time.Millisecond + waited/8)
	}
	return r.failure == nil
}

// noticeLoss expires the leases whose keys p has lost, as their TTL eventually would. A call may
// keep retrying or waiting until that happens. It reports whether there were any such leases.
func (r *run) noticeLoss(p *Process) bool {
	lost := slices.DeleteFunc(p.validGrants(), func(g *grant) bool { return !g.removed })
	if len(lost) == 0 || p.ended {
		return false
	}
	r.record(p, "reaches the end of its lease")
	r.wake(p, lost)
	return true
}

func (r *run) failIfStuck(waited time.Duration) {
	if waited > stuckAfter && r.failure == nil {
		r.failure = fmt.Errorf("no call has made progress for %v", stuckAfter)
	}
}

// breakDeadlock expires the leases of a process that another would otherwise wait for indefinitely,
// as their TTL eventually would. It reports whether it did so.
func (r *run) breakDeadlock(waited time.Duration) bool {
	keptOut := func(p *Process) bool {
		return slices.ContainsFunc(p.pending, func(s *step) bool {
			return s.acquisition != nil && r.lockedOutBy(p, s, false)
		})
	}
	for _, holder := range r.processes {
		lost := slices.DeleteFunc(holder.validGrants(), func(g *grant) bool { return g.removed })
		isWaiter := func(p *Process) bool { return p != holder && keptOut(p) }
		if len(lost) == 0 || !slices.ContainsFunc(r.processes, isWaiter) {
			continue
		}
		certain := keptOut(holder) // each process waits for a lock that the other holds
		if !certain && waited < r.pace.stallTimeout(r.waitOf(holder))+time.Second {
			continue
		}
		if certain {
			r.warn("each call can wait for a lock that the other holds, until a lease expires. AcquireAll avoids that.")
		}
		r.twoFaults = r.twoFaults || !certain || r.schedule.fault != overlap
		r.record(holder, "and the other call wait for each other until this lease expires")
		r.removeKeys(lost)
		r.wake(holder, lost)
		return true
	}
	return false
}

// awaitEvent releases r.mu until a process changes or timeout elapses.
func (r *run) awaitEvent(timeout time.Duration) {
	r.unlocked(func() {
		select {
		case <-r.changed:
		case <-time.After(timeout):
		}
	})
}
