package verify

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
)

// This file records what happens around the calls: processes start and end, faults begin, and other
// libraries compete. These events tell the checkers which delays and failures the guarantees allow.

// addProcess records a client, before the plan's calls begin.
func (r *recorder) addProcess(p *process) { r.processes = append(r.processes, p) }

// noteCancelation records that the current calls of a process are about to be canceled.
func (r *recorder) noteCancelation(p *process) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p.cancelations = append(p.cancelations, r.Now())
}

// noteClose records that a process is about to close its client.
func (r *recorder) noteClose(p *process) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p.ended = min(p.ended, r.Now())
}

// noteDeath records that a process dies, and marks the locks for which it may still have a ticket.
func (r *recorder) noteDeath(p *process) {
	r.mu.Lock()
	defer r.mu.Unlock()

	p.died = true
	for _, l := range r.locks {
		isAsking := slices.ContainsFunc(l.asking, func(c *call) bool { return c.process == p })
		recentlyUsed := r.Now()-l.watch.lastChange < time.Second // the process may have only just left
		if isAsking || recentlyUsed {
			l.watch.waiterVanished = true
		}
	}
}

// noteAimedFault records an aimed fault, whose time is known only once it begins.
func (r *recorder) noteAimedFault(f plan.Fault) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.plan.Faults = append(r.plan.Faults, f)
}

// noteSubscription records which client receives the messages of a channel.
func (r *recorder) noteSubscription(channel string, client int) { r.subscribers.Store(channel, client) }

// enterOtherLibrary records that a process asks for a lock with another library, until it calls leave.
func (r *recorder) enterOtherLibrary(name string) (leave func()) {
	count := func(change int) {
		r.mu.Lock()
		defer r.mu.Unlock()
		l := r.lock(name)
		l.watch.otherLibraries += change
		l.watch.changed(r.Now())
		l.episode.free = false
	}

	count(1)
	return func() { count(-1) }
}

// noteOtherLibrary records that a process has acquired a lock with another library.
func (r *recorder) noteOtherLibrary(c *call, name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Note(name, "%v: has %q with another library", c, name)
	r.lock(name).watch.otherLibraryHeld = r.Now()
}
