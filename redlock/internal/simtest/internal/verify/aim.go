package verify

import (
	"slices"
	"sync"

	"github.com/quorumlock/quorumlock/internal/testing/simredis"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/world"
)

// This file starts faults at chosen requests. awaitStep adds a trigger and waits for it. Meanwhile
// tapCommand sees every command on the simulated network, stepOf classifies each of its requests, and
// fire wakes the faults that were waiting for that step.

// A triggerSet matches the requests on the network with the aims that wait for them.
type triggerSet struct {
	recorder *recorder

	mu        sync.Mutex
	waiting   []*trigger
	histories map[tappedValue]keyHistory
}

// A trigger is an aim that waits for its step.
type trigger struct {
	*plan.Aim
	seen  map[int]int // how often the step has occurred, by master
	fired chan struct{}
}

// A tap is one end of the link between a client and a master.
type tap struct {
	client, master int
	ran            bool // it is the master's end
}

// A keyHistory is what a tap has seen of the requests with one value.
type keyHistory struct {
	firstLease int // in milliseconds
	released   bool
}

// A tappedValue identifies a keyHistory.
type tappedValue struct {
	tap
	value string
}

// awaitStep blocks until an aimed fault is due, and returns false if the plan ends first.
func (r *run) awaitStep(a *plan.Aim) bool {
	select {
	case <-r.triggers.add(a):
		r.coverage.countStep(a.Step)
		return a.After == 0 || world.Sleep(r.active, a.After)
	case <-r.active.Done():
		return false
	}
}

// tapNetwork lets the triggers see all commands from now on.
func (r *run) tapNetwork() {
	r.triggers = &triggerSet{recorder: r.recorder, histories: map[tappedValue]keyHistory{}}
	for i, master := range r.Masters {
		master.Tap(func(from *simredis.Link, words []string, ran bool) { r.tapCommand(i, from, words, ran) })
	}
}

// tapCommand is called when a client sends a command, and again when a master has executed it. The
// network's mutex is held, so another goroutine does the work. That is early enough, because
// virtual time stands still until the goroutine returns, and every packet takes time.
func (r *run) tapCommand(master int, from *simredis.Link, words []string, ran bool) {
	requests := requestsIn(words)
	if len(requests) == 0 {
		return
	}

	go func() {
		ofAnotherLock := func(other wireRequest) bool { return other.key != requests[0].key }
		if ran && slices.ContainsFunc(requests, ofAnotherLock) {
			r.coverage.countBatch()
		}
		client := slices.IndexFunc(r.processes, func(p *process) bool { return p.Links[master] == from })
		r.triggers.observe(tap{client: client, master: master, ran: ran}, requests)
	}()
}

// add returns a channel that is closed when the step of an aim occurs.
func (set *triggerSet) add(a *plan.Aim) <-chan struct{} {
	set.mu.Lock()
	defer set.mu.Unlock()
	t := &trigger{Aim: a, seen: map[int]int{}, fired: make(chan struct{})}
	set.waiting = append(set.waiting, t)
	return t.fired
}

// observe fires the triggers that wait for the requests of one command.
func (set *triggerSet) observe(at tap, requests []wireRequest) {
	set.mu.Lock()
	defer set.mu.Unlock()
	for _, request := range requests {
		set.fire(at, set.stepOf(at, request))
	}
}

// fire counts an occurrence of a step, and fires and removes the triggers that waited for it.
func (set *triggerSet) fire(at tap, s plan.Step) {
	var waiting []*trigger
	for _, t := range set.waiting {
		if t.Client == at.client && t.Step == s && t.Ran == at.ran {
			t.seen[at.master]++
			if t.seen[at.master] > t.Skip {
				close(t.fired)
				continue
			}
		}
		waiting = append(waiting, t)
	}
	set.waiting = waiting
}

// stepOf returns the step of a request. Earlier requests distinguish the steps that share an operation.
func (set *triggerSet) stepOf(at tap, request wireRequest) plan.Step {
	id := tappedValue{at, request.value}
	history := set.histories[id]
	exceedsFirstLease := history.firstLease > 0 && request.lease > history.firstLease

	s := request.op
	switch {
	case s == plan.Acquiring:
		history.firstLease = request.lease
	case s == plan.Extending && exceedsFirstLease:
		s = plan.PlacingHold
	case s == plan.Releasing && history.released:
		s = plan.RepeatingRelease
	case s == plan.Releasing:
		history.released = true
		if set.recorder.neverGranted(request.key, request.value) {
			s = plan.RollingBack
		}
	}
	set.histories[id] = history
	return s
}
