package redlocktest

import "time"

// A place is the time between one step of a call and its next.
type place struct {
	role   int
	source string // of the earlier step
}

// A wait is a situation in which a process is silent.
type wait struct {
	place
	running   bool // it waits for a reply
	explained bool // another process or goroutine may have locked something
}

// A pace has how long the calls need if nothing blocks them. It follows the load of the machine.
type pace struct {
	longest map[place]time.Duration // of the recent times
	mean    time.Duration           // of the recent times at all places
	stalls  map[wait]bool           // that have happened
}

func newPace() pace { return pace{longest: map[place]time.Duration{}, stalls: map[wait]bool{}} }

func (p *pace) note(at place, took time.Duration) {
	p.longest[at] = max(took, p.longest[at]-p.longest[at]/8)
	p.mean += (took - p.mean) / 16
}

// silence returns after how long a process counts as stalled. That takes longer the first time, and much longer without a reason.
func (p *pace) silence(w wait) time.Duration {
	d := max(15*time.Millisecond, 2*p.longest[w.place], 4*p.mean)
	switch {
	case p.stalls[w]:
		return d
	case w.explained && w.running:
		return 4 * d
	}
	return 4*d + time.Second
}
