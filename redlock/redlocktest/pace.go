package redlocktest

import "time"

// A place identifies the interval between two consecutive steps of a call.
type place struct {
	role   int
	source string // source location of the earlier step
}

// A wait describes the circumstances in which a process is making no visible progress.
type wait struct {
	place
	running   bool // the process is waiting for a reply
	explained bool // another process or goroutine may be blocking it
}

// A pace tracks how long the calls take when nothing blocks them. It adapts to the machine's load.
type pace struct {
	longest map[place]time.Duration // decaying maximum per place
	mean    time.Duration           // moving average across all places
	stalls  map[wait]bool           // waits that have stalled before
}

func newPace() pace { return pace{longest: map[place]time.Duration{}, stalls: map[wait]bool{}} }

// note records how long a process took to reach its next step. With each sample, the maximum decays
// by 1/8, and the mean moves 1/16 of the way toward the sample.
func (p *pace) note(at place, took time.Duration) {
	p.longest[at] = max(took, p.longest[at]-p.longest[at]/8)
	p.mean += (took - p.mean) / 16
}

// stallTimeout returns how long a process may be inactive before it is considered stalled. The
// timeout is longer the first time, and much longer if nothing explains the wait.
func (p *pace) stallTimeout(w wait) time.Duration {
	d := max(15*time.Millisecond, 2*p.longest[w.place], 4*p.mean)
	switch {
	case p.stalls[w]:
		return d
	case w.explained && w.running:
		return 4 * d
	}
	return 4*d + time.Second
}
