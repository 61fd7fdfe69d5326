package redlocktest

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"
)

// One process moves at a time, and one step of it. Nothing tells Explore that a request waits for the other process, for example for a row
// that its transaction has locked. So after some silence, the turn passes to the other process. If the request was only slow, the two
// overlap, as they can in production. That may skip a schedule, but cannot break correct code.
//
// The caller of each function in this file holds play.mu.

const (
	stuckAfter = 2 * time.Minute // without any sign of any process
	maxTurns   = 30              // in which a process reaches the limit of its steps
)

// A halt is the reason why a process does not take another step.
type halt int

const (
	turnOver halt = iota
	ended
	lockedOut // its next step needs a lock that is taken
	stalled
)

// runUpTo lets a process take the steps before the nth. It returns that step, or nil if the process has none.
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

// finish runs processes to their end. Each goes as far as it can before the next one has its turn.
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
		mayPoll := slices.Contains(halts, stalled) && time.Since(began) < stuckAfter // for a process that is only slow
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

// advance lets a process take up to n steps.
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

// next returns the step that a process takes next, or nil if it has none that can go.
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

// mayRefuse reports whether a process that gives up on a lock learns that it is taken. That happens once, and not on top of a fault.
// Otherwise its request takes until the lock is free.
func (p *play) mayRefuse(q *Process) bool { return p.schedule.fault == overlap && !q.refused }

// lockedOutBy reports whether holders keep an acquisition from one of its locks: those of other processes, and if own is set, those of q.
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

// take gives a step its turn.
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

// settle waits until a process is at its next steps, has returned, or has stalled.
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
		} else if len(q.pending) == 0 && !p.hasRival(q) { // nothing else could move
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

// awaitGoroutines waits until the goroutines of a process cannot run. It returns false if the process has changed meanwhile.
func (p *play) awaitGoroutines(q *Process) bool {
	if q.Client == nil {
		return true
	}
	p.concurrent, p.outlives = p.concurrent || p.sawGoroutine, p.outlives || p.sawAfterReturn
	if !p.thorough && !p.concurrent {
		return true
	}
	const limit = 500 * time.Millisecond // a goroutine may never rest
	events := p.events
	sleepers := q.returned && len(q.pending) == 0 && (p.thorough || p.outlives) // they may still take a step
	for began := time.Now(); time.Since(began) < limit+4*p.pace.mean && events == p.events; p.awaitEvent(200*time.Microsecond + time.Since(began)/4) {
		var all []goroutine
		p.unlocked(func() { all = goroutines() })
		if !anyActive(all, q.goroutines, sleepers) {
			break
		}
	}
	return events == p.events
}

// awaitProgress waits while none of these processes can take a step. It returns false if the play has failed.
func (p *play) awaitProgress(processes ...*Process) bool {
	began, events := time.Now(), p.events
	for events == p.events && p.failure == nil {
		waited := time.Since(began)
		if slices.ContainsFunc(processes, func(q *Process) bool { s, _ := p.next(q); return s != nil }) { // a release is not an event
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

// noticeLoss ends the leases whose keys a process has lost, as their TTL would. A call may retry or wait until then. It reports whether
// the process had such a lease.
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

// breakDeadlock ends the leases of a process for which another waits in vain, as their TTL would. It reports whether it has done so.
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
