package sim

import (
	"context"
	"time"
)

// A host is a machine or an operating system process. Its coroutines pause and crash together.
type host struct {
	paused  int // number of pauses in effect
	crashed bool
	stalled []wakeUp // processes that were running when the host paused
	backlog []event  // events that came due while the host was paused
}

// pause suspends h for d. Its events are deferred until it resumes.
func (k *kernel) pause(h *host, d time.Duration) {
	k.stop(h)
	k.after(d, nil, func() { k.resumeHost(h) })
}

// stop suspends h until a matching call to resumeHost.
func (k *kernel) stop(h *host) { h.paused++ }

// resumeHost undoes one pause. The host resumes once no pauses remain.
func (k *kernel) resumeHost(h *host) {
	h.paused--
	if h.paused > 0 {
		return
	}
	stalled, backlog := h.stalled, h.backlog
	h.stalled, h.backlog = nil, nil
	for _, next := range stalled { // wake these first, because they may hold a mutex
		k.wakeSoon(next.process, next.waitID)
	}
	for _, e := range backlog {
		k.schedule(0, e)
	}
}

// stall blocks the running process for as long as its host is paused. If the host has crashed or
// the run is over, it terminates the process. Outside a process, it does nothing.
func (k *kernel) stall() {
	p := k.running
	if p == nil || p.host.paused == 0 && !p.host.crashed && !k.over {
		return
	}
	p.host.stalled = append(p.host.stalled, wakeUp{p, p.waitID})
	k.park(context.Background())
}

// crash kills h permanently. Its processes are terminated as soon as none of them is running.
func (k *kernel) crash(h *host) {
	h.crashed = true
	k.after(0, nil, func() {
		for i := 0; i < len(k.parked); {
			if p := k.parked[i]; p.host == h {
				k.terminate(p)
				i = 0 // terminate has changed k.parked
			} else {
				i++
			}
		}
	})
}
