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
// All functions in this file require play.mu to be held.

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

// runUpTo runs q until just before its nth step. It returns that step, or nil if there is none.
func (p *play) runUpTo(q *Process, n int) *step {
	for {
		switch p.advance(q, n-1-len(q.taken)) {
		case ended:
			return nil
		case turnOver:
			s, _ := p.next(q)
			s.holdsLock, s.afterGrant = len(q.validGrants()) > 0, len(q.grants) > 0
			return s
		}
		if !p.awaitProgress(q) {
			return nil
		}
	}
}

// finish runs processes to completion. Each runs as far as it can before the next gets a turn.
func (p *play) finish(processes ...*Process) {
	for turns, began := 0, time.Now(); p.failure == nil; {
		events := p.events
		var halts []halt
		for _, q := range processes {
			h := p.advance(q, p.turnLimit())
			if h == turnOver && !p.noticeLoss(q) {
				h = p.advance(q, 100)
			}
			halts = append(halts, h)
		}
		// One process may be polling for another that is merely slow.
		mayPoll := slices.Contains(halts, stalled) && time.Since(began) < stuckAfter
		if slices.Contains(halts, turnOver) && !mayPoll {
			turns++
		}
		switch {
		case !slices.ContainsFunc(processes, func(q *Process) bool { return !q.ended }):
			return
		case turns > maxTurns:
			p.failure = errors.New("a call takes steps without end")
		case events == p.events:
			p.awaitProgress(processes...)
		}
	}
}

// advance lets q take up to n steps and returns the reason it stopped.
func (p *play) advance(q *Process, n int) halt {
	for ; !q.ended && p.failure == nil; n-- {
		p.settle(q)
		s, f := p.next(q)
		switch {
		case p.failure != nil:
		case s != nil && n <= 0:
			return turnOver
		case s != nil && (q.refused || f == fateGiveUp) && !q.mustCount && p.Check == nil:
			p.takeAndWatch(q, s, f)
		case s != nil:
			p.take(q, s, f)
		case len(q.pending) > 0:
			return lockedOut
		case q.returned && q.running == 0:
			p.sayReturn(q)
			p.end(q)
		default:
			return stalled
		}
	}
	return ended
}

// next returns q's next step and its fate, or nil if no step can proceed.
func (p *play) next(q *Process) (*step, fate) {
	for _, s := range q.pending {
		switch a := s.acquisition; {
		case a == nil:
			return s, fateSend
		case p.lockedOutBy(q, s, false) && a.GivesUp && p.mayRefuse(q):
			return s, fateGiveUp
		case !p.lockedOutBy(q, s, !a.GivesUp):
			return s, fateSend
		}
	}
	return nil, fateSend
}

// mayRefuse reports whether q, which would give up on a held lock, should be told that the lock is
// held. This happens only once, and never in combination with a fault. Otherwise the request blocks
// until the lock is free.
func (p *play) mayRefuse(q *Process) bool { return p.schedule.fault == overlap && !q.refused }

// lockedOutBy reports whether the acquisition s is blocked on any of its locks by holders in other
// processes or, if own is set, in q itself.
func (p *play) lockedOutBy(q *Process, s *step, own bool) bool {
	a := s.acquisition
	holders := map[string]int{}
	for _, o := range p.processes {
		for _, g := range o.validGrants() {
			switch {
			case o == q && !own, o != q && g.removed, g.Shared && a.Shared:
			case g.Shared || a.Shared:
				holders[g.Name] += a.Slots
			default:
				holders[g.Name]++
			}
		}
	}
	return slices.ContainsFunc(a.Names, func(name string) bool { return holders[name] >= a.Slots })
}

// take adds s to the trace and lets it proceed with fate f.
func (p *play) take(q *Process, s *step, f fate) {
	q.unqueue(s)
	p.stragglers.admit(s)
	s.holdsLock, s.afterGrant = len(q.validGrants()) > 0, len(q.grants) > 0
	s.line = p.say(q, s.what)
	s.line.step = s
	if q.Client != nil {
		s.line.source = s.source
	}
	if f == fateGiveUp {
		s.line.result = "the lock is taken"
	}
	q.taken, q.running, q.stalled = append(q.taken, s), q.running+1, false
	p.events++
	s.fate <- f
}

// settle waits until q reaches its next steps, returns or stalls.
func (p *play) settle(q *Process) {
	began := time.Now()
	for awaited := false; !q.stalled && p.failure == nil; awaited = true {
		w, waited := p.waitOf(q), time.Since(began)
		if q.running == 0 && (len(q.pending) > 0 || q.returned) {
			if awaited {
				p.pace.note(w.place, waited)
			}
			if p.awaitGoroutines(q) {
				break
			}
			began = time.Now()
		} else if len(q.pending) == 0 && !p.hasRival(q) { // nothing else could make progress
			if q.running == 0 && waited > p.pace.silence(w)+time.Second && p.noticeLoss(q) {
				began = time.Now()
			}
			p.failIfStuck(waited)
			p.awaitEvent(time.Second / 4)
		} else if left := p.pace.silence(w) - waited; left > 0 {
			p.awaitEvent(left)
		} else {
			q.stalled, p.pace.stalls[w] = true, true
			p.sayWait(q)
		}
	}
	fresh := q.pending[q.sorted:] // goroutines arrive in any order
	slices.SortStableFunc(fresh, func(a, b *step) int { return cmp.Or(cmp.Compare(a.source, b.source), cmp.Compare(a.what, b.what)) })
	q.sorted = len(q.pending)
	if p.shuffle != nil {
		p.shuffle.Shuffle(len(q.pending), func(i, j int) { q.pending[i], q.pending[j] = q.pending[j], q.pending[i] })
	}
}

func (p *play) hasRival(q *Process) bool {
	return slices.ContainsFunc(p.processes, func(o *Process) bool { return o != q && !o.ended })
}

func (p *play) waitOf(q *Process) wait {
	w := wait{place: place{role: q.role}, running: q.running > 0}
	if len(q.taken) > 0 {
		last := q.taken[len(q.taken)-1]
		w.source, w.running = last.source, w.running || last.openEnded
	}
	canBlock := func(o *Process) bool { return !o.ended && (o != q || len(q.pending) > 0) }
	w.explained = slices.ContainsFunc(p.processes, func(o *Process) bool { return o.opaque && canBlock(o) }) ||
		slices.ContainsFunc(p.conns, func(c *conn) bool { return c.inTransaction.Load() && (c.lent.Load() || canBlock(c.process)) })
	return w
}

// awaitGoroutines waits until none of q's goroutines are runnable. It returns false if the process
// changed in the meantime.
func (p *play) awaitGoroutines(q *Process) bool {
	if q.Client == nil {
		return true
	}
	p.concurrent, p.outlives = p.concurrent || p.sawGoroutine, p.outlives || p.sawAfterReturn
	if !p.thorough && !p.concurrent {
		return true
	}
	const limit = 500 * time.Millisecond // a goroutine might never block
	events := p.events
	// Sleeping goroutines may still take a step after the call returns.
	sleepers := q.returned && len(q.pending) == 0 && (p.thorough || p.outlives)
	for began := time.Now(); time.Since(began) < limit+4*p.pace.mean && events == p.events; p.awaitEvent(200*time.Microsecond + time.Since(began)/4) {
		var all []goroutine
		p.unlocked(func() { all = goroutines() })
		if !anyActive(all, q.goroutines, sleepers) {
			break
		}
	}
	return events == p.events
}

// awaitProgress blocks while none of the processes can take a step. It returns false if the run has
// failed.
func (p *play) awaitProgress(processes ...*Process) bool {
	began, events := time.Now(), p.events
	for events == p.events && p.failure == nil {
		waited := time.Since(began)
		// Poll, because releasing a lock does not generate an event.
		if slices.ContainsFunc(processes, func(q *Process) bool { s, _ := p.next(q); return s != nil }) {
			break
		}
		if waited > time.Second && slices.ContainsFunc(processes, p.noticeLoss) || p.breakDeadlock(waited) {
			break
		}
		p.failIfStuck(waited)
		p.awaitEvent(time.Millisecond + waited/8)
	}
	return p.failure == nil
}

// noticeLoss expires the leases whose keys q has lost, as their TTL eventually would. A call may
// keep retrying or waiting until that happens. It reports whether there were any such leases.
func (p *play) noticeLoss(q *Process) bool {
	lost := slices.DeleteFunc(q.validGrants(), func(g *grant) bool { return !g.removed })
	if len(lost) == 0 || q.ended {
		return false
	}
	p.say(q, "reaches the end of its lease")
	p.wake(q, lost)
	return true
}

func (p *play) failIfStuck(waited time.Duration) {
	if waited > stuckAfter && p.failure == nil {
		p.failure = fmt.Errorf("no call has moved for %v", stuckAfter)
	}
}

// breakDeadlock expires the leases of a process that another would otherwise wait for indefinitely,
// as their TTL eventually would. It reports whether it did so.
func (p *play) breakDeadlock(waited time.Duration) bool {
	keptOut := func(q *Process) bool {
		return slices.ContainsFunc(q.pending, func(s *step) bool { return s.acquisition != nil && p.lockedOutBy(q, s, false) })
	}
	for _, holder := range p.processes {
		lost := slices.DeleteFunc(holder.validGrants(), func(g *grant) bool { return g.removed })
		if len(lost) == 0 || !slices.ContainsFunc(p.processes, func(q *Process) bool { return q != holder && keptOut(q) }) {
			continue
		}
		certain := keptOut(holder)
		if !certain && waited < p.pace.silence(p.waitOf(holder))+time.Second {
			continue
		}
		if certain {
			p.warn("each call can wait for a lock that the other has, until a lease ends. AcquireAll avoids that.")
		}
		p.twoFaults = p.twoFaults || !certain || p.schedule.fault != overlap
		p.say(holder, "and the other call wait for each other, until this lease ends")
		p.removeKeys(lost)
		p.wake(holder, lost)
		return true
	}
	return false
}

func (p *play) awaitEvent(timeout time.Duration) {
	p.unlocked(func() {
		select {
		case <-p.changed:
		case <-time.After(timeout):
		}
	})
}
