package sim

import (
	"context"
	"time"
)

// host is a machine or an operating system process. Its coroutines pause and crash together.
type host struct {
	paused  int // the number of pauses that have not ended
	crashed bool
	stalled []wakeUp // processes that were running when the host paused
	backlog []event  // events of the time in which the host was paused
}

// pause stops a host for a time. Its events wait meanwhile.
func (k *kernel) pause(h *host, d time.Duration) {
	k.stop(h)
	k.after(d, nil, func() { k.resumeHost(h) })
}

func (k *kernel) stop(h *host) { h.paused++ }

// resumeHost ends one pause.
func (k *kernel) resumeHost(h *host) {
	h.paused--
	if h.paused > 0 {
		return
	}
	stalled, backlog := h.stalled, h.backlog
	h.stalled, h.backlog = nil, nil
	for _, next := range stalled { // first, because they may hold a mutex
		k.wakeSoon(next.process, next.wakes)
	}
	for _, e := range backlog {
		k.plan(0, e)
	}
}

// stall stops the running process if its host is paused. The process continues when the host does.
func (k *kernel) stall() {
	p := k.running
	if p == nil || p.host.paused == 0 && !p.host.crashed && !k.over {
		return
	}
	p.host.stalled = append(p.host.stalled, wakeUp{p, p.wakes})
	k.park(context.Background())
}

// crash ends a host forever. Its processes end as soon as none of them runs.
func (k *kernel) crash(h *host) {
	h.crashed = true
	k.after(0, nil, func() {
		for i := 0; i < len(k.parked); {
			if p := k.parked[i]; p.host == h {
				k.end(p)
				i = 0
			} else {
				i++
			}
		}
	})
}
